//! `swarmnet debug drops`.

use swarmnet_agent::debug::drops;
use swarmnet_diagnostics::text::debug::drops::DropsText;

use super::print::print;
use crate::cli::ViewArgs;

pub(super) fn run(args: &ViewArgs) -> anyhow::Result<()> {
    let view = drops::view(&args.bpffs, &args.state_dir)?;
    print(&view, &DropsText(&view), args)
}
