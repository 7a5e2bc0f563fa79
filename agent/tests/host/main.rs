//! The agent on a real kernel and a real Docker Engine: each test has a throw-away host of its own.

#![expect(clippy::unwrap_used, reason = "a test ends with a panic")]

mod dataplane;
mod dns;
mod firewall_backend;
mod netlink;
mod nft_versions;
mod tasks;
mod test_host;
mod with_wireguard;
