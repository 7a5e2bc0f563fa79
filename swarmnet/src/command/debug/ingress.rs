//! `swarmnet debug ingress`.

use swarmnet_agent::debug::ingress;
use swarmnet_diagnostics::text::debug::ingress::IngressText;

use super::print::print;
use crate::cli::ViewArgs;

pub(super) fn run(args: &ViewArgs) -> anyhow::Result<()> {
    let view = ingress::view(&args.bpffs, &args.state_dir)?;
    print(&view, &IngressText(&view), args)
}
