//! What users are promised, tried on a real cluster: the stock docker CLI, real Docker Engines, the
//! real data path. Needs root; makes its own lab and removes it.
//!
//! Each area is a directory whose `mod.rs` lists its cases; `runner/case.rs` explains the columns.
//! `runner/` runs them. With `KEEP=1` the labs stay up;
//! with `LAB_SUFFIX=x` their names end in `-x`, so that two runs do not disturb each other.
#![expect(clippy::disallowed_methods, reason = "a test that runs commands")]

mod differential;
mod engine;
mod firewall;
mod mesh;
mod migration;
mod network;
mod operations;
mod outages;
mod platforms;
mod raft;
mod runner;
mod services;
mod support;
mod volumes;

use std::process::ExitCode;

use swarmnet_tests::harness::lab;

use network::{churn, datagrams, statements};
use operations::screenshot;
use runner::case::{Area, area};
use support::{faults_client, frames, names_client};

/// Areas of `make test-full AREA=…`. Areas with long cases come first, so that all labs end together.
const AREAS: &[Area] = &[
    area("differential", differential::CASES),
    area("migration", migration::CASES),
    area("volumes", volumes::CASES),
    area("operations", operations::CASES),
    area("raft", raft::CASES),
    area("firewall", firewall::CASES).harsh(),
    area("outages", outages::CASES).harsh(),
    area("platforms", platforms::CASES),
    area("engine", engine::CASES),
    area("mesh", mesh::CASES).harsh(),
    area("network", network::CASES).harsh(),
    area("services", services::CASES),
];

fn main() -> ExitCode {
    // This program starts itself inside hosts and tasks of the lab, to look and to send from there.
    let own: Vec<String> = std::env::args().skip(1).collect();
    match own.split_first() {
        Some((first, rest)) if first == datagrams::SEND => datagrams::send_for_ever(rest),
        Some((first, rest)) if first == datagrams::ASK_ALL => datagrams::ask_all(rest),
        Some((first, rest)) if first == frames::VERB => frames::send_all(rest),
        Some((first, rest)) if first == names_client::ASK => names_client::ask_once(rest),
        Some((first, rest)) if first == statements::listener::VERB => {
            statements::listener::listen(rest)
        }
        Some((first, _)) if first == names_client::SERVE => names_client::serve(),
        Some((first, rest)) if first == names_client::FLOOD => names_client::flood(rest),
        Some((first, rest)) if first == faults_client::VERB => faults_client::run(rest),
        Some((first, _)) if first == differential::VERB => differential::with_ipvs(),
        Some((first, _)) if first == screenshot::VERB => screenshot::run(),
        Some((first, rest)) if first == "probe" => churn::probe(rest),
        _ => runner::main(),
    }
}
