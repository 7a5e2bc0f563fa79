//! Engine networks of swarmnet's driver that have a name, but no addresses and no devices.

use serde_json::json;
use swarmnet_agent::wiring::NETWORK_LABEL;
use swarmnet_agent::wiring::task_networks::{DRIVER, NETWORK_OPTION};
use swarmnet_docker_client::{Api, ApiFailure};

/// Creates a network, unless the engine has one with this name or id. By the label, the agent and
/// `daemon --cleanup` find the network.
pub(super) async fn ensure(engine: &Api, name: &str, label: &str) -> Result<(), ApiFailure> {
    // `/networks/NAME` would also find a network whose id begins like the name.
    if engine.networks().await?.iter().any(|network| network.has_name_or_id(name)) {
        return Ok(());
    }
    let network = json!({
        "Name": name, "Driver": DRIVER, "IPAM": {"Driver": "null"}, "EnableIPv6": false,
        "Options": {NETWORK_OPTION: label}, "Labels": {NETWORK_LABEL: label},
    });
    engine.post("/networks/create", &network).await
}
