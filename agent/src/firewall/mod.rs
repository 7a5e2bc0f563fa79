//! Firewall of this host: all code that runs nft or iptables.
//!
//! Owns: reading the host's rules ([`read`]), writing swarmnet's own ([`mod@write`]), and the child processes for both
//! ([`program`]). Does not own: when the rules are read and written (`dataplane/ingress/firewall.rs`).
//!
//! `read` uses the names of `write` to recognize swarmnet's rules. `write` does not use `read`.

pub mod program;
pub mod read;
pub mod write;
