//! Pure: settings of the bridge network through which the engine publishes the ports of standalone containers.
//!
//! The engine publishes ports only through its own bridges. As on `docker_gwbridge`, the containers on this one
//! cannot reach each other. The engine chooses the IPv4 subnet, and the device's name, which
//! `is_engine_bridge` recognises.

use serde_json::{Value, json};
use swarmnet_model::defaults::PORTS_BRIDGE;

use crate::wiring::{NETWORK_LABEL, PORTS_LABEL_VALUE};

/// Options by which the engine applies its settings `mtu` and `ip`, to the default bridge alone.
const INHERITED_OPTIONS: [&str; 2] =
    ["com.docker.network.driver.mtu", "com.docker.network.bridge.host_binding_ipv4"];
/// Node-local IPv6 subnet: engines before 27 have no pool to choose one from.
const SUBNET6: &str = "fd73:776e:1::/64";

/// Returns the request that creates the bridge, given an inspection of the default bridge; that is null if the
/// engine has none.
pub(super) fn creation(default_bridge: &Value) -> Value {
    let mut options = json!({"com.docker.network.bridge.enable_icc": "false"});
    for name in INHERITED_OPTIONS {
        if let Some(value) = default_bridge["Options"].get(name) {
            options[name] = value.clone();
        }
    }
    let has_ipv6 = default_bridge["EnableIPv6"] == true;
    let pools = Vec::from_iter(has_ipv6.then(|| json!({"Subnet": SUBNET6})));
    json!({
        "Name": PORTS_BRIDGE, "CheckDuplicate": true, "Driver": "bridge",
        "EnableIPv6": has_ipv6, "IPAM": {"Driver": "default", "Config": pools},
        "Options": options, "Labels": {NETWORK_LABEL: PORTS_LABEL_VALUE},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bridge_isolates_its_containers_and_publishes_like_the_default_bridge() {
        let made = creation(&json!({"EnableIPv6": true, "Options": {
            "com.docker.network.bridge.default_bridge": "true",
            "com.docker.network.bridge.enable_icc": "true",
            "com.docker.network.bridge.host_binding_ipv4": "127.0.0.1",
            "com.docker.network.bridge.name": "docker0",
            "com.docker.network.driver.mtu": "1400",
        }}));
        let options = json!({
            "com.docker.network.bridge.enable_icc": "false",
            "com.docker.network.bridge.host_binding_ipv4": "127.0.0.1",
            "com.docker.network.driver.mtu": "1400",
        });
        assert_eq!(made["Options"], options);
        assert_eq!(made["EnableIPv6"], true);
        assert_eq!(made["IPAM"]["Config"], json!([{"Subnet": "fd73:776e:1::/64"}]));
    }

    #[test]
    fn an_engine_needs_no_default_bridge() {
        let made = creation(&Value::Null);
        assert_eq!(made["Options"], json!({"com.docker.network.bridge.enable_icc": "false"}));
        assert_eq!(made["EnableIPv6"], false);
        assert_eq!(made["IPAM"]["Config"], json!([]));
    }
}
