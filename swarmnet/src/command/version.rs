//! `swarmnet version`.

use std::io::{Write, stdout};

use swarmnet_engine_api::api_versions;

use crate::version::VERSION;

pub(super) fn run() -> anyhow::Result<()> {
    let [lowest, highest] = api_versions();
    writeln!(stdout(), "swarmnet {VERSION}\nspeaks Docker's API {lowest} to {highest}")?;
    Ok(())
}
