//! Kernel settings below `/proc/sys/net`, in the namespace of the calling thread.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::ops::RangeInclusive;

/// Length in bytes of the longest list of reserved ports: every second port, with its comma.
const RESERVED_MAX: usize = 256 * 1024;

/// Lets the host forward packets of tasks.
///
/// # Errors
/// `/proc/sys` cannot be written.
pub fn ensure_forwarding() -> io::Result<bool> {
    ensure("net/ipv4/ip_forward", "1")
}

/// Returns the used part of netfilter's table; `None` without the module, or without a limit.
pub fn conntrack_fill() -> Option<f64> {
    let number =
        |name| read(&format!("net/netfilter/nf_conntrack_{name}")).ok()?.parse::<f64>().ok();
    Some(number("count")? / number("max").filter(|max| *max > 0.0)?)
}

/// True if the host forwards packets.
///
/// # Errors
/// `/proc/sys` cannot be read.
pub fn is_forwarding() -> io::Result<bool> {
    Ok(read("net/ipv4/ip_forward")? == "1")
}

/// Lets the host forward IPv6 packets of tasks. A host that forwards ignores router advertisements and
/// would lose its default route, so devices that accept them are first told to go on.
///
/// # Errors
/// `/proc/sys` cannot be written.
pub fn ensure_forwarding6() -> io::Result<()> {
    if is_forwarding6()? {
        return Ok(());
    }
    for device in std::fs::read_dir("/proc/sys/net/ipv6/conf")? {
        let settings = format!("net/ipv6/conf/{}", device?.file_name().display());
        // A device may vanish at any time.
        let is =
            |key: &str, value: &str| read(&format!("{settings}/{key}")).is_ok_and(|it| it == value);
        if is("accept_ra", "1") && is("forwarding", "0") {
            write(&format!("{settings}/accept_ra"), "2")?;
        }
    }
    write("net/ipv6/conf/all/forwarding", "1")
}

/// True if `accept_ra` of an interface is 1 again after [`ensure_forwarding6`], as after each `ifup`. A
/// host that was a router before has not got the default of 2.
pub fn has_lost_router_advertisements(interface: &str) -> bool {
    let is = |of: &str, value: &str| {
        read(&format!("net/ipv6/conf/{of}/accept_ra")).is_ok_and(|it| it == value)
    };
    is("default", "2") && is(interface, "1")
}

/// Lets an interface accept router advertisements although the host forwards.
///
/// # Errors
/// `/proc/sys` cannot be written.
pub fn accept_router_advertisements(interface: &str) -> io::Result<()> {
    write(&format!("net/ipv6/conf/{interface}/accept_ra"), "2")
}

/// Lets conntrack accept TCP segments outside the window that it knows. A connection comes back with such
/// segments after its address has been on another node.
///
/// # Errors
/// `/proc/sys` cannot be written.
pub fn accept_unknown_tcp_windows() -> io::Result<()> {
    ensure("net/netfilter/nf_conntrack_tcp_be_liberal", "1").map(drop)
}

/// True if the host forwards IPv6 packets.
///
/// # Errors
/// `/proc/sys` cannot be read, or the kernel has no IPv6.
pub fn is_forwarding6() -> io::Result<bool> {
    Ok(read("net/ipv6/conf/all/forwarding")? != "0")
}

/// Disables IPv6 on one of our devices, where its packets would only be dropped.
///
/// # Errors
/// `/proc/sys` cannot be written; a kernel without IPv6 is not an error.
pub fn disable_ipv6(device: &str) -> io::Result<bool> {
    match ensure(&format!("net/ipv6/conf/{device}/disable_ipv6"), "1") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        other => other,
    }
}

/// Enables IPv6 on a device, without a link-local address.
///
/// # Errors
/// `/proc/sys` cannot be written, or the device cannot have IPv6.
pub fn enable_bare_ipv6(device: &str) -> io::Result<()> {
    for (key, value) in [("addr_gen_mode", "1"), ("accept_ra", "0"), ("disable_ipv6", "0")] {
        ensure(&format!("net/ipv6/conf/{device}/{key}"), value)?;
    }
    Ok(())
}

/// Returns the ports that the kernel does not use for outgoing connections.
///
/// # Errors
/// `/proc/sys` cannot be read.
pub fn reserved_ports() -> io::Result<BTreeSet<u16>> {
    Ok(parse_ports(&read_at_once("net/ipv4/ip_local_reserved_ports", RESERVED_MAX)?))
}

/// Replaces the ports that the kernel does not use for outgoing connections.
///
/// # Errors
/// `/proc/sys` cannot be written.
pub fn set_reserved_ports(ports: &BTreeSet<u16>) -> io::Result<()> {
    write("net/ipv4/ip_local_reserved_ports", &render_ports(ports))
}

/// Returns the ports that the kernel gives to sockets that ask for none.
///
/// # Errors
/// `/proc/sys` cannot be read.
pub fn ephemeral_ports() -> io::Result<RangeInclusive<u16>> {
    let text = read("net/ipv4/ip_local_port_range")?;
    let mut ends = text.split_whitespace().filter_map(|end| end.parse().ok());
    let ends = ends.next().zip(ends.next());
    ends.map(|(first, last)| first..=last).ok_or_else(|| io::Error::other(text))
}

fn ensure(key: &str, value: &str) -> io::Result<bool> {
    if read(key)? == value {
        return Ok(false);
    }
    write(key, value)?;
    Ok(true)
}

/// Reads a setting. `/proc/sys/net` shows the namespace of the reading thread, not of the process.
fn read(key: &str) -> io::Result<String> {
    Ok(std::fs::read_to_string(format!("/proc/sys/{key}"))?.trim().to_owned())
}

/// Reads a setting with one call: the kernel prints a list only into the buffer of the first read,
/// and a second read finds the end. `read_to_string` starts with a small buffer.
fn read_at_once(key: &str, bytes: usize) -> io::Result<String> {
    let mut buffer = vec![0; bytes];
    let length = std::fs::File::open(format!("/proc/sys/{key}"))?.read(&mut buffer)?;
    buffer.truncate(length);
    String::from_utf8(buffer).map_err(io::Error::other)
}

fn write(key: &str, value: &str) -> io::Result<()> {
    std::fs::write(format!("/proc/sys/{key}"), format!("{value}\n"))
}

fn parse_ports(text: &str) -> BTreeSet<u16> {
    let mut ports = BTreeSet::new();
    for part in text.split(',').filter(|part| !part.trim().is_empty()) {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        if let (Ok(first), Ok(last)) = (first.trim().parse(), last.trim().parse::<u16>()) {
            ports.extend(first..=last);
        }
    }
    ports
}

fn render_ports(ports: &BTreeSet<u16>) -> String {
    super::protocol::port_texts(ports).join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_lists_survive_reading_and_writing() {
        let ports = parse_ports("80,30000-30002,32767\n");
        assert_eq!(render_ports(&ports), "80,30000-30002,32767");
        assert_eq!(parse_ports(&render_ports(&ports)), ports);
        assert!(parse_ports("").is_empty());
    }
}
