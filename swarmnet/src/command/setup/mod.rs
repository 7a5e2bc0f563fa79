//! `swarmnet setup`: installs swarmnet on hosts over SSH and makes a swarm of them, or upgrades it.
//!
//! ```text
//!   observe ─► facts ─► plan (pure) ─► check-config, ports ─► apply ─► connectivity test
//! ```
//! Nothing is stored between two runs: each reads the hosts again.

mod address;
mod apply;
mod facts;
mod installer;
mod network;
mod observe;
mod paths;
mod plan;
mod process;
mod progress;
mod release;
mod ssh;
mod wait;

use std::collections::BTreeSet;

use anyhow::{Context as _, anyhow, ensure};
use serde_json::json;
use swarmnet_diagnostics::text::connectivity::ConnectivityText;
use swarmnet_model::Connectivity;

use self::apply::Setup;
use self::plan::Action;
use self::progress::{PARALLEL, Progress};
use self::release::Release;
use self::ssh::{Host, SHORT};
use crate::cli::SetupArgs;
use crate::cli::output::stdout;

/// Time for which a failed connectivity test is repeated: a node is ready before all others know it.
const CONVERGENCE_SECONDS: u64 = 20;

pub(super) fn run(args: &SetupArgs) -> anyhow::Result<()> {
    let sockets = tempfile::tempdir()?;
    let host = |(index, name): (usize, &String)| {
        Host::new(name, args.ssh_config.as_deref(), sockets.path().join(index.to_string()))
    };
    let hosts: Vec<Host> = args.hosts.iter().enumerate().map(host).collect();
    super::api::runtime()?.block_on(async {
        let result = tokio::select! {
            biased;
            Ok(()) = tokio::signal::ctrl_c() => Err(anyhow!("interrupted; run the same command again to resume")),
            result = set_up(args, &hosts) => result,
        };
        for host in &hosts {
            host.disconnect().await;
        }
        result
    })
}

async fn set_up(args: &SetupArgs, hosts: &[Host]) -> anyhow::Result<()> {
    let progress = Progress::new(hosts);
    let release = Release::open(&args.from, args.key.as_deref()).await?;
    if args.key.is_none() && release.has_signature().await {
        eprintln!(
            "WARNING: the release has a signature, which was not checked. To check it, add --key PUBLIC_KEY."
        );
    }
    release.file(installer::SCRIPT).await?;
    let setup = prepare(args, hosts, &release, &progress).await.context("nothing was changed")?;
    if args.dry_run {
        for (host, action) in &setup.steps {
            progress.print(*host, &format!("would {}", action.describe(&setup.facts[*host])));
        }
        return Ok(writeln!(
            stdout(),
            "\n{} step(s) planned; nothing was changed",
            setup.steps.len()
        )?);
    }
    setup
        .apply(&progress)
        .await
        .map_err(|error| anyhow!("{error}; fix this, and run the same command again"))?;
    let manager = &hosts[setup.manager];
    progress.print(setup.manager, "test the connectivity …");
    let test = async || {
        let result: Connectivity = manager.post("/swarm/connectivity", &json!({})).await?;
        ensure!(result.is_good(), "the connectivity test failed:\n{}", ConnectivityText(&result));
        Ok(result)
    };
    let result = wait::retry(CONVERGENCE_SECONDS, test).await?;
    progress.print(
        setup.manager,
        &format!(
            "✓ {} node(s), {} paths between them carry full frames",
            result.nodes.len(),
            result.paths.len()
        ),
    );
    let host = ssh::quoted(&format!("host={}", ssh::url(&manager.name)));
    let commands =
        format!("  docker context create swarm --docker {host}\n  docker context use swarm");
    Ok(writeln!(
        stdout(),
        "\nTo use the swarm from here (the SSH user must be root, or in the group docker):\n{commands}"
    )?)
}

/// Observes, plans and checks; changes no host.
async fn prepare<'a>(
    args: &SetupArgs,
    hosts: &'a [Host],
    release: &'a Release,
    progress: &Progress<'_>,
) -> anyhow::Result<Setup<'a>> {
    // One host at a time, because ssh may ask about a host key or for a password.
    let connect = async |host: usize| {
        hosts[host].run("true", &[], SHORT).await?;
        progress.print(host, "✓ connected");
        Ok(())
    };
    progress.on_each(0..hosts.len(), 1, connect).await?;
    let observe = async |host: usize| observe::host(&hosts[host], release, args.wait).await;
    let mut facts = progress.on_each(0..hosts.len(), PARALLEL, observe).await?;
    let manager = facts.iter().position(|host| host.is_manager);
    let swarm =
        progress.on_each(manager, 1, async |host| observe::swarm(hosts, host).await).await?.pop();
    if args.advertise_addr.is_none() {
        network::observe(hosts, &mut facts, swarm.as_ref(), progress).await?;
    }
    let steps =
        plan::plan(&facts, swarm.as_ref(), args.managers.into(), args.advertise_addr.as_deref())?;
    let manager = manager.unwrap_or_default();
    let installer_options =
        args.firewall.as_ref().map(|mode| format!("--firewall {mode}")).unwrap_or_default();
    let mut setup = Setup {
        hosts,
        facts,
        release,
        installer_options,
        steps,
        manager,
        known_faults: Vec::new(),
        wait: args.wait,
    };
    check_hosts(&setup, progress).await?;
    network::try_ports(&setup, progress).await?;
    if setup.steps.iter().any(|(_, action)| *action == Action::Upgrade) {
        if args.ignore_faults {
            setup.known_faults = wait::faults(&hosts[manager]).await?;
        } else {
            wait::check_health(&hosts[manager], &[])
                .await
                .context("an upgrade needs a healthy swarm, or --ignore-faults")?;
        }
    }
    Ok(setup)
}

/// Runs the release's `check-config` on each host that has a step, and prints the warnings.
async fn check_hosts(setup: &Setup<'_>, progress: &Progress<'_>) -> anyhow::Result<()> {
    let check = async |host: usize| {
        let package = &setup.facts[host].package;
        let options = &setup.installer_options;
        let lines = installer::check(&setup.hosts[host], setup.release, package, options).await?;
        lines
            .lines()
            .filter(|line| !line.starts_with('✓'))
            .for_each(|line| progress.print(host, line));
        progress.print(host, "✓ check-config passes");
        Ok(())
    };
    let hosts: BTreeSet<usize> = setup.steps.iter().map(|(host, _)| *host).collect();
    progress.on_each(hosts, PARALLEL, check).await.map(drop)
}
