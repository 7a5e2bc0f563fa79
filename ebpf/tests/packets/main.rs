//! Packet in → verdict, packet out, map changes, drop counter: every walk, through
//! `BPF_PROG_TEST_RUN`. Needs root; each test has its own maps on its own bpffs.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking, in its helpers too")]
#![expect(clippy::cast_possible_truncation, reason = "lengths of test packets")]

mod bans;
mod budget;
mod checksums;
#[path = "../common/mod.rs"]
mod common;
mod decap;
mod direct;
mod encryption;
mod floating;
mod flow_counters;
mod fragments;
mod frame;
mod guards;
mod internet;
mod ipv6;
#[path = "../common/left_out.rs"]
mod left_out;
mod lifetime;
mod local_bridge;
mod malformed;
mod mesh;
mod model;
mod mtu;
mod netfilter;
mod outcomes;
mod outer;
mod overlay;
mod policy;
mod policy_cache;
mod policy_model;
mod probe;
mod rendezvous;
mod resolver;
mod reuse;
mod router;
mod shares;
mod silence;
mod step;
mod verifier;
mod vip;
mod world;
