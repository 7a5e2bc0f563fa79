//! Pure: the output of the diagnostic commands, a file for each. All commands of the binary use [`table`] and
//! [`untrusted`].

pub mod connectivity;
pub mod debug;
mod floating;
pub mod flows;
pub mod history;
pub mod jobs;
mod routing;
pub mod stats;
pub mod status;
pub mod table;
pub(crate) mod tasks;
pub mod untrusted;
