//! `swarmnet move --back` and `swarmnet move --forget`.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use swarmnet_model::Clock;

use super::terminal::confirm;
use super::watch;
use crate::clock::SystemClock;
use crate::config::Config;
use crate::engine;
use crate::from_docker::api::Api;
use crate::from_docker::docker_node::DockerNode;
use crate::from_docker::plan::{Order, Stage};
use crate::from_docker::record::MoveFolder;
use crate::move_args::MoveArgs;
use crate::node::has_ended;

pub(super) async fn go_back(config: &Config, args: &MoveArgs) -> anyhow::Result<()> {
    let (folder, engine) = (MoveFolder::new(&config.state_dir), Api::new(&config.engine));
    ensure!(
        folder.path().exists(),
        "this server has no move to undo, and no copy of a Docker swarm"
    );
    if (Stage::Leaving..=Stage::Moved).contains(&folder.progress()?.stage) {
        check_way_back(&folder, &DockerNode::observe(&engine).await?)?;
        println!(
            "This server returns to the Docker swarm as it was at the move. Later changes of services, networks, \
             secrets and configs are lost; volumes stay. The Docker Engine restarts, with all its containers."
        );
        confirm("Go back?", args.yes)?;
    }
    folder.give(&Order::Back)?;
    let progress =
        watch::until(&folder, None, |it| it.stage == Stage::Returning || !folder.path().exists())
            .await?;
    if progress.stage != Stage::Returning {
        println!("✓ This server stays in Docker Swarm, and is no longer ready to move.");
        return Ok(());
    }
    match DockerNode::observe(&engine).await?.is_in_swarm() || restart_engine()? {
        true => {
            println!("✓ This server is in Docker Swarm again. With autolock: docker swarm unlock")
        }
        false => println!("✓ Now restart the Docker Engine. It then is in Docker Swarm again."),
    }
    println!("  Run \"swarmnet move --back\" on your other servers, the managers first.");
    Ok(())
}

fn check_way_back(folder: &MoveFolder, node: &DockerNode) -> anyhow::Result<()> {
    ensure!(
        !node.has_live_restore && engine::settings()["live-restore"] != true,
        "Docker Swarm does not start with live-restore: write \"live-restore\": false into \
         /etc/docker/daemon.json, then: systemctl reload docker"
    );
    let certificate = folder.copied_certificate()?;
    ensure!(
        !has_ended(&certificate, SystemClock.now()),
        "this server's certificate for Docker Swarm has expired"
    );
    Ok(())
}

/// Restarts the engine; false on a server without systemd.
#[expect(clippy::disallowed_methods, reason = "only systemd can restart the engine")]
fn restart_engine() -> anyhow::Result<bool> {
    if !Path::new("/run/systemd/system").exists() {
        return Ok(false);
    }
    let status = Command::new("systemctl").args(["restart", "docker.service"]).status();
    let status = status.context("running systemctl")?;
    ensure!(
        status.success(),
        "restart the Docker Engine yourself; it then is in Docker Swarm again"
    );
    Ok(true)
}

pub(super) fn forget(config: &Config, args: &MoveArgs) -> anyhow::Result<()> {
    let folder = MoveFolder::new(&config.state_dir);
    let has_moved =
        folder.progress()?.stage == Stage::Moved && folder.order()? != Some(Order::Back);
    ensure!(has_moved, "this server has no copy of a swarm that has moved");
    confirm("Delete the copy of the old swarm? This server then cannot go back.", args.yes)?;
    folder.remove()?;
    println!("✓ The copy is deleted.");
    Ok(())
}
