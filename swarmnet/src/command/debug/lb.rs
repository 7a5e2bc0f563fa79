//! `swarmnet debug lb`.

use swarmnet_agent::debug::lb;
use swarmnet_diagnostics::text::debug::lb::LbText;

use super::print::print;
use crate::cli::ViewArgs;

pub(super) fn run(args: &ViewArgs) -> anyhow::Result<()> {
    let view = lb::view(&args.bpffs, &args.state_dir)?;
    print(&view, &LbText(&view), args)
}
