//! Pure: chooses numbers for host-mode ports without a published port in the spec.

use swarmnet_model::network::port::DYNAMIC_PORTS;
use swarmnet_model::{PortSpec, PublishMode, PublishedPort, Task, TaskId};

use super::granted::{key, named_ports};
use super::nodes::NodeLoad;
use crate::allocator::ports::PortPool;

/// Returns the host-mode ports without a published port in the spec.
pub(crate) fn open_ports(task: &Task) -> impl Iterator<Item = &PortSpec> {
    let ports = task.endpoint_spec.ports.iter();
    ports.filter(|port| port.mode == PublishMode::Host && port.published_port == 0)
}

/// Chooses port numbers that are free on the node; `None` if too few are left.
pub(super) fn choose_ports(
    task: &Task,
    load: &NodeLoad,
    mesh: &PortPool,
) -> Option<Vec<PublishedPort>> {
    let mut chosen: Vec<PublishedPort> = Vec::new();
    for open in open_ports(task) {
        let is_free = |number: &u16| {
            let wanted = (open.protocol, *number);
            !load.serves(wanted)
                && !mesh.is_held(wanted)
                && !chosen.iter().map(key).chain(named_ports(task)).any(|taken| taken == wanted)
        };
        let published_port = numbers(&task.id).find(is_free)?;
        chosen.push(PublishedPort { published_port, ..open.clone() });
    }
    Some(chosen)
}

/// Returns every number of the range, from a start that depends on the task. If a program of the
/// host has a port, which managers do not know, the next task thus tries another one.
fn numbers(id: &TaskId) -> impl Iterator<Item = u16> {
    let (first, count) = (*DYNAMIC_PORTS.start(), DYNAMIC_PORTS.end() - DYNAMIC_PORTS.start() + 1);
    let hash = |sum: u16, byte: u8| sum.wrapping_mul(31).wrapping_add(u16::from(byte));
    let begin = id.as_str().bytes().fold(0, hash) % count;
    (0..count).map(move |step| first + (begin + step) % count)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_number_of_the_range_is_tried_once() {
        let all: Vec<u16> = numbers(&TaskId::from_text("x")).collect();
        let different: BTreeSet<u16> = all.iter().copied().collect();
        assert_eq!(all.len(), different.len());
        assert_eq!(different, DYNAMIC_PORTS.collect());
        assert_ne!(numbers(&TaskId::from_text("y")).next(), all.first().copied());
    }
}
