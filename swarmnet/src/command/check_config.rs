//! `swarmnet check-config`.

use anyhow::ensure;

use crate::check_config::{self, CheckMark, Finding};
use crate::cli::output::stdout;
use crate::cli::{CheckConfigArgs, DaemonArgs};
use crate::config::Config;

pub(super) fn run(args: CheckConfigArgs) -> anyhow::Result<()> {
    let config = Config::load(&DaemonArgs { config: args.config, ..DaemonArgs::default() })?;
    let runtime = super::api::runtime()?;
    let findings = runtime.block_on(check_config::run(&config, args.before_install));
    let mut out = stdout();
    for Finding { mark, what, remedy } in &findings {
        writeln!(out, "{mark} {what}")?;
        if !remedy.is_empty() {
            writeln!(out, "    {remedy}")?;
        }
    }
    let bad = findings.iter().filter(|finding| finding.mark == CheckMark::Bad).count();
    ensure!(bad == 0, "{bad} of these must be fixed");
    Ok(())
}
