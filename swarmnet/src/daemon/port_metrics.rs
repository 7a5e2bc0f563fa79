//! Metrics of the TCP ports of single tasks: their connections and response times, and their ejections.

use prometheus::proto::{Bucket, Histogram, LabelPair, Metric, MetricFamily, MetricType};
use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};
use swarmnet_agent::debug::load::{Load, TaskPort};
use swarmnet_model::diagnostics::task_ports::{BUCKETS, ResponseTimes};

const LABELS: [&str; 3] = ["service", "task", "port"];

/// Returns the families that have samples.
pub(super) fn families(load: &Load) -> prometheus::Result<Vec<MetricFamily>> {
    let registry = Registry::new();
    let counter = |name: &str, help: &str| -> prometheus::Result<IntCounterVec> {
        let family = IntCounterVec::new(Opts::new(name, help), &LABELS)?;
        registry.register(Box::new(family.clone()))?;
        Ok(family)
    };
    let connections =
        counter("swarmnet_task_connections_total", "TCP connections to a task of this node")?;
    let refused = counter("swarmnet_task_refused_total", "Connections that the task has refused")?;
    let reset = counter(
        "swarmnet_task_resets_total",
        "Connections that the task has reset before sending any data",
    )?;
    let mut histograms = Vec::new();
    for (port, figures) in &load.ports {
        let labels = label_values(port);
        connections.with_label_values(&labels).inc_by(figures.connections);
        refused.with_label_values(&labels).inc_by(figures.refused);
        reset.with_label_values(&labels).inc_by(figures.reset);
        if figures.response_times.samples() > 0 {
            histograms.push(histogram(labels, &figures.response_times));
        }
    }
    let help =
        "1 while this node has ejected a task, because it refuses, resets or ignores connections";
    let ejected = IntGaugeVec::new(
        Opts::new("swarmnet_task_ejected", help),
        &["service", "task", "port", "reason"],
    )?;
    for (port, reason) in &load.ejections {
        let [service, task, port] = label_values(port);
        ejected.with_label_values(&[service, task, port, reason.as_str().to_owned()]).set(1);
    }
    registry.register(Box::new(ejected))?;
    let mut families = registry.gather();
    if !histograms.is_empty() {
        let help = "Sampled time from a request's last byte to the answer's first, by service, task and port";
        let mut family = MetricFamily::default();
        family.set_name("swarmnet_task_response_seconds".to_owned());
        family.set_help(help.to_owned());
        family.set_field_type(MetricType::HISTOGRAM);
        family.set_metric(histograms);
        families.push(family);
    }
    Ok(families)
}

fn label_values(port: &TaskPort) -> [String; 3] {
    [port.service.clone(), port.task.clone(), port.port.to_string()]
}

fn histogram(labels: [String; 3], times: &ResponseTimes) -> Metric {
    let mut buckets = Vec::new();
    let mut count = 0;
    // The encoder adds the last bucket, which has no bound.
    for (index, samples) in times.buckets.iter().enumerate().take(BUCKETS - 1) {
        count += u64::from(*samples);
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(ResponseTimes::bound(index).as_secs_f64());
        bucket.set_cumulative_count(count);
        buckets.push(bucket);
    }
    let mut histogram = Histogram::default();
    histogram.set_bucket(buckets);
    histogram.set_sample_count(times.samples());
    histogram.set_sample_sum(times.sum_us as f64 / 1e6);
    let pair = |(name, value): (&str, String)| {
        let mut pair = LabelPair::default();
        pair.set_name(name.to_owned());
        pair.set_value(value);
        pair
    };
    let mut metric = Metric::default();
    metric.set_label(LABELS.into_iter().zip(labels).map(pair).collect());
    metric.set_histogram(histogram);
    metric
}
