//! `swarmnet debug overlay`.

use swarmnet_agent::debug::overlay;
use swarmnet_diagnostics::text::debug::overlay::OverlayText;

use super::print::print;
use crate::cli::ViewArgs;

pub(super) fn run(args: &ViewArgs) -> anyhow::Result<()> {
    let view = overlay::view(&args.bpffs, &args.state_dir)?;
    print(&view, &OverlayText(&view), args)
}
