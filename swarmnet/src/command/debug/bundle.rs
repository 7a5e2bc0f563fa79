//! `swarmnet debug bundle`.

use std::io::{Write, stdout};

use anyhow::Context as _;
use serde_json::Value;

use crate::cli::BundleArgs;
use crate::command::api::ask;

pub(super) fn run(args: &BundleArgs) -> anyhow::Result<()> {
    let bundle: Value = ask(&args.daemon.socket, "POST /swarm/bundle", &[])?;
    let file = args.file.display();
    let text = serde_json::to_string_pretty(&bundle)? + "\n";
    super::private_file::create(&args.file)
        .and_then(|mut output| output.write_all(text.as_bytes()))
        .with_context(|| format!("writing {file}"))?;
    let nodes = bundle["nodes"].as_object().map_or(0, serde_json::Map::len);
    writeln!(
        stdout(),
        "{file}: {nodes} nodes, {} kB. Review it before you share it.",
        text.len() / 1000
    )?;
    Ok(())
}
