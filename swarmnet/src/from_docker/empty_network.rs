//! Engine networks of swarmnet's driver that have a name, but no addresses and no devices.

use serde_json::json;
use swarmnet_agent::wiring::NETWORK_LABEL;
use swarmnet_agent::wiring::task_networks::{DRIVER, NETWORK_OPTION};

use super::api::{Api, ApiFailure};

/// Creates a network, unless the engine finds one by this name. By the label, the agent and
/// `daemon --cleanup` find the network.
pub(super) async fn ensure(engine: &Api, name: &str, label: &str) -> Result<(), ApiFailure> {
    if engine.find(&format!("/networks/{name}")).await?.is_some() {
        return Ok(());
    }
    let network = json!({
        "Name": name, "Driver": DRIVER, "IPAM": {"Driver": "null"}, "EnableIPv6": false,
        "Options": {NETWORK_OPTION: label}, "Labels": {NETWORK_LABEL: label},
    });
    engine.post("/networks/create", &network).await
}
