//! Answers of a node to questions about its data plane, which can come from any node of the swarm.

use std::path::Path;

use serde::Serialize;
use serde_json::Value;
use swarmnet_model::diagnostics::query::Question;

use super::evidence::Evidence;
use super::{
    DebugError, clients6, connect, drops, flows, ingress, lb, names, open_connections, overlay,
    port_owners, traffic, walk,
};

/// Answers a question; blocks for up to two seconds.
///
/// # Errors
/// `DebugError`.
pub fn answer(bpffs: &Path, state_dir: &Path, question: &Question) -> Result<Value, DebugError> {
    let evidence = Evidence::read(bpffs, state_dir)?;
    match question {
        Question::PortOwners(ports) => json(&port_owners::of(&evidence, ports)?),
        Question::Name { task, name } => json(&names::of(&evidence, task, name)?),
        Question::Flows => json(&flows::with_open_connections(&evidence)?),
        Question::OpenConnections => json(&open_connections::of(&evidence)?),
        Question::Traffic => json(&traffic::of(&evidence)?),
        Question::Ipv6Clients(address) => json(&clients6::of(&evidence, *address)?),
        Question::Walk(start) => json(&walk::walk(&evidence, bpffs, start)?),
        Question::Connect { task, to, port } => {
            json(&connect::connect(&evidence, task, *to, *port)?)
        }
        Question::Everything => json(&serde_json::json!({
            "lb": lb::of(&evidence)?,
            "overlay": overlay::of(&evidence)?,
            "ingress": ingress::of(&evidence)?,
            "drops": drops::of(&evidence)?,
            "flows": traffic::of(&evidence)?,
        })),
        // The API or `NodeControl::query` answers these questions, with the running manager or agent.
        Question::Client(_)
        | Question::TaskHistory { .. }
        | Question::Raft
        | Question::Activity
        | Question::Usage { .. }
        | Question::NodeUsage
        | Question::Observations(_)
        | Question::Listeners(_)
        | Question::Floating
        | Question::MigrationVerdict
        | Question::Replicas
        | Question::AnonymousVolumes
        | Question::Connectivity
        | Question::Differences => Err(DebugError::NoManager),
        Question::Drops => {
            // Drops of normal noise explain no problem.
            let counts = drops::of(&evidence)?.drops.into_iter().filter(|drop| !drop.quiet);
            json(&counts.map(|drop| (drop.cause, drop.packets)).collect::<Vec<_>>())
        }
    }
}

fn json(answer: &impl Serialize) -> Result<Value, DebugError> {
    serde_json::to_value(answer).map_err(DebugError::Json)
}
