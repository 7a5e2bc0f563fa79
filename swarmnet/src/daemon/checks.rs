//! Findings of `swarmnet status` about the node's addresses, the options of the daemon and of its engine, hidden
//! volumes, the firewall, bans and full tables.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_agent::dataplane::bans::Bans;
use swarmnet_agent::debug::evidence::Evidence;
use swarmnet_agent::debug::fill;
use swarmnet_agent::debug::firewall::HostFirewall;
use swarmnet_agent::floating::hook_finding;
use swarmnet_agent::health::DaemonChecks;
use swarmnet_diagnostics::node;
use swarmnet_docker_client::Api;
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;
use tokio::sync::watch;

use crate::config::{Config, firewall_mode};
use crate::engine::second_writers;
use crate::engine::setup::EngineSetup;
use crate::node::lost_address;

/// Shorter than the agent's wait for all checks, at whose end only the engine can be the slow one.
const CHECK_DEADLINE: Duration = Duration::from_millis(3_800);

/// Returns the checks; `tcp_problem` is the reason why `tls-addr` is closed, and `ui_problem` why `ui-addr` is.
pub(crate) fn new(
    config: &Config,
    bans: Arc<Bans>,
    tcp_problem: watch::Receiver<Option<String>>,
    ui_problem: watch::Receiver<Option<String>>,
) -> DaemonChecks {
    if let Some(finding) =
        config.node_rules.floating_hook.as_deref().and_then(|it| hook_finding(it, ""))
    {
        tracing::warn!(
            problem = finding.what,
            "the floating-hook cannot run; this node cannot take over a floating address"
        );
    }
    let config = Arc::new(config.clone());
    Arc::new(move |host| {
        Box::pin(findings(
            Arc::clone(&config),
            Arc::clone(&bans),
            host,
            tcp_problem.borrow().clone(),
            ui_problem.borrow().clone(),
        ))
    })
}

async fn findings(
    config: Arc<Config>,
    bans: Arc<Bans>,
    host: String,
    tcp_problem: Option<String>,
    ui_problem: Option<String>,
) -> Vec<Finding> {
    let remedy = "correct the options in /etc/swarmnet/swarmnet.toml, or free the port";
    let closed = tcp_problem.map(|what| {
        Finding::fault(
            FindingCode::ApiPortClosed,
            &host,
            what,
            "TCP clients cannot reach the swarm",
            remedy,
        )
    });
    // The agent names an engine that does not answer.
    let engine = Api::new(&config.engine);
    let (setup, writers, tables, firewall) = tokio::join!(
        EngineSetup::observe(&engine, &config.socket),
        second_writers::findings(&engine, &host),
        in_time(tables(Arc::clone(&config), bans, host.clone())),
        in_time(firewall(Arc::clone(&config), host.clone()))
    );
    let firewall = firewall.unwrap_or_else(|error| {
        let what = format!("the firewall is not checked: {error:#}");
        vec![Finding::warning(
            FindingCode::CheckIncomplete,
            &host,
            what,
            "it may drop packets of services",
            "try again",
        )]
    });
    let tables = tables.unwrap_or_else(|error| {
        vec![Finding::warning(
            FindingCode::CheckIncomplete,
            &host,
            format!("the tables are not checked: {error:#}"),
            "one may be full",
            "try again",
        )]
    });
    let short_prefix = config.short_prefix.clone().map(|refusal| {
        Finding::warning(
            FindingCode::IneffectiveSetting,
            &host,
            refusal,
            "the published ports admit all these clients",
            "correct the option, and restart swarmnet",
        )
    });
    lost_address::findings(&config.state_dir, &host)
        .into_iter()
        .chain(setup.iter().flat_map(|setup| setup.findings(&host)))
        .chain(writers.unwrap_or_default())
        .chain(closed)
        .chain(ui_problem.map(|what| closed_web_ui(&host, what)))
        .chain(config.retired_options.iter().map(|option| option.finding(&host)))
        .chain(short_prefix)
        .chain(config.node_rules.floating_hook.as_deref().and_then(|it| hook_finding(it, &host)))
        .chain(firewall)
        .chain(tables)
        .collect()
}

async fn in_time(
    check: impl Future<Output = anyhow::Result<Vec<Finding>>>,
) -> anyhow::Result<Vec<Finding>> {
    let late = |_| anyhow::anyhow!("reading takes more than {CHECK_DEADLINE:?}");
    tokio::time::timeout(CHECK_DEADLINE, check).await.map_err(late)?
}

async fn tables(
    config: Arc<Config>,
    bans: Arc<Bans>,
    host: String,
) -> anyhow::Result<Vec<Finding>> {
    let judge = move || {
        let evidence = Evidence::read(&config.bpffs, &config.state_dir)?;
        let full = node::tables::findings(&fill::read(&evidence.maps)?, &host);
        Ok(full.into_iter().chain(bans.finding(&host)).collect())
    };
    tokio::task::spawn_blocking(judge).await?
}

async fn firewall(config: Arc<Config>, host: String) -> anyhow::Result<Vec<Finding>> {
    let firewall = HostFirewall::observe().await?;
    let uncalled = firewall.rules.uncalled_user_chains();
    let mut findings: Vec<Finding> =
        uncalled.iter().map(|chain| uncalled_chain(&host, chain)).collect();
    findings.extend(firewall_mode::finding(&config, &host).await);
    let judge = move || {
        let evidence = Evidence::read(&config.bpffs, &config.state_dir)?;
        firewall.findings(&evidence, config.node_rules.firewall, config.attach_mode.into(), &host)
    };
    findings.extend(tokio::task::spawn_blocking(judge).await??);
    Ok(findings)
}

fn closed_web_ui(host: &str, what: String) -> Finding {
    let remedy = "correct that, and restart swarmnet";
    Finding::warning(FindingCode::IneffectiveSetting, host, what, "the web UI is off", remedy)
}

fn uncalled_chain(host: &str, chain: &str) -> Finding {
    let remedy = "if the engine's firewall backend is nftables, move the rules to a chain with the forward hook; \
        otherwise restart the engine";
    Finding::warning(
        FindingCode::FirewallChainUnused,
        host,
        format!("nothing calls {chain}"),
        "its rules have no effect",
        remedy,
    )
}
