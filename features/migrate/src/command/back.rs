//! `swarmnet migrate --back` and `swarmnet migrate --forget`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use swarmnet_docker_client::Api;
use swarmnet_model::migrate::Blocker;

use super::terminal::{print, print_notes};
use super::{verify, watch};
use crate::docker_node::DockerNode;
use crate::host::{MigrationOptions, Settings};
use crate::inspector::Inspector;
use crate::inventory::Verdict;
use crate::plan::{MigrationCommand, Stage};
use crate::record::MigrationFolder;
use crate::replicas::Replicas;
use crate::restrictions::Restrictions;

/// Time for the first check. Tasks start only when the user has brought the other nodes back.
const FIRST_CHECK: Duration = Duration::from_secs(20);
const AS_BEFORE: &str =
    "This node is in Docker Swarm again, with its containers, mounts and ports.";

pub async fn go_back(config: &Settings, args: &MigrationOptions) -> anyhow::Result<()> {
    let folder = MigrationFolder::new(config);
    let engine = Api::new(&config.engine);
    if args.check {
        ensure!(folder.progress()?.stage == Stage::Migrated, "this node has no migration to undo");
        check_way_back(config, &folder, &DockerNode::observe(&engine).await?)?;
        check_restrictions(config, args).await?;
        println!("✓ This node can go back. Run the check on the other nodes, too.");
        return Ok(());
    }
    if folder.inventory_of_way_back()?.is_some()
        && DockerNode::observe(&engine).await?.is_in_swarm()
    {
        verify::report(config, &check(config, verify::START_TIME).await?, AS_BEFORE)?;
        return folder.save_inventory_of_way_back(None);
    }
    ensure!(
        folder.path().exists(),
        "this node has no migration to undo, and no copy of a Docker swarm"
    );
    if (Stage::Leaving..=Stage::Migrated).contains(&folder.progress()?.stage) {
        check_way_back(config, &folder, &DockerNode::observe(&engine).await?)?;
        // Nothing may keep a node from undoing a migration that has not finished.
        if folder.progress()?.stage == Stage::Migrated {
            check_restrictions(config, args).await?;
        }
        println!(
            "This node returns to the Docker swarm as it was at the migration. Later changes of services, networks, \
             secrets and configs are lost; volumes stay. The Docker Engine restarts, with all its containers."
        );
        print_plan(config).await?;
        config.host.confirm("Go back?", args.yes)?;
    }
    folder.give(&MigrationCommand::Back)?;
    let progress =
        watch::until(&folder, None, |it| it.stage == Stage::Returning || !folder.path().exists())
            .await?;
    if progress.stage != Stage::Returning {
        println!("✓ This node stays in Docker Swarm, and is no longer ready to migrate.");
        return Ok(());
    }
    let is_back = DockerNode::observe(&engine).await?.is_in_swarm() || restart_engine()?;
    match is_back {
        true => println!("  The Docker Engine has restarted. With autolock: docker swarm unlock"),
        false => println!("  Now restart the Docker Engine. It will rejoin Docker Swarm."),
    }
    println!("  Run \"swarmnet migrate --back\" on your other nodes, the managers first.");
    if folder.inventory_of_way_back()?.is_none() {
        return Ok(());
    }
    let verdict = if is_back { Some(check(config, FIRST_CHECK).await?) } else { None };
    if let Some(verdict) = verdict.as_ref().filter(|it| it.missing.is_empty()) {
        return verify::report(config, verdict, AS_BEFORE);
    }
    println!(
        "! Not checked yet. When all nodes are back, run \"swarmnet migrate --back\" here again."
    );
    let differences = verdict.unwrap_or_default().differences;
    print(config, &differences);
    ensure!(differences.is_empty(), "some checks found differences");
    Ok(())
}

async fn print_plan(config: &Settings) -> anyhow::Result<()> {
    let (inspector, progress) =
        (Inspector::new(config.clone()), MigrationFolder::new(config).progress()?);
    let (services, inventory) =
        (inspector.replicas_for_way_back(&progress).await, inspector.before_way_back().await?);
    let again = |name| {
        format!("container {name} was created on a network of swarmnet: create it again afterwards")
    };
    let notes =
        services.iter().filter_map(Replicas::note).chain(inventory.bound_to_swarmnet().map(again));
    print_notes(config, &notes.collect::<Vec<_>>());
    Ok(())
}

/// Compares this node with its inventory once the daemon has done its part; a manager also counts the replicas.
async fn check(config: &Settings, limit: Duration) -> anyhow::Result<Verdict> {
    let folder = MigrationFolder::new(config);
    let inspector = Inspector::new(config.clone());
    let before = folder.inventory_of_way_back()?.context("the record of this node is gone")?;
    let read_state = async || {
        let (progress, mut verdict) =
            (folder.progress()?, inspector.after_way_back(&before).await?);
        if progress.stage == Stage::Returning {
            let problem =
                progress.error.unwrap_or_else(|| "the rollback has not finished".to_owned());
            verdict
                .missing
                .push(Blocker::new(problem, "bring all nodes back; journalctl -u swarmnet"));
        } else {
            verdict
                .missing
                .extend(verify::lacking_replicas(&Api::new(&config.engine), &before).await?);
        }
        Ok(verdict)
    };
    Ok(verify::settle(limit, read_state).await)
}

fn check_way_back(
    config: &Settings,
    folder: &MigrationFolder,
    node: &DockerNode,
) -> anyhow::Result<()> {
    ensure!(
        !node.has_live_restore && !config.host.is_live_restore_configured(),
        "Docker Swarm does not start with live-restore: set \"live-restore\": false in \
         /etc/docker/daemon.json, then: systemctl reload docker"
    );
    let certificate = folder.copied_certificate()?;
    ensure!(
        !config.host.has_expired(&certificate, config.clock.now()),
        "this node's certificate for Docker Swarm has expired"
    );
    Ok(())
}

/// Prints the ports that would open and the policies that would end, and refuses unless the user has accepted that.
async fn check_restrictions(config: &Settings, args: &MigrationOptions) -> anyhow::Result<()> {
    let blockers = match Restrictions::observe(config).await {
        Ok(restrictions) => restrictions.blockers(),
        Err(error) => vec![Blocker::new(
            format!("cannot tell whether Docker Swarm would open a port: {error:#}"),
            "compare swarmnet debug ingress with your firewall rules",
        )],
    };
    if args.drop_restrictions {
        print_notes(config, &Vec::from_iter(blockers.into_iter().map(|blocker| blocker.problem)));
        return Ok(());
    }
    print(config, &blockers);
    ensure!(
        blockers.is_empty(),
        "this node stays in swarmnet. When every node has the firewall rules that you need, run on each: \
         swarmnet migrate --back --drop-restrictions"
    );
    Ok(())
}

/// Restarts the engine; false on a node without systemd.
#[expect(clippy::disallowed_methods, reason = "only systemd can restart the engine")]
fn restart_engine() -> anyhow::Result<bool> {
    if !Path::new("/run/systemd/system").exists() {
        return Ok(false);
    }
    let status = Command::new("systemctl").args(["restart", "docker.service"]).status();
    let status = status.context("running systemctl")?;
    ensure!(status.success(), "restart the Docker Engine yourself; it will rejoin Docker Swarm");
    Ok(true)
}

pub fn forget(config: &Settings, args: &MigrationOptions) -> anyhow::Result<()> {
    let folder = MigrationFolder::new(config);
    let has_migrated = folder.progress()?.stage == Stage::Migrated
        && folder.command()? != Some(MigrationCommand::Back);
    ensure!(has_migrated, "this node has no copy of a swarm that has migrated");
    config
        .host
        .confirm("Delete the copy of the old swarm? This node then cannot go back.", args.yes)?;
    folder.remove()?;
    println!("✓ The copy is deleted.");
    Ok(())
}
