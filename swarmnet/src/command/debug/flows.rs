//! `swarmnet debug flows`.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use swarmnet_agent::debug::answer::answer;
use swarmnet_diagnostics::text::debug::flows::{Flows, since};
use swarmnet_model::diagnostics::query::{Question, Traffic};

use crate::cli::output::stdout;
use crate::cli::{FlowsArgs, Output};

const EVERY: Duration = Duration::from_secs(2);

pub(super) fn run(args: &FlowsArgs) -> anyhow::Result<()> {
    let mut before = BTreeMap::new();
    loop {
        let now = answer(&args.view.bpffs, &args.view.state_dir, &Question::Traffic)?;
        let now: Vec<Traffic> = serde_json::from_value(now)?;
        let shown = since(&before, &now);
        match args.view.output.format {
            Output::Json => writeln!(stdout(), "{}", serde_json::to_string(&shown)?)?,
            Output::Table => writeln!(stdout(), "{}", Flows(shown))?,
        }
        if !args.follow {
            return Ok(());
        }
        before = now.into_iter().map(|flow| (flow.counted_by.clone(), flow)).collect();
        sleep(EVERY);
    }
}
