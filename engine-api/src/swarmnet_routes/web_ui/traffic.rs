//! Traffic since the last sample, from the counters of all nodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::iter;
use swarmnet_model::diagnostics::flows::{Flow, FlowId, Verdict};
use swarmnet_model::diagnostics::open_connections::OpenConnections;
use swarmnet_model::diagnostics::query::{Question, Traffic};
use swarmnet_model::policy::protection::{Protection, ServicePolicy, by_network};
use swarmnet_model::{NodeId, NodeState, Service, Tables};
use tokio::time::{Instant, timeout};

use super::cache::LastTraffic;
use super::traffic_rates::{Rates, Sample, rates};
use crate::app::App;
use crate::ask::ask;
use crate::swarmnet_routes::policy::{collect, open_connections};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// Limit of questions to nodes: each question is a connection, and the leader has more work to do.
const NODES_ASKED_PER_SECOND: u32 = 20;
const NODES_ASKED_AT_ONCE: usize = 8;
/// Age and number of the denied calls that the web UI shows.
const DENIED_SECONDS: u32 = 600;
const DENIED_MAX: usize = 20;
const PAIRS_MAX: usize = 20;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the traffic between the last two samples; takes a new sample if the last sample is too
/// old.
pub(super) async fn latest(app: &App, tables: &Tables) -> Arc<Rates> {
    let mut last = app.web_ui_cache.traffic.lock().await;
    let pause = pause(tables);
    // A request that comes a moment early still gets a new sample.
    let is_fresh = last.taken_at.is_some_and(|at| at.elapsed() < pause * 9 / 10);
    if is_fresh {
        return Arc::clone(&last.rates);
    }
    let sample = sample(app, tables).await;
    let rates = match last.taken_at {
        // After a long time without requests, the difference says little about the present traffic.
        Some(taken_at) if taken_at.elapsed() < pause * 4 => {
            rates(&last.sample, &sample, taken_at.elapsed(), tables)
        }
        Some(_) | None => Rates::default(),
    };
    *last = LastTraffic { taken_at: Some(Instant::now()), sample, rates: Arc::new(rates) };
    Arc::clone(&last.rates)
}

fn pause(tables: &Tables) -> Duration {
    let nodes = u32::try_from(tables.nodes.len()).unwrap_or(u32::MAX);
    SAMPLE_INTERVAL.max(Duration::from_secs(1) * nodes / NODES_ASKED_PER_SECOND)
}

/// Returns the newest denied and audited calls. Flows are larger than the traffic, so they are read less often.
pub(super) async fn denied(app: &App, tables: &Tables) -> Vec<Flow> {
    if !tables.cluster.as_ref().is_some_and(|cluster| cluster.uses_policy) {
        return Vec::new();
    }
    let (taken_at, calls) = &mut *app.web_ui_cache.denied.lock().await;
    if taken_at.is_none_or(|at| at.elapsed() > pause(tables) * 2) {
        let mut flows = collect(app, tables).await;
        flows
            .flows
            .retain(|it| it.id.verdict != Verdict::Allowed && it.seconds_ago < DENIED_SECONDS);
        (*taken_at, *calls) = (Some(Instant::now()), flows.by_name());
        let services: BTreeMap<_, _> =
            tables.kept_services().map(|service| (service.spec.name.as_str(), service)).collect();
        calls.retain(|call| !is_unrestricted(&call.id, &services, tables));
        calls.sort_by_key(|it| it.seconds_ago);
        calls.truncate(DENIED_MAX);
        calls.sort_by(|a, b| a.id.cmp(&b.id));
    }
    calls.clone()
}

/// True for a call from a service to a service or an outside address, to which no policy applies any more.
fn is_unrestricted(call: &FlowId, services: &BTreeMap<&str, &Service>, tables: &Tables) -> bool {
    let Some(caller) = services.get(call.caller.as_str()) else { return false };
    let is_callee_open = match services.get(call.callee.as_str()) {
        Some(callee) => {
            by_network(&callee.spec, tables).all(|(_, protection)| protection == Protection::Open)
        }
        None => !call.callee.starts_with("container/") && !call.callee.starts_with('#'),
    };
    is_callee_open && ServicePolicy::of(&caller.spec, tables).egress == Protection::Open
}

/// Returns the pairs of services with the largest part of retransmissions, and then the slowest.
pub(super) async fn open(app: &App, tables: &Tables) -> Vec<OpenConnections> {
    let (taken_at, pairs) = &mut *app.web_ui_cache.open.lock().await;
    if taken_at.is_none_or(|at| at.elapsed() > pause(tables) * 2) {
        (*pairs, *taken_at) = (open_connections(app, tables).await, Some(Instant::now()));
        pairs.sort_by_key(|it| {
            Reverse((it.retransmissions.saturating_mul(1_000) / it.segments.max(1), it.rtt_us))
        });
        pairs.truncate(PAIRS_MAX);
    }
    pairs.clone()
}

/// Reads the counters of all ready nodes; a node that does not answer is left out.
async fn sample(app: &App, tables: &Tables) -> Sample {
    let ready = tables.nodes.values().filter(|node| node.status.state == NodeState::Ready);
    let nodes: Vec<NodeId> = ready.map(|node| node.id.clone()).collect();
    let answers = iter(nodes).map(|node| async move {
        let counted =
            timeout(ANSWER_TIMEOUT, ask::<Vec<Traffic>>(app, &node, &Question::Traffic)).await;
        let by_ends = |flow: Traffic| (flow.counted_by.clone(), flow);
        Some((node, counted.ok()?.ok()?.into_iter().map(by_ends).collect()))
    });
    answers
        .buffer_unordered(NODES_ASKED_AT_ONCE)
        .filter_map(|answer| async { answer })
        .collect()
        .await
}
