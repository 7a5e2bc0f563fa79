//! Survey of a Docker swarm on one of its managers: the tables that the swarm would have in swarmnet, and the
//! blockers. Changes nothing.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_docker_client::Document;
use swarmnet_docker_client::objects::{Network, Node};
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_engine_api::migrate::{self, DockerAnswers};
use swarmnet_manager::ca::given_root;
use swarmnet_manager::control;
use swarmnet_manager::ids::OsIds;
use swarmnet_model::labels::MIGRATION_MARK;
use swarmnet_model::migrate::{Blocker, ImportedTask};
use swarmnet_model::{NodeId, Tables};

use super::docker_node::{DockerNode, unlock_key};
use super::{advice, pause, replicas};
use crate::host::Settings;

/// Pause before the second reading of a swarm with blockers: API and files differ for a moment
/// after a change.
const RECHECK_DELAY: Duration = Duration::from_secs(1);

/// Result of a survey.
pub(crate) struct Survey {
    /// Complete only without blockers.
    pub(crate) tables: Tables,
    pub(crate) blockers: Vec<Blocker>,
    pub(crate) notes: Vec<String>,
}

/// Returns the swarm's present tasks.
pub(crate) async fn tasks(engine: &Api) -> Result<Vec<ImportedTask>, ApiFailure> {
    Ok(migrate::tasks(&engine.tasks().await?))
}

/// Reads the swarm.
///
/// # Errors
/// Docker's API or files cannot be read.
pub(crate) async fn survey(
    config: &Settings,
    engine: &Api,
    node: &DockerNode,
    tasks: &[ImportedTask],
    absent: &[NodeId],
) -> anyhow::Result<Survey> {
    let read_state = async || convert(config, answers(engine).await?, node, tasks, absent);
    match read_state().await {
        Ok(survey) if survey.blockers.is_empty() => return Ok(survey),
        Ok(_) | Err(_) => tokio::time::sleep(RECHECK_DELAY).await,
    }
    read_state().await
}

async fn answers(engine: &Api) -> Result<DockerAnswers, ApiFailure> {
    let mut networks = engine.list::<Document<Network>>("/networks").await?;
    networks.retain(|network| network.has_swarm_scope());
    Ok(DockerAnswers {
        swarm: engine.get("/swarm").await?,
        unlock_key: unlock_key(engine).await?,
        nodes: engine.nodes().await?,
        networks,
        secrets: engine.list("/secrets").await?,
        configs: engine.list("/configs").await?,
        services: engine.services().await?,
    })
}

fn convert(
    config: &Settings,
    mut answers: DockerAnswers,
    node: &DockerNode,
    tasks: &[ImportedTask],
    absent: &[NodeId],
) -> anyhow::Result<Survey> {
    let store = node.store(answers.unlock_key.as_ref())?;
    let now = config.clock.now();
    let mut blockers = Vec::from_iter(other_leader(&answers.nodes, &node.id));
    answers.nodes = answers.nodes.iter().map(pause::unpaused).collect();
    let mut notes: Vec<_> =
        answers.services.iter().flat_map(|service| advice::notes(service, tasks)).collect();
    let (swarm, refused) = match migrate::swarm(&answers, &store, absent, config.version) {
        Ok(converted) => converted,
        Err(blocker) => {
            return Ok(Survey { tables: Tables::default(), blockers: vec![blocker], notes });
        }
    };
    let (mut tables, invalid) = control::import(swarm, tasks, now, &mut OsIds);
    notes.splice(..0, replicas::notes(&tables));
    blockers.extend(
        answers.services.iter().filter_map(|service| migrate::unfinished_update(service, tasks)),
    );
    // The services on a refused network have no fault of their own.
    let lacks_network = |blocker: &Blocker| {
        answers
            .networks
            .iter()
            .any(|network| blocker.problem.ends_with(&format!("network {} not found", network.id)))
    };
    blockers.extend(refused.into_iter().chain(invalid).filter(|blocker| !lacks_network(blocker)));
    if let Some(cluster) = tables.cluster.as_mut().map(Arc::make_mut) {
        match given_root(&cluster.root_ca, now) {
            Ok(root_ca) => cluster.root_ca = root_ca,
            Err(error) => blockers.push(Blocker::new(
                format!("the swarm's certificate authority: {error}"),
                "docker swarm ca --rotate",
            )),
        }
    }
    Ok(Survey { tables, blockers, notes })
}

fn other_leader(nodes: &[Node], own: &NodeId) -> Option<Blocker> {
    let (id, _) = nodes.iter().filter_map(pause::mark).find(|(id, _)| *id != own.as_str())?;
    let leader = nodes.iter().find(|node| node.id == id).map_or(id, Node::hostname);
    let remedy = format!(
        "wait, or run \"swarmnet migrate --back\" there. If it is lost, for each node: docker node update \
         --availability active --label-rm {MIGRATION_MARK} NODE"
    );
    Some(Blocker::new(format!("{leader} has begun the migration"), remedy))
}
