//! Alerts of `swarmnet status` about the options of the daemon and of its engine.

use std::sync::Arc;

use swarmnet_agent::debug::tunnels;
use swarmnet_agent::health::DaemonChecks;
use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::network::dual_stack::IPV6_MTU_MIN;
use tokio::sync::watch;

use crate::config::Config;
use crate::engine_setup::EngineSetup;
use crate::migrate::api::Api;

/// Returns the checks; `tcp_problem` is the reason why `tls-addr` is closed.
pub(crate) fn new(config: &Config, tcp_problem: watch::Receiver<Option<String>>) -> DaemonChecks {
    let config = Arc::new(config.clone());
    Arc::new(move |host| Box::pin(alerts(Arc::clone(&config), host, tcp_problem.borrow().clone())))
}

async fn alerts(config: Arc<Config>, host: String, tcp_problem: Option<String>) -> Vec<Alert> {
    let remedy = "correct the options in /etc/swarmnet/swarmnet.toml, or free the port";
    let closed = tcp_problem
        .map(|what| Alert::fault(&host, what, "clients by TCP do not reach the swarm", remedy));
    // The agent names an engine that does not answer.
    let setup = EngineSetup::observe(&Api::new(&config.engine), &config.socket).await;
    setup
        .iter()
        .flat_map(|it| it.alerts(&host))
        .chain(closed)
        .chain(ipv6_egress(&config, &host))
        .collect()
}

fn ipv6_egress(config: &Config, host: &str) -> Option<Alert> {
    let tunnels = config.node_rules.ipv6_egress.then(|| tunnels::pinned(&config.bpffs))?.ok()?;
    let mtu = tunnels.iter().map(|tunnel| tunnel.mtu).min().filter(|mtu| *mtu < IPV6_MTU_MIN)?;
    let what = format!("containers get an MTU of {mtu}, and ipv6-egress needs {IPV6_MTU_MIN}");
    let remedy = "raise the MTU of the routes to the other nodes, or switch ipv6-egress off";
    Some(Alert::fault(host, what, "containers reach no IPv6 address outside", remedy))
}
