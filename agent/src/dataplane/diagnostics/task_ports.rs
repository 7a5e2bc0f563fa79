//! Reads the counters of the TCP ports of this node's tasks, and removes those that are no longer needed.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_ebpf::abi::{PortStat, RESPONSE_PERIOD, ResponseHistogram};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{EpPolicies, Ifaces, MapError, Maps, PortStats};
use swarmnet_model::diagnostics::task_ports::{PortFigures, ResponseTimes};
use swarmnet_model::view::tasks;
use swarmnet_model::{NodeView, TaskId};

use crate::dataplane::policy::identity::task_tag;

/// Time without use after which a closed port is forgotten, and any port while the table is half full.
const IDLE_S: u32 = 60;

/// Returns the ports of the live tasks, those with the most connections first.
pub(crate) fn read(maps: &Maps, view: &NodeView) -> Result<Vec<(TaskId, PortFigures)>, MapError> {
    let live = tasks(view).map(|assigned| &assigned.task).filter(|task| task.is_live());
    let ids: BTreeMap<_, _> = live.map(|task| (task_tag(&task.id), &task.id)).collect();
    let stats = maps.entries::<PortStats>()?;
    let now = now_s();
    let mut ports = Vec::new();
    for (key, stat) in stats {
        if let Some(id) = ids.get(&key.task) {
            ports.push(((*id).clone(), figures(key.port.port(), &stat, now)));
        }
    }
    ports.sort_by_key(|(_, figures)| std::cmp::Reverse(figures.connections));
    Ok(ports)
}

fn figures(port: u16, stat: &PortStat, now: u32) -> PortFigures {
    let seconds_ago = |second: u32| (second != 0).then(|| now.saturating_sub(second));
    let is_recent = |histogram: &&ResponseHistogram| histogram.period + 1 >= now / RESPONSE_PERIOD;
    PortFigures {
        port,
        connections: stat.accepted + stat.refused,
        refused: stat.refused,
        reset: stat.reset,
        failures_in_row: stat.failures_in_row,
        served_seconds_ago: seconds_ago(stat.served_at),
        failed_seconds_ago: seconds_ago(stat.failed_at),
        response_times: sum([&stat.total]),
        recent_response_times: sum(stat.recent.iter().filter(is_recent)),
    }
}

fn sum<'h>(histograms: impl IntoIterator<Item = &'h ResponseHistogram>) -> ResponseTimes {
    let mut times = ResponseTimes::default();
    for histogram in histograms {
        times.sum_us += histogram.sum_us;
        for (bucket, samples) in times.buckets.iter_mut().zip(histogram.buckets) {
            *bucket = bucket.saturating_add(samples);
        }
    }
    times
}

/// Removes the counters of tasks that have ended, and of idle ports.
pub(super) fn sweep(maps: &Maps) -> Result<(), MapError> {
    // The counters are read first, so that those of a new task are not taken for leftovers.
    let stats = maps.entries::<PortStats>()?;
    if stats.is_empty() {
        return Ok(());
    }
    let mut present = BTreeSet::new();
    for iface in maps.entries::<Ifaces>()?.into_values() {
        let endpoint = maps.get::<EpPolicies>(&iface.endpoint_index)?;
        present.extend(endpoint.map(|endpoint| endpoint.identity.task));
    }
    let is_crowded = stats.len() > maps.capacity::<PortStats>() as usize / 2;
    let now = now_s();
    for (key, stat) in stats {
        let timed_at = stat.recent.map(|histogram| histogram.period * RESPONSE_PERIOD);
        let used_at = [stat.served_at, stat.failed_at].into_iter().chain(timed_at).max();
        let is_idle = used_at.is_none_or(|second| second + IDLE_S < now);
        if !present.contains(&key.task) || is_idle && (is_crowded || stat.accepted == 0) {
            maps.delete::<PortStats>(&key)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use swarmnet_model::diagnostics::task_ports::BUCKETS;

    use super::*;

    #[test]
    fn only_the_last_two_periods_are_recent() {
        let histogram = |period| ResponseHistogram {
            sum_us: 100,
            period,
            buckets: [1; BUCKETS],
            ..ResponseHistogram::default()
        };
        let stat = PortStat { recent: [histogram(10), histogram(11)], ..PortStat::default() };
        let recent_sum =
            |period: u32| figures(80, &stat, period * RESPONSE_PERIOD).recent_response_times.sum_us;
        assert_eq!([11, 12, 13].map(recent_sum), [200, 100, 0]);
        let first_bound = ResponseTimes::bound(0).as_micros();
        assert_eq!(first_bound, u128::from(swarmnet_ebpf::abi::RESPONSE_FIRST_US));
    }
}
