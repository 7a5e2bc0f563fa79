//! Pure: the output of `swarmnet debug`, a file for each command.

pub mod client;
pub mod dns;
pub mod drops;
pub mod flows;
pub mod ingress;
pub mod lb;
pub mod overlay;
pub mod packet_line;
pub mod raft;
pub mod task;
pub mod trace;
pub mod verify;
