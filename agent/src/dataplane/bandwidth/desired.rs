//! Pure: the labels of this node's tasks → their queues.

use std::collections::BTreeMap;
use std::time::Duration;

use swarmnet_ebpf::abi::{
    CLASS_BULK, CLASS_DNS, CLASS_FRAGMENTS, CLASS_SMALL, QUEUED_FRAME_MAX, Queues,
};
use swarmnet_model::labels::bandwidth::{Direction, Rate};

use super::{HostSide, Pair, State, device_name, pair_of};
use crate::dataplane::inputs::Inputs;
use crate::dataplane::sandbox::GATEWAY_PREFIX;
use crate::netlink::link::Link;
use crate::netlink::queue::{Queue, Ticks};

/// Traffic that may pass at once. This makes up for late timers, and is the longest time that one frame takes.
const BURST: Duration = Duration::from_millis(5);
/// Margin for the kernel's rounding of the burst. The qdisc drops a frame that is longer than its burst.
const BURST_MARGIN_BYTES: u64 = 64;
/// Bytes of an Ethernet header with a VLAN tag.
const FRAME_HEADER: u64 = 18;
/// Traffic that may wait in each class.
const BACKLOG: Duration = Duration::from_millis(25);
/// Room for TCP's first window, and for a few packets of each of several connections.
const BACKLOG_BYTES_MIN: u32 = 32 << 10;
const BACKLOG_BYTES_MAX: u32 = 16 << 20;
/// Room for all fragments of the longest datagram, which arrive at once.
const FRAGMENT_BYTES_MIN: u32 = 128 << 10;

/// Returns the state for the tasks that have a limit and a joined endpoint.
pub fn desired(inputs: &Inputs) -> State {
    let mut state = State::default();
    for assigned in inputs.tasks() {
        let limits: Vec<_> = assigned.policy.options().bandwidth_limits().collect();
        if limits.is_empty() {
            continue;
        }
        let links: Vec<_> = inputs.endpoints_of(&assigned.task.id).map(|(_, link)| link).collect();
        let Some(mtu) = links.iter().map(|link| link.mtu).max() else { continue };
        let name = pair_of(&assigned.task.id);
        let queues = limits.into_iter().map(|(direction, rate)| (direction, queue(rate, mtu)));
        let pair = Pair { queues: queues.collect(), is_ready: true };
        // The devices of a new pair have no index yet, so its host sides follow in the next round.
        if let Some(side) = host_side(&name, &pair, &inputs.snapshot.links) {
            for link in links {
                let has_egress_program =
                    side.has_egress_program || link.name.starts_with(GATEWAY_PREFIX);
                state.host_sides.insert(link.index, HostSide { has_egress_program, ..side });
            }
        }
        state.pairs.insert(name, pair);
    }
    state
}

fn host_side(name: &str, pair: &Pair, links: &BTreeMap<String, Link>) -> Option<HostSide> {
    let index = |direction| {
        let link = links.get(&device_name(name, direction))?;
        Some(if pair.queues.contains_key(&direction) { link.index } else { 0 })
    };
    let queues = Queues { send: index(Direction::Send)?, receive: index(Direction::Receive)? };
    Some(HostSide { queues, has_egress_program: queues.receive != 0 })
}

/// Returns the queue for a rate, on interfaces whose largest MTU is `mtu`.
pub(super) fn queue(rate: Rate, mtu: u32) -> Queue {
    let bytes_per_second = rate.bytes_per_second();
    let longest_frame = (u64::from(mtu) + FRAME_HEADER).max(QUEUED_FRAME_MAX.into());
    let burst_bytes_min = longest_frame + BURST_MARGIN_BYTES;
    let burst_min = Duration::from_secs_f64(burst_bytes_min as f64 / bytes_per_second as f64);
    let backlog = u128::from(bytes_per_second) * BACKLOG.as_millis() / 1_000;
    let backlog = u32::try_from(backlog).unwrap_or(u32::MAX);
    let backlog = backlog.clamp(BACKLOG_BYTES_MIN, BACKLOG_BYTES_MAX);
    let backlog_bytes = [
        (CLASS_BULK, backlog),
        (CLASS_SMALL, backlog),
        (CLASS_DNS, BACKLOG_BYTES_MIN),
        (CLASS_FRAGMENTS, backlog.max(FRAGMENT_BYTES_MIN)),
    ];
    Queue {
        bytes_per_second,
        burst: Ticks::of(BURST.max(burst_min)),
        backlog_bytes: backlog_bytes.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_frame_fits_into_the_burst_at_every_rate() {
        for bits_per_second in [64_000, 1_000_000, 10_000_000, 100_000_000_000] {
            for mtu in [576, 1_450, 9_000, 16_000] {
                let queue = queue(Rate { bits_per_second }, mtu);
                assert!(
                    queue.burst_bytes() / queue.bytes_per_second < 5,
                    "the kernel's longest burst"
                );
                assert!(queue.burst_bytes() > u64::from(QUEUED_FRAME_MAX), "{queue:?}");
                assert!(queue.burst_bytes() > u64::from(mtu) + FRAME_HEADER, "{queue:?}, {mtu}");
            }
        }
    }

    #[test]
    fn from_10_megabits_a_full_queue_is_sent_within_30_milliseconds() {
        for bits_per_second in [10_000_000, 1_000_000_000, 100_000_000_000] {
            let queue = queue(Rate { bits_per_second }, 1_500);
            let backlog = u64::from(queue.backlog_bytes[&CLASS_BULK]);
            assert!(backlog * 1_000 / queue.bytes_per_second < 30, "{queue:?}");
        }
    }
}
