//! Pure: finds engine networks that no task of this node needs any more.

use std::collections::BTreeSet;

use crate::engine::EngineNetwork;
use crate::wiring::GATEWAY_LABEL_VALUE;

/// Engine networks to keep.
#[derive(Debug, Default)]
pub(super) struct NeededNetworks {
    /// Names of the networks of this node's tasks and standalone containers.
    pub(super) by_tasks: BTreeSet<String>,
    /// True if the gateway network stays without a task: the next task needs the network again, and
    /// creating it costs the engine several runs of iptables.
    pub(super) gateway: bool,
}

/// Returns the agent's engine networks that may be removed.
pub(super) fn unused<'a>(
    networks: &'a [EngineNetwork],
    needed: &NeededNetworks,
) -> Vec<&'a EngineNetwork> {
    let stays = |network: &EngineNetwork| {
        needed.by_tasks.contains(&network.name)
            || (needed.gateway && network.label == GATEWAY_LABEL_VALUE)
    };
    networks.iter().filter(|network| !stays(network)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_networks_without_a_task_are_removed() {
        let network = |name: &str| EngineNetwork {
            id: format!("id-{name}"),
            name: name.to_owned(),
            driver: "swarmnet".to_owned(),
            label: name.to_owned(),
            subnet: None,
        };
        let networks = [network("a"), network("b")];
        let names = |names: &[&str]| -> Vec<String> {
            let by_tasks = names.iter().map(|name| (*name).to_owned()).collect();
            let needed = NeededNetworks { by_tasks, gateway: false };
            unused(&networks, &needed).into_iter().map(|network| network.name.clone()).collect()
        };
        assert_eq!(names(&["b"]), ["a"]);
        assert_eq!(names(&["a", "b", "c"]), Vec::<String>::new());
        assert_eq!(names(&[]), ["a", "b"]);
    }

    #[test]
    fn the_gateway_network_stays_as_long_as_it_is_needed() {
        let networks = [EngineNetwork {
            id: "g".to_owned(),
            name: "swarmnet_gateway".to_owned(),
            driver: "swarmnet".to_owned(),
            label: GATEWAY_LABEL_VALUE.to_owned(),
            subnet: None,
        }];
        let gone = |gateway| {
            unused(&networks, &NeededNetworks { gateway, ..NeededNetworks::default() }).len()
        };
        assert_eq!((gone(true), gone(false)), (0, 1));
    }
}
