//! Writes and removes firewall rules.
//!
//! Owns: swarmnet's nft tables and its chain in iptables, and the removal of the engine's DNS rules from sandboxes.
//! Does not own: the ports and addresses in the rules (`dataplane/ingress`).
//!
//! ```text
//!   TableSpec ─► nft_rules, nft_ports, nft_sources ─► nft_table: script ─► nft: compares, and writes what differs
//! ```

pub mod engine_resolver;
pub mod forwarding;
pub mod iptables;
pub mod nft;
pub mod nft_input;
pub mod nft_ports;
pub mod nft_rules;
pub mod nft_sources;
pub mod nft_table;
