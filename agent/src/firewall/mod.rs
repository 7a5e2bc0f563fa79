//! Firewall rules of other programs on this host, as typed data.
//!
//! The data plane asks only whether such rules exist ([`foreign`]); the kernel evaluates them.
//! Diagnosis predicts their verdict for a packet ([`paths`]), and may answer "unknown".
//!
//! ```text
//!   iptables-save ─┐              ┌─► foreign ─► fast path, or netfilter
//!   nft --json ────┼─► Ruleset ───┤
//!   routes ────────┘              └─► evaluate ─► paths ─► status, check-config, trace, move
//! ```

pub mod evaluate;
pub mod foreign;
pub mod from_iptables;
pub mod from_nft;
pub mod paths;
pub mod read;
pub mod ruleset;
#[cfg(test)]
mod tests;
