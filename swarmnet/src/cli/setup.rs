//! Command line arguments of `swarmnet setup`.

use std::path::PathBuf;

use clap::Args;

#[derive(Args, Debug)]
pub(crate) struct SetupArgs {
    /// SSH destinations; non-root users need passwordless sudo
    #[arg(value_name = "HOST", required = true, value_parser = destination)]
    pub(crate) hosts: Vec<String>,
    /// Directory or base URL of the release files
    #[arg(long, value_name = "SOURCE", default_value = ".")]
    pub(crate) from: String,
    /// Public SSH key that must have signed SHA256SUMS; required for an `http://` URL
    #[arg(long, value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Minimum number of managers, chosen from the first hosts; never demotes one
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) managers: u8,
    /// Interface or subnet for traffic between new nodes [default: the route to the leader; for a new swarm, a private network shared by all hosts, or else the SSH addresses]
    #[arg(long, value_name = "INTERFACE|SUBNET")]
    pub(crate) advertise_addr: Option<String>,
    /// SSH configuration file, as in `ssh -F`
    #[arg(long, value_name = "FILE")]
    pub(crate) ssh_config: Option<PathBuf>,
    /// Time to wait for a node to become healthy
    #[arg(long, value_name = "SECONDS", default_value_t = 90, value_parser = crate::cli::options::seconds)]
    pub(crate) wait: u64,
    /// Upgrade even if `swarmnet status` reports faults; a new fault still stops the upgrade
    #[arg(long)]
    pub(crate) ignore_faults: bool,
    /// Upgrade even if a node's input rules would close a published port: auto applies them there, forward skips them
    #[arg(long, value_name = "MODE", value_parser = ["auto", "forward"])]
    pub(crate) firewall: Option<String>,
    /// Check all hosts and print the plan without applying it
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Refuses what ssh would take for an option, or pass to the shell of a `ProxyCommand`.
fn destination(text: &str) -> Result<String, &'static str> {
    let is_allowed = |char: char| char.is_alphanumeric() || "@.-_:/[]%+".contains(char);
    if text.is_empty() || text.starts_with('-') || !text.chars().all(is_allowed) {
        return Err("expected HOST, USER@HOST or ssh://USER@HOST:PORT, with spaces between hosts");
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_destination_is_no_option_and_no_command() {
        for good in ["a", "root@10.0.0.1", "ssh://me@[fd00::1]:2222"] {
            assert_eq!(super::destination(good).unwrap(), good);
        }
        for bad in ["", "-oProxyCommand", "a,b", "a b", "$(id)"] {
            assert!(super::destination(bad).is_err(), "{bad}");
        }
    }
}
