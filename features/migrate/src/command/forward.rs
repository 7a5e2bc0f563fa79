//! `swarmnet migrate` and `swarmnet migrate --check`.

use std::time::Duration;

use anyhow::{bail, ensure};
use serde_json::json;
use swarmnet_agent::dataplane::encryption::apply::has_wireguard;
use swarmnet_docker_client::Api;
use swarmnet_docker_client::objects::Service;
use swarmnet_model::defaults::STOP_GRACE_PERIOD;
use swarmnet_model::diagnostics::health::Severity;
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::migrate::Blocker;
use swarmnet_model::network::encryption::ENCRYPTED_OPTION;
use swarmnet_model::{FileObjectKind, NodeId, Role, Tables};
use tokio::time::{Instant, sleep};

use super::nodes::{UnreadyNodes, unready};
use super::terminal::{count, print_notes, read_unlock_key, refuse};
use super::verify::{self, START_TIME, SwarmBefore};
use super::watch;
use crate::advice::source_address_notes;
use crate::databases;
use crate::docker_node::DockerNode;
use crate::firewall::NodeFirewall;
use crate::host::{MigrationOptions, Settings};
use crate::inspector::Inspector;
use crate::liveness::LiveDaemons;
use crate::membership;
use crate::plan::{MigrationCommand, Stage};
use crate::query::ask;
use crate::record::{MigrationFolder, Progress};
use crate::survey::{self, Survey};
use crate::waiting::has_manager_migrated;

/// Longest time until Docker's managers know that a node is ready: engines report every 20 seconds.
const SIGN_TIME: Duration = Duration::from_secs(25);
/// Time for a manager that has migrated to answer.
const ANSWER_TIME: Duration = Duration::from_secs(1);
/// Usual time from the end of a node's containers to their start.
const SWITCH_TIME: Duration = Duration::from_secs(10);

pub async fn run(config: &Settings, args: &MigrationOptions) -> anyhow::Result<()> {
    let folder = MigrationFolder::new(config);
    let engine = Api::new(&config.engine);
    ensure!(
        folder.command()? != Some(MigrationCommand::Back),
        "this node is returning to Docker Swarm: see swarmnet migrate --back"
    );
    let node = DockerNode::observe(&engine).await?;
    match (folder.progress()?.stage, folder.command()?) {
        (Stage::Unprepared | Stage::Waiting, _) => {}
        (Stage::Pausing | Stage::Stopping, Some(MigrationCommand::Follow)) => {
            bail!("a failed migration is being undone: try again in a moment")
        }
        (Stage::Migrated, _) if node.is_in_swarm() => {
            bail!("this node has the copy of an earlier migration: swarmnet migrate --forget")
        }
        _ => return finish(config, &[], STOP_GRACE_PERIOD).await,
    }
    ensure!(
        node.is_in_swarm(),
        "the Docker Engine is not in a swarm, so there is nothing to migrate"
    );
    let is_late = has_manager_migrated(&node, ANSWER_TIME).await?;
    ensure!(is_late || node.state != "locked", "this manager is locked: run docker swarm unlock");
    let blockers = local_blockers(config, &engine, &node, is_late).await?;
    let inventory = Inspector::new(config.clone()).containers().await?;
    print_notes(config, &inventory.socket_notes());
    for finding in config.host.engine_findings().await? {
        if finding.severity == Severity::Warning {
            print_notes(
                config,
                &[format!(
                    "{}: {}. After the migration, {}",
                    finding.what, finding.effect, finding.remedy
                )],
            );
        }
    }
    print_notes(config, &databases::notes(&engine, node.is_manager && !is_late).await?);
    if node.is_manager && !is_late {
        return on_manager(config, args, &node, blockers).await;
    }
    refuse(config, &blockers)?;
    if args.check {
        println!(
            "✓ This node can migrate. Run the check on a manager, too: it knows the services."
        );
    } else if is_late {
        follow_late(config, &node).await?;
    } else {
        become_ready(&folder).await?;
        println!("  Now run \"swarmnet migrate\" on your other nodes, the managers last.");
    }
    Ok(())
}

/// Migrates a node whose swarm has migrated. Docker Swarm can no longer tell the unlock key.
async fn follow_late(config: &Settings, node: &DockerNode) -> anyhow::Result<()> {
    let folder = MigrationFolder::new(config);
    let swarmnet = Api::new(&config.socket);
    let key = node.has_autolock()?.then(read_unlock_key).transpose()?;
    if key.is_some() {
        membership::stage(config, &folder, node, key.as_ref()).await?;
    }
    folder.give(&MigrationCommand::Follow)?;
    if let Some(key) = key {
        let waits = |progress: &Progress| {
            progress.stage > Stage::Entering
                || progress.stage == Stage::Entering && progress.error.is_some()
        };
        watch::until(&folder, None, waits).await?;
        if DockerNode::observe(&swarmnet).await?.state == "locked" {
            swarmnet.post("/swarm/unlock", &json!({"UnlockKey": key.expose()})).await?;
        }
    }
    finish(config, &[], STOP_GRACE_PERIOD).await
}

/// Waits for the end of the migration, and checks its promises: on the leading manager those of all nodes.
async fn finish(config: &Settings, services: &[Service], outage: Duration) -> anyhow::Result<()> {
    let folder = MigrationFolder::new(config);
    let swarmnet = Api::new(&config.socket);
    let Some(progress) = watch::until_migrated(&folder).await? else {
        bail!("the migration was cancelled")
    };
    if folder.inventory()?.is_none() {
        println!("! An earlier swarmnet has migrated this node, without a record to compare.");
        return Ok(());
    }
    let limit = START_TIME.saturating_add(outage);
    let Some(MigrationCommand::Lead { absent }) = folder.command()? else {
        let verdict =
            verify::settle(limit, async || ask(&swarmnet, None, &Question::MigrationVerdict).await)
                .await;
        return verify::report(
            config,
            &verdict,
            "The containers, mounts and ports of this node are as before.",
        );
    };
    println!(
        "  To go back: swarmnet migrate --back on this node, then on the other managers and the workers."
    );
    let before = SwarmBefore { tasks: &progress.tasks, services, absent: &absent };
    let verdict = verify::settle(limit, async || before.compare(&swarmnet).await).await;
    let scope = if absent.is_empty() { "" } else { " on the nodes that have migrated" };
    verify::report(
        config,
        &verdict,
        &format!(
            "The swarm has migrated, and its services run{scope}, with their mounts and ports."
        ),
    )
}

async fn local_blockers(
    config: &Settings,
    engine: &Api,
    node: &DockerNode,
    is_late: bool,
) -> anyhow::Result<Vec<Blocker>> {
    let mut blockers = config.host.unmet_requirements().await;
    let networks = engine.networks().await?;
    if let Some(network) =
        networks.iter().find(|network| network.options.contains_key(ENCRYPTED_OPTION))
        && !has_wireguard().await
    {
        let name = network.name.as_str();
        let problem =
            format!("network {name} is encrypted, and this node's kernel has no WireGuard");
        blockers
            .push(Blocker::new(problem, "install the kernel's modules, then: modprobe wireguard"));
    }
    print_notes(config, &Vec::from_iter(networks.iter().flat_map(source_address_notes)));
    let firewall = NodeFirewall::observe(config, engine, node.is_manager && !is_late).await?;
    print_notes(config, &firewall.notes());
    blockers.extend(firewall.blockers());
    node.grace_periods()?;
    if config.host.engine_keeps_docker_socket()? {
        println!(
            "! As configured, the engine keeps {}: commands and containers that use it will not reach the swarm. \
             After the migration: swarmnet docker-socket take",
            config.docker_socket.display()
        );
    }
    Ok(blockers)
}

async fn become_ready(folder: &MigrationFolder) -> anyhow::Result<()> {
    folder.give(&MigrationCommand::Follow)?;
    watch::until(folder, Some(watch::STEP_TIME), |progress| progress.stage >= Stage::Waiting)
        .await?;
    println!("✓ This node is ready. Docker Swarm runs as before.");
    Ok(())
}

async fn on_manager(
    config: &Settings,
    args: &MigrationOptions,
    node: &DockerNode,
    local: Vec<Blocker>,
) -> anyhow::Result<()> {
    let folder = MigrationFolder::new(config);
    let engine = Api::new(&config.engine);
    let others = unready_nodes(&engine, node, args).await?;
    let tasks = survey::tasks(&engine).await?;
    let Survey { tables, blockers, notes } =
        survey::survey(config, &engine, node, &tasks, &others.absent).await?;
    if blockers.is_empty() {
        println!("Your Docker swarm: {}", contents(&tables));
    }
    print_notes(config, &notes);
    refuse(config, &[local, blockers, others.mistakes].concat())?;
    if args.check {
        others
            .missing
            .iter()
            .for_each(|blocker| println!("! {}\n    to do: {}", blocker.problem, blocker.remedy));
        println!("✓ The swarm can migrate.");
        return Ok(());
    }
    become_ready(&folder).await?;
    let others = await_nodes(&engine, node, args).await?;
    if others.lacks_manager {
        others.missing.iter().for_each(|blocker| println!("! {}", blocker.problem));
        println!("  Now run \"swarmnet migrate\" on your other nodes, the managers last.");
        return Ok(());
    }
    refuse(config, &others.missing)?;
    if !others.absent.is_empty() {
        let absent = count(others.absent.len(), "node");
        println!(
            "! The migration excludes {absent}: containers there keep running, and also start on other nodes, unless they wait for a volume."
        );
    }
    let outage = outage(&tables, &node.id);
    let seconds = outage.as_secs();
    println!(
        "Each container stops and starts once. Your services will be down for up to about {seconds} seconds."
    );
    config.host.confirm("Migrate now?", args.yes)?;
    // The question may have been open for long.
    let still = await_nodes(&engine, node, args).await?;
    refuse(config, &[still.missing, still.mistakes].concat())?;
    let services = engine.services().await?;
    folder.give(&MigrationCommand::Lead { absent: still.absent })?;
    finish(config, &services, outage).await
}

/// Returns the longest outage: the other nodes stop their containers when this manager has stopped its own.
fn outage(tables: &Tables, own: &NodeId) -> Duration {
    let stop = |is_own: bool| {
        let tasks = tables
            .tasks
            .values()
            .filter(|task| task.is_live() && (task.node_id.as_ref() == Some(own)) == is_own);
        tasks.map(|task| task.grace_period().saturating_add(SWITCH_TIME)).max().unwrap_or_default()
    };
    let has_other_managers =
        tables.nodes.values().any(|node| node.id != *own && node.spec.role == Role::Manager);
    // A manager whose swarm has lost its majority leaves more slowly.
    stop(true)
        .saturating_add(stop(false))
        .saturating_add(SWITCH_TIME * u32::from(has_other_managers))
}

async fn unready_nodes(
    engine: &Api,
    node: &DockerNode,
    args: &MigrationOptions,
) -> anyhow::Result<UnreadyNodes> {
    let alive = LiveDaemons::observe(node).await?;
    Ok(unready(&engine.nodes().await?, &node.id, &args.without, |id| alive.contains(id)))
}

async fn await_nodes(
    engine: &Api,
    node: &DockerNode,
    args: &MigrationOptions,
) -> anyhow::Result<UnreadyNodes> {
    let deadline = Instant::now() + SIGN_TIME;
    let mut has_told = false;
    loop {
        let others = unready_nodes(engine, node, args).await?;
        if others.missing.is_empty() || Instant::now() > deadline {
            return Ok(others);
        }
        if !std::mem::replace(&mut has_told, true) {
            println!(
                "  Docker needs up to {} seconds to detect which nodes are ready.",
                SIGN_TIME.as_secs()
            );
        }
        sleep(Duration::from_secs(1)).await;
    }
}

fn contents(tables: &Tables) -> String {
    let counts = [
        count(tables.nodes.len(), "node"),
        count(tables.services.len(), "service"),
        count(tables.networks.len() + tables.node_networks.len(), "network"),
        count(tables.file_objects_of(FileObjectKind::Secret).count(), "secret"),
        count(tables.file_objects_of(FileObjectKind::Config).count(), "config"),
    ];
    counts.join(", ")
}
