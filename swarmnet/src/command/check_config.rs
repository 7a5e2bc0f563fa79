//! `swarmnet check-config`.

use anyhow::{bail, ensure};

use crate::check_config::{self, CheckMark, CheckResult};
use crate::cli::output::stdout;
use crate::cli::{CheckConfigArgs, DaemonArgs};
use crate::config::Config;

pub(super) fn run(args: CheckConfigArgs) -> anyhow::Result<()> {
    let config = Config::load(&DaemonArgs { config: args.config, ..DaemonArgs::default() })?;
    if let Some(refusal) = &config.short_prefix {
        bail!("{refusal}");
    }
    let runtime = super::api::runtime()?;
    let mut results = runtime.block_on(check_config::run(&config, args.before_install));
    if args.before_install && !args.firewall_chosen {
        results.extend(runtime.block_on(check_config::upgrade::closing_ports(&config)));
    }
    let mut out = stdout();
    for CheckResult { mark, what, remedy } in &results {
        writeln!(out, "{mark} {what}")?;
        if !remedy.is_empty() {
            writeln!(out, "    {remedy}")?;
        }
    }
    let bad = results.iter().filter(|result| result.mark == CheckMark::Bad).count();
    ensure!(bad == 0, "{bad} of these must be fixed");
    Ok(())
}
