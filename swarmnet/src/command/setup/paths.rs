//! Routes and ports between the hosts, tried with their shells before swarmnet is installed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use anyhow::ensure;

use super::observe::values;
use super::ssh::{Host, SHORT};

const SEE: &str = "open it in the firewalls of both hosts and of the provider, or choose another network with --advertise-addr";
/// Prints the datagrams that have arrived at closed ports.
const ARRIVED: &str = "echo $(($(awk '/^Udp: [0-9]/ { print $3 }' /proc/net/snmp) + 0$(awk '/^Udp6NoPorts/ { print \"+\" $2 }' /proc/net/snmp6 2>/dev/null)))";
/// Datagrams of a trial: more than a host gets by chance.
const DATAGRAMS: u64 = 20;

/// Returns the source addresses of a host's routes, by destination.
pub(super) async fn sources(
    host: &Host,
    destinations: &[IpAddr],
) -> anyhow::Result<BTreeMap<IpAddr, IpAddr>> {
    let script = format!(
        "for it in {}; do ip -oneline route get $it 2>/dev/null || true; done",
        words(destinations)
    );
    let route = |line: &str| {
        let source = line.split(" src ").nth(1)?.split(' ').next()?.parse().ok()?;
        Some((line.split(' ').next()?.parse().ok()?, source))
    };
    Ok(host.run(&script, &[], SHORT).await?.lines().filter_map(route).collect())
}

/// Returns the destinations that accept or refuse a TCP connection; a firewall does neither.
pub(super) async fn answering(
    host: &Host,
    destinations: &[IpAddr],
    port: u16,
) -> anyhow::Result<BTreeSet<IpAddr>> {
    let connect =
        format!("LC_ALL=C timeout 4 bash -c \": <>/dev/tcp/$it/{port} && echo accepted\" 2>&1");
    let script = format!(
        "for it in {}; do {{ {connect} | grep -Eq 'accepted|refused' && echo answers=$it || true; }} & done; wait",
        words(destinations)
    );
    Ok(values(&host.run(&script, &[], SHORT).await?, "answers")
        .filter_map(|it| it.parse().ok())
        .collect())
}

/// True if a host has the shell that can open sockets.
pub(super) async fn can_try(host: &Host) -> anyhow::Result<bool> {
    Ok(!host.run("command -v bash || true", &[], SHORT).await?.is_empty())
}

pub(super) async fn try_tcp(from: &Host, to: SocketAddr) -> anyhow::Result<()> {
    let (address, port) = (to.ip(), to.port());
    let answers = !answering(from, &[address], port).await?.is_empty();
    ensure!(answers, "{port}/tcp is blocked from {} to {address}: {SEE}", from.name);
    Ok(())
}

/// Sends datagrams, which the receiving kernel counts. Returns false if the port is open there, and so counts none.
pub(super) async fn try_udp(from: &Host, receiver: &Host, to: SocketAddr) -> anyhow::Result<bool> {
    let (address, port) = (to.ip(), to.port());
    let count = format!(
        "grep -qs '^ *[0-9]*: [0-9A-F]*:{port:04X} ' /proc/net/udp /proc/net/udp6 || {ARRIVED}"
    );
    let arrived =
        async || anyhow::Ok(receiver.run(&count, &[], SHORT).await?.trim().parse::<u64>().ok());
    let Some(before) = arrived().await? else { return Ok(false) };
    let send = format!(
        "bash -c 'for _ in {{1..{DATAGRAMS}}}; do echo >/dev/udp/{address}/{port}; done; sleep 0.5' 2>/dev/null"
    );
    from.run(&send, &[], SHORT).await?;
    let is_open = arrived().await?.is_none_or(|after| after >= before + DATAGRAMS / 2);
    ensure!(is_open, "{port}/udp is blocked from {} to {address}: {SEE}", from.name);
    Ok(true)
}

fn words(addresses: &[IpAddr]) -> String {
    Vec::from_iter(addresses.iter().map(IpAddr::to_string)).join(" ")
}
