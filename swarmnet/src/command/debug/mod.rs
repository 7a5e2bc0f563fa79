//! `swarmnet debug …`: read-only views of data plane and swarm; the data plane's views work without
//! the daemon.

mod bundle;
mod capture;
mod client;
mod dns;
mod drops;
mod flows;
mod ingress;
mod lb;
mod overlay;
mod print;
mod private_file;
mod raft;
mod task;
mod trace;
mod verify;

use crate::cli::DebugView;

pub(super) fn run(view: &DebugView) -> anyhow::Result<()> {
    match view {
        DebugView::Lb(args) => lb::run(args),
        DebugView::Overlay(args) => overlay::run(args),
        DebugView::Ingress(args) => ingress::run(args),
        DebugView::Drops(args) => drops::run(args),
        DebugView::Verify(args) => verify::run(args),
        DebugView::Trace(args) => trace::run(args),
        DebugView::Dns(args) => dns::run(args),
        DebugView::Client(args) => client::run(args),
        DebugView::Flows(args) => flows::run(args),
        DebugView::Task(args) => task::run(args),
        DebugView::Raft(args) => raft::run(args),
        DebugView::Bundle(args) => bundle::run(args),
        DebugView::Capture(args) => capture::run(args),
    }
}
