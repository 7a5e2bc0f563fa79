//! `check-config`: checks whether this machine is ready for swarmnet.
//!
//! ```text
//!   observe ─► MachineFacts ─► judge (pure) ─► results, each with its remedy
//! ```

mod firewall;
mod judge;
mod kernel_options;
mod network_managers;
mod observe;
pub(crate) mod preflight;
mod processes;
pub(crate) mod upgrade;

use crate::config::Config;

pub(crate) use judge::{CheckMark, CheckResult};

/// Checks the machine without changing anything.
pub(crate) async fn run(config: &Config, before_install: bool) -> Vec<CheckResult> {
    let facts = observe::observe(config).await;
    if before_install { judge::before_install(&facts) } else { judge::judge(&facts) }
}
