//! `swarmnet move` and `swarmnet move --check`.

use std::time::Duration;

use anyhow::{bail, ensure};
use swarmnet_agent::dataplane::encryption::apply::has_wireguard;
use swarmnet_model::defaults::STOP_GRACE_PERIOD;
use swarmnet_model::docker_swarm::Obstacle;
use swarmnet_model::encryption::ENCRYPTED_OPTION;
use swarmnet_model::{FileObjectKind, Tables};
use tokio::time::{Instant, sleep};

use super::servers::{UnreadyServers, unready};
use super::terminal::{confirm, count, refuse};
use super::watch;
use crate::check_config::{self, CheckMark};
use crate::config::Config;
use crate::docker_socket::{DockerSocket, SocketHolder};
use crate::engine;
use crate::from_docker::api::{Api, text};
use crate::from_docker::docker_node::DockerNode;
use crate::from_docker::plan::{Order, Stage};
use crate::from_docker::record::MoveFolder;
use crate::from_docker::survey::{self, Survey};
use crate::from_docker::waiting::has_manager_moved;
use crate::move_args::MoveArgs;

/// Longest time until Docker's managers know that a server is ready: engines report every 20 seconds.
const SIGN_TIME: Duration = Duration::from_secs(25);
/// Time for a manager that has moved to answer.
const ANSWER_TIME: Duration = Duration::from_secs(1);
/// Usual time from the end of a server's containers to their start.
const SWITCH_TIME: Duration = Duration::from_secs(10);

pub(super) async fn run(config: &Config, args: &MoveArgs) -> anyhow::Result<()> {
    let (folder, engine) = (MoveFolder::new(&config.state_dir), Api::new(&config.engine));
    ensure!(
        folder.order()? != Some(Order::Back),
        "this server is on its way back: see swarmnet move --back"
    );
    let node = DockerNode::observe(&engine).await?;
    match (folder.progress()?.stage, folder.order()?) {
        (Stage::Unprepared | Stage::Waiting, _) => {}
        (Stage::Pausing | Stage::Stopping, Some(Order::Follow)) => {
            bail!("a failed move is being undone: try again in a moment")
        }
        (Stage::Moved, _) if node.is_in_swarm() => {
            bail!("this server has the copy of an earlier move: swarmnet move --forget")
        }
        _ => return watch::until_moved(&folder).await.map(drop),
    }
    ensure!(node.is_in_swarm(), "the Docker Engine is in no swarm, so there is nothing to move");
    ensure!(node.state != "locked", "this manager is locked: run docker swarm unlock");
    let obstacles = local_obstacles(config, &engine, &node).await?;
    let is_late = has_manager_moved(&node, ANSWER_TIME).await?;
    if node.is_manager && !is_late {
        return on_manager(config, args, &node, obstacles).await;
    }
    refuse(&obstacles)?;
    if args.check {
        println!("✓ This server can move. Run the check on a manager, too: it knows the services.");
    } else if is_late {
        folder.give(&Order::Follow)?;
        watch::until_moved(&folder).await?;
    } else {
        become_ready(&folder).await?;
        println!("  Now run \"swarmnet move\" on your other servers, the managers last.");
    }
    Ok(())
}

async fn local_obstacles(
    config: &Config,
    engine: &Api,
    node: &DockerNode,
) -> anyhow::Result<Vec<Obstacle>> {
    let in_swarm = engine::in_swarm(&config.engine);
    let faults = check_config::run(config).await.into_iter();
    let faults = faults.filter(|it| it.mark == CheckMark::Bad && !in_swarm.starts_with(&it.what));
    let mut obstacles: Vec<_> = faults.map(|it| Obstacle::new(it.what, it.remedy)).collect();
    let networks = engine.list("/networks").await?;
    if let Some(network) = networks.iter().find(|it| it["Options"].get(ENCRYPTED_OPTION).is_some())
        && !has_wireguard().await
    {
        let name = text(&network["Name"]);
        let problem =
            format!("network {name} is encrypted, and this server's kernel has no WireGuard");
        obstacles
            .push(Obstacle::new(problem, "install the kernel's modules, then: modprobe wireguard"));
    }
    node.grace_periods()?;
    let socket = DockerSocket::new(config);
    if socket.has_choice() && socket.chosen()? == SocketHolder::Engine {
        println!(
            "! As chosen, the engine keeps {}: commands and containers that use it will not reach the swarm. \
             After the move: swarmnet docker-socket take",
            config.docker_socket.display()
        );
    }
    Ok(obstacles)
}

async fn become_ready(folder: &MoveFolder) -> anyhow::Result<()> {
    folder.give(&Order::Follow)?;
    watch::until(folder, Some(watch::STEP_TIME), |progress| progress.stage >= Stage::Waiting)
        .await?;
    println!("✓ This server is ready. Docker Swarm runs as before.");
    Ok(())
}

async fn on_manager(
    config: &Config,
    args: &MoveArgs,
    node: &DockerNode,
    local: Vec<Obstacle>,
) -> anyhow::Result<()> {
    let (folder, engine) = (MoveFolder::new(&config.state_dir), Api::new(&config.engine));
    let servers = unready(&engine.list("/nodes").await?, &node.id, &args.without);
    let tasks = survey::tasks(&engine).await?;
    let Survey { tables, obstacles, notes } =
        survey::survey(&engine, node, &tasks, &servers.absent).await?;
    if obstacles.is_empty() {
        println!("Your Docker swarm: {}", contents(&tables));
    }
    notes.iter().for_each(|note| println!("! {note}"));
    refuse(&[local, obstacles, servers.mistakes].concat())?;
    if args.check {
        servers
            .missing
            .iter()
            .for_each(|it| println!("! {}\n    to do: {}", it.problem, it.remedy));
        println!("✓ The swarm can move.");
        return Ok(());
    }
    become_ready(&folder).await?;
    let servers = await_servers(&engine, node, args).await?;
    if servers.lacks_manager {
        servers.missing.iter().for_each(|server| println!("! {}", server.problem));
        println!("  Now run \"swarmnet move\" on your other servers, the managers last.");
        return Ok(());
    }
    refuse(&servers.missing)?;
    if !servers.absent.is_empty() {
        let absent = count(servers.absent.len(), "server");
        println!(
            "! The move leaves out {absent}: containers there run on, and start on other servers, too."
        );
    }
    let grace =
        tables.tasks.values().map(|task| task.grace_period()).max().unwrap_or(STOP_GRACE_PERIOD);
    let seconds = grace.saturating_add(SWITCH_TIME).as_secs();
    println!(
        "Each container stops and starts once. Your services are away for up to about {seconds} seconds."
    );
    confirm("Move now?", args.yes)?;
    folder.give(&Order::Lead { absent: servers.absent })?;
    let Some(progress) = watch::until_moved(&folder).await? else {
        bail!("the move was called off")
    };
    let result = watch::until_swarm_runs(&Api::new(&config.socket), &progress, grace).await;
    println!("To go back: swarmnet move --back, on each server, the managers first.");
    result
}

async fn await_servers(
    engine: &Api,
    node: &DockerNode,
    args: &MoveArgs,
) -> anyhow::Result<UnreadyServers> {
    let (deadline, mut has_told) = (Instant::now() + SIGN_TIME, false);
    loop {
        let servers = unready(&engine.list("/nodes").await?, &node.id, &args.without);
        if servers.missing.is_empty() || Instant::now() > deadline {
            return Ok(servers);
        }
        if !std::mem::replace(&mut has_told, true) {
            println!(
                "  Docker needs up to {} seconds to hear which servers are ready.",
                SIGN_TIME.as_secs()
            );
        }
        sleep(Duration::from_secs(1)).await;
    }
}

fn contents(tables: &Tables) -> String {
    let counts = [
        count(tables.nodes.len(), "server"),
        count(tables.services.len(), "service"),
        count(tables.networks.len() + tables.node_networks.len(), "network"),
        count(tables.file_objects_of(FileObjectKind::Secret).count(), "secret"),
        count(tables.file_objects_of(FileObjectKind::Config).count(), "config"),
    ];
    counts.join(", ")
}
