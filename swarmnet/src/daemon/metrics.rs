//! Metrics of node and manager in Prometheus' text format. Names that begin with `swarm_` are
//! Docker's own.

use std::collections::BTreeSet;

use prometheus::proto::{Bucket, Histogram, Metric, MetricFamily, MetricType};
use prometheus::{
    Encoder, GaugeVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
    TextEncoder,
};
use swarmnet_agent::debug::load::{Asked, Load};
use swarmnet_agent::metrics::{AgentMetrics, PeerMetrics, QueueMetrics};
use swarmnet_diagnostics::flow_series::{self, DESTINATIONS_MAX, SERIES_MAX};
use swarmnet_manager::metrics::ManagerMetrics;
use swarmnet_manager::metrics::starts::{BOUNDS, Starts};
use swarmnet_model::Timestamp;
use swarmnet_model::diagnostics::floating::FloatingAddress;
use swarmnet_model::diagnostics::health::Severity;

use crate::daemon::port_metrics;
use crate::daemon::scraped_health::CheckedHealth;

/// Returns the metrics as text.
///
/// # Errors
/// A name that Prometheus does not allow: a programming error.
pub(crate) fn render(
    node: Option<&AgentMetrics>,
    load: &Load,
    manager: Option<&ManagerMetrics>,
    health: Option<&CheckedHealth>,
) -> prometheus::Result<String> {
    let metrics = Metrics(Registry::new());
    metrics.gauge(
        "swarm_node_manager",
        "Whether this node is a manager",
        manager.is_some().into(),
    )?;
    if let Some(node) = node {
        metrics.of_node(node)?;
        metrics.of_floating(&node.floating)?;
        metrics.of_queues(&node.queues)?;
        metrics.of_peers(&node.peers)?;
        metrics.of_load(load)?;
        metrics.of_flows(load)?;
    }
    if let Some(manager) = manager {
        metrics.of_manager(manager)?;
        metrics.of_services(manager)?;
    }
    if let Some(health) = health {
        metrics.of_health(health)?;
    }
    let mut families = metrics.0.gather();
    families.extend(port_metrics::families(load)?);
    families.extend(manager.map(|manager| starts(&manager.starts)));
    let mut text = Vec::new();
    TextEncoder::new().encode(&families, &mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Returns the histogram of task starts. Its data comes from the manager, because the registry
/// lives for a single answer.
fn starts(starts: &Starts) -> MetricFamily {
    let buckets = BOUNDS.iter().zip(starts.buckets).map(|(bound, count)| {
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(*bound);
        bucket.set_cumulative_count(count);
        bucket
    });
    let mut histogram = Histogram::default();
    histogram.set_bucket(buckets.collect());
    histogram.set_sample_count(starts.count);
    histogram.set_sample_sum(starts.seconds);
    let mut metric = Metric::default();
    metric.set_histogram(histogram);
    let mut family = MetricFamily::default();
    family.set_name("swarmnet_task_start_seconds".to_owned());
    family.set_help("Time from task creation to running, since this manager started".to_owned());
    family.set_field_type(MetricType::HISTOGRAM);
    family.set_metric(vec![metric]);
    family
}

struct Metrics(Registry);

impl Metrics {
    fn of_node(&self, node: &AgentMetrics) -> prometheus::Result<()> {
        let drops = "Dropped packets";
        let names = "DNS queries from containers";
        self.counters("swarmnet_dropped_packets_total", drops, "reason", &node.drops)?;
        self.counters("swarmnet_names_total", names, "outcome", &node.names)?;
        let engine = "Whether the Docker Engine responds";
        self.gauge("swarmnet_engine_up", engine, node.engine_answers.into())?;
        let session = "Whether this node has a session with a manager";
        self.gauge("swarmnet_session_up", session, node.has_session.into())?;
        let received = "Latest cluster change received by this node";
        self.gauge("swarmnet_told_generation", received, node.received)?;
        let applied = "Latest cluster change applied to the kernel";
        self.gauge("swarmnet_applied_generation", applied, node.applied)
    }

    fn of_floating(&self, addresses: &[FloatingAddress]) -> prometheus::Result<()> {
        let family = |name: &str, help: &str| IntGaugeVec::new(Opts::new(name, help), &["address"]);
        let holder =
            family("swarmnet_floating_holder", "Whether this node holds the floating address")?;
        let moved = family(
            "swarmnet_floating_last_move_timestamp_seconds",
            "Time of the last takeover of the floating address",
        )?;
        for address in addresses {
            let labels = [address.address.to_string()];
            holder.with_label_values(&labels).set(address.is_held_here.into());
            if let Some(at) = address.moved_at {
                moved.with_label_values(&labels).set(at.0 / 1_000_000_000);
            }
        }
        self.0.register(Box::new(holder))?;
        self.0.register(Box::new(moved))
    }

    fn of_peers(&self, peers: &[PeerMetrics]) -> prometheus::Result<()> {
        let by_peer = |count: fn(&PeerMetrics) -> u64| -> Vec<_> {
            peers.iter().map(|peer| (peer.hostname.as_str(), count(peer))).collect()
        };
        let help =
            "Probes that another node has answered; new connections and datagrams cause them";
        let answered = by_peer(|peer| peer.answered);
        self.counters("swarmnet_peer_probes_answered_total", help, "peer", &answered)?;
        let help = "Probes lost on the way to another node or back, excluding outages";
        self.counters("swarmnet_peer_probes_lost_total", help, "peer", &by_peer(|peer| peer.lost))?;
        let help = "Sum of the round-trip times of the answered probes";
        let options = Opts::new("swarmnet_peer_round_trip_seconds_total", help);
        let seconds = prometheus::CounterVec::new(options, &["peer"])?;
        for peer in peers {
            seconds.with_label_values(&[&peer.hostname]).inc_by(peer.round_trips.as_secs_f64());
        }
        self.0.register(Box::new(seconds))
    }

    fn of_queues(&self, queues: &[QueueMetrics]) -> prometheus::Result<()> {
        const LABELS: &[&str] = &["service", "task", "direction"];
        let options =
            |name: &str, help: &str| Opts::new(format!("swarmnet_bandwidth_{name}"), help);
        let gauge = |name, help| GaugeVec::new(options(name, help), LABELS);
        let counter = |name, help| IntCounterVec::new(options(name, help), LABELS);
        let limit = gauge("limit_bytes_per_second", "Bandwidth limit of a task")?;
        let queued = gauge("queued_bytes", "Bytes that are waiting at the limit")?;
        let bytes = counter("bytes_total", "Bytes that have passed the limit")?;
        let delays = counter("delays_total", "Times that a packet had to wait at the limit")?;
        let drops = counter("dropped_packets_total", "Packets dropped at the limit")?;
        for queue in queues {
            let labels = [queue.service.as_str(), queue.task.as_str(), queue.direction.as_str()];
            limit.with_label_values(&labels).set(queue.limit.bytes_per_second() as f64);
            queued.with_label_values(&labels).set(queue.queued_bytes as f64);
            bytes.with_label_values(&labels).inc_by(queue.bytes);
            delays.with_label_values(&labels).inc_by(queue.delays);
            drops.with_label_values(&labels).inc_by(queue.dropped_packets);
        }
        self.0.register(Box::new(limit))?;
        self.0.register(Box::new(queued))?;
        self.0.register(Box::new(bytes))?;
        self.0.register(Box::new(delays))?;
        self.0.register(Box::new(drops))
    }

    fn of_load(&self, load: &Load) -> prometheus::Result<()> {
        let by_service = |count: fn(&Asked) -> u64| -> Vec<_> {
            load.services.iter().map(|(name, asked)| (name.as_str(), count(asked))).collect()
        };
        let (connections, bytes, refused) = (
            by_service(|asked| asked.connections),
            by_service(|asked| asked.bytes),
            by_service(|asked| asked.refused),
        );
        let help = "Connections to a service opened on this node";
        self.counters("swarmnet_service_connections_total", help, "service", &connections)?;
        let help = "Bytes sent by this node to a service for published port clients";
        self.counters("swarmnet_service_bytes_total", help, "service", &bytes)?;
        let help = "Packets refused because no task was available";
        self.counters("swarmnet_service_refused_total", help, "service", &refused)?;
        let help = "Utilization of a network table, from 0 to 1";
        let fill = GaugeVec::new(Opts::new("swarmnet_table_fill_ratio", help), &["table"])?;
        for (table, ratio) in &load.fill {
            fill.with_label_values(&[table]).set(*ratio);
        }
        self.0.register(Box::new(fill))
    }

    fn of_flows(&self, load: &Load) -> prometheus::Result<()> {
        let help = "Overlay and egress connections of this node's containers";
        self.counters("swarmnet_policy_connections_total", help, "verdict", &load.verdicts)?;
        let help = "Connections not counted because the flow table was full";
        self.counter("swarmnet_flow_lost_connections_total", help, load.flows.lost)?;
        let family = |name: &str, what: &str| {
            let help = format!(
                "{what} of this node's top {SERIES_MAX} flows of each kind: allowed egress ({DESTINATIONS_MAX} \
                 destinations per caller), published ports (caller clients/all), and all others"
            );
            IntCounterVec::new(Opts::new(name, help), &["caller", "callee", "port", "verdict"])
        };
        let (connections, bytes) = (
            family("swarmnet_flow_connections_total", "Connections")?,
            family("swarmnet_flow_bytes_total", "Estimated bytes")?,
        );
        for flow in flow_series::select(&load.flows) {
            let labels =
                [&flow.id.caller, &flow.id.callee, &flow.id.port_text(), flow.id.verdict.as_str()];
            connections.with_label_values(&labels).inc_by(flow.connections);
            bytes.with_label_values(&labels).inc_by(flow.bytes);
        }
        self.0.register(Box::new(connections))?;
        self.0.register(Box::new(bytes))
    }

    fn of_manager(&self, manager: &ManagerMetrics) -> prometheus::Result<()> {
        self.gauge(
            "swarm_manager_leader",
            "Whether this manager is the leader",
            manager.leads.into(),
        )?;
        let leader = "Whether this manager knows a leader";
        self.gauge("swarmnet_has_leader", leader, manager.has_leader.into())?;
        let applied = "Last Raft log entry applied by this manager";
        self.gauge("swarmnet_raft_applied_index", applied, manager.applied)?;
        let elections = "Leader elections, including failed ones";
        self.counter("swarmnet_raft_elections_total", elections, manager.elections)?;
        let lost = "Node sessions lost to missed heartbeats, since this manager started";
        self.counter("swarmnet_lost_sessions_total", lost, manager.lost_sessions)?;
        self.gauges("swarm_manager_nodes", "Nodes by state", &manager.nodes)?;
        self.gauges("swarm_manager_tasks_total", "Tasks by state", &manager.tasks)?;
        self.gauge("swarm_manager_services_total", "Services", manager.services)?;
        self.gauge("swarm_manager_networks_total", "Networks", manager.networks)?;
        self.gauge("swarm_manager_secrets_total", "Secrets", manager.secrets)?;
        self.gauge("swarm_manager_configs_total", "Configs", manager.configs)
    }

    fn of_services(&self, manager: &ManagerMetrics) -> prometheus::Result<()> {
        let tasks = self.family(
            "swarmnet_service_tasks",
            "Desired and running tasks of a service, excluding jobs",
            &["service", "state"],
        )?;
        let mut restarts = Vec::new();
        for service in &manager.by_service {
            let name = service.name.as_str();
            tasks.with_label_values(&[name, "desired"]).set(service.tasks.desired as f64);
            tasks.with_label_values(&[name, "running"]).set(service.tasks.running as f64);
            restarts.push((name, service.restarts));
        }
        let help = "Failed or exited tasks of a service, excluding updates and drains";
        self.counters("swarmnet_service_restarts_total", help, "service", &restarts)?;
        let succeeded = self.family(
            "swarmnet_job_last_success_timestamp_seconds",
            "End of the last successful run of a job; 0 before the first",
            &["service"],
        )?;
        let failed = self.family(
            "swarmnet_job_failed",
            "Whether the last run of a job failed",
            &["service"],
        )?;
        for job in &manager.jobs {
            succeeded
                .with_label_values(&[&job.name])
                .set(unix_seconds(job.last_success.unwrap_or_default()) as f64);
            failed.with_label_values(&[&job.name]).set(job.has_failed().into());
        }
        Ok(())
    }

    fn of_health(&self, checked: &CheckedHealth) -> prometheus::Result<()> {
        let by_host = self.family(
            "swarmnet_alerts",
            "Findings of `swarmnet status`, on the leader; the severity is fault or risk",
            &["host", "severity"],
        )?;
        let by_service = self.family(
            "swarmnet_service_alerts",
            "Findings that concern a service",
            &["service", "severity"],
        )?;
        let by_code = self.family(
            "swarmnet_findings",
            "The same by code; the severity is fault, risk or acknowledged, and the service may be empty",
            &["code", "service", "severity"],
        )?;
        for finding in &checked.health.acknowledged {
            let service = finding.service.as_deref().unwrap_or_default();
            by_code.with_label_values(&[finding.code.as_str(), service, "acknowledged"]).inc();
        }
        let nodes = checked.health.nodes.iter().map(|node| node.hostname.as_str());
        let hosts: BTreeSet<_> = nodes.chain(["swarm"]).collect();
        for (severity, word) in [(Severity::Fault, "fault"), (Severity::Warning, "risk")] {
            for &host in &hosts {
                by_host.with_label_values(&[host, word]).set(0.0);
            }
            for finding in
                checked.health.findings.iter().filter(|finding| finding.severity == severity)
            {
                for host in finding.host.split(", ") {
                    let label = if hosts.contains(host) { host } else { "swarm" };
                    by_host.with_label_values(&[label, word]).inc();
                }
                let service = finding.service.as_deref().unwrap_or_default();
                by_code.with_label_values(&[finding.code.as_str(), service, word]).inc();
                if let Some(service) = &finding.service {
                    by_service.with_label_values(&[service.as_str(), word]).inc();
                }
            }
        }
        self.gauge(
            "swarmnet_alerts_timestamp_seconds",
            "Time of these findings",
            unix_seconds(checked.time),
        )
    }

    fn family(&self, name: &str, help: &str, labels: &[&str]) -> prometheus::Result<GaugeVec> {
        let family = GaugeVec::new(Opts::new(name, help), labels)?;
        self.0.register(Box::new(family.clone()))?;
        Ok(family)
    }

    fn counter(&self, name: &str, help: &str, value: u64) -> prometheus::Result<()> {
        let counter = IntCounter::new(name, help)?;
        counter.inc_by(value);
        self.0.register(Box::new(counter))
    }

    fn gauge(&self, name: &str, help: &str, value: u64) -> prometheus::Result<()> {
        let gauge = IntGauge::new(name, help)?;
        gauge.set(value.try_into().unwrap_or(i64::MAX));
        self.0.register(Box::new(gauge))
    }

    fn gauges<'a>(
        &self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (&'a &'static str, &'a u64)>,
    ) -> prometheus::Result<()> {
        let gauges = IntGaugeVec::new(Opts::new(name, help), &["state"])?;
        for (state, value) in values {
            gauges.with_label_values(&[state]).set((*value).try_into().unwrap_or(i64::MAX));
        }
        self.0.register(Box::new(gauges))
    }

    fn counters(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &[(&str, u64)],
    ) -> prometheus::Result<()> {
        let counters = IntCounterVec::new(Opts::new(name, help), &[label])?;
        for (value, count) in values {
            counters.with_label_values(&[value]).inc_by(*count);
        }
        self.0.register(Box::new(counters))
    }
}

fn unix_seconds(time: Timestamp) -> u64 {
    time.since(Timestamp::UNSET).as_secs()
}

#[cfg(test)]
mod tests {
    use swarmnet_model::FindingCode;
    use swarmnet_model::diagnostics::flows::{Flow, FlowId, NodeFlows, Verdict};
    use swarmnet_model::diagnostics::health::Finding;
    use swarmnet_model::diagnostics::task_ports::{Failure, PortFigures};
    use swarmnet_model::labels::bandwidth::{Direction, Rate};

    use super::*;

    #[test]
    fn node_and_manager_are_told_in_prometheus_format() {
        let node = AgentMetrics {
            drops: vec![("NO_ROUTE", 3)],
            engine_answers: true,
            ..AgentMetrics::default()
        };
        let mut manager =
            ManagerMetrics { tasks: [("running", 2)].into(), ..ManagerMetrics::default() };
        [0.7, 3.0].into_iter().for_each(|seconds| manager.starts.observe(seconds));
        let asked = Asked { connections: 5, bytes: 0, refused: 0 };
        let load = Load {
            services: [("web".to_owned(), asked)].into(),
            fill: vec![("addresses", 0.5)],
            ..Load::default()
        };
        let text = render(Some(&node), &load, Some(&manager), None).unwrap();
        for line in [
            "swarmnet_dropped_packets_total{reason=\"NO_ROUTE\"} 3",
            "swarmnet_engine_up 1",
            "swarmnet_service_connections_total{service=\"web\"} 5",
            "swarmnet_table_fill_ratio{table=\"addresses\"} 0.5",
            "swarm_manager_tasks_total{state=\"running\"} 2",
            "swarmnet_task_start_seconds_bucket{le=\"1\"} 1",
            "swarmnet_task_start_seconds_count 2",
            "swarm_node_manager 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
    }

    fn timed_port() -> PortFigures {
        let mut figures = PortFigures::default();
        figures.response_times.buckets[1] = 1;
        figures
    }

    /// Returns a sample for each metric of an agent.
    fn node_samples() -> AgentMetrics {
        let floating = vec![FloatingAddress {
            address: [0; 4].into(),
            holder: None,
            is_held_here: false,
            moved_at: Some(Default::default()),
            cause: String::new(),
            standbys: Vec::new(),
        }];
        let queue = QueueMetrics {
            service: String::new(),
            task: String::new(),
            direction: Direction::Send,
            limit: Rate { bits_per_second: 0 },
            bytes: 0,
            queued_bytes: 0,
            dropped_packets: 0,
            delays: 0,
        };
        AgentMetrics {
            floating,
            queues: vec![queue],
            peers: vec![PeerMetrics::default()],
            drops: vec![("", 0)],
            names: vec![("", 0)],
            ..AgentMetrics::default()
        }
    }

    #[test]
    fn the_reference_has_every_metric() {
        let node = node_samples();
        let manager = ManagerMetrics {
            nodes: [("", 0)].into(),
            tasks: [("", 0)].into(),
            by_service: vec![Default::default()],
            jobs: vec![Default::default()],
            ..ManagerMetrics::default()
        };
        let id = FlowId {
            name: None,
            caller: String::new(),
            callee: String::new(),
            port: 0,
            protocol: String::new(),
            verdict: Verdict::Denied,
        };
        let flows = NodeFlows {
            flows: vec![Flow { id, connections: 0, refused: 0, bytes: 0, seconds_ago: 0 }],
            ..NodeFlows::default()
        };
        let load = Load {
            services: [(String::new(), Asked::default())].into(),
            fill: vec![("", 0.0)],
            verdicts: vec![("", 0)],
            ports: [(Default::default(), timed_port())].into(),
            ejections: [(Default::default(), Failure::Resets)].into(),
            flows,
        };
        let mut checked = CheckedHealth::default();
        checked.health.findings.push(Finding::fault(FindingCode::Other, "", "", "", "").about(""));
        let of_worker = render(Some(&node), &load, None, None).unwrap();
        let mut page = "# Metrics\n\n<!-- Generated by `make reference` from swarmnet/src/daemon/metrics.rs. -->\n\n\
        [How Prometheus collects them](status.md#metrics).\n\n| metric | type | on | meaning |\n|---|---|---|---|\n".to_owned();
        for family in render(Some(&node), &load, Some(&manager), Some(&checked))
            .unwrap()
            .split("# HELP ")
            .skip(1)
        {
            let lines: Vec<&str> = family.lines().collect();
            let (name, help) = lines[0].split_once(' ').unwrap();
            let kind = lines[1].rsplit(' ').next().unwrap();
            let with_values = lines[2].split(' ').next().unwrap();
            let series = with_values.split('"').step_by(2).collect::<String>().replace('=', "");
            let labelled = if kind == "histogram" { name } else { &series };
            let on = if of_worker.contains(lines[0]) { "all nodes" } else { "managers" };
            page += &format!("| `{labelled}` | {kind} | {on} | {help} |\n");
        }
        for name in include_str!("metrics.rs")
            .split('"')
            .filter(|it| it.starts_with("swarm") && it.contains('_'))
        {
            assert!(
                page.contains(name) || name.contains([' ', '{']),
                "{name} needs a sample in this test"
            );
        }
        expect_test::expect_file!["../../../docs/reference/metrics.md"].assert_eq(&page);
    }
}
