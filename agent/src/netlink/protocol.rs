//! Pure: names of IP protocols, and ranges of ports.

use std::collections::BTreeSet;

use swarmnet_model::Protocol;

const ICMP: u8 = 1;

/// Returns the name of an IP protocol, such as `tcp`; `other` for a protocol that services never
/// use.
pub fn protocol_name(number: u8) -> &'static str {
    match Protocol::from_number(number) {
        Some(protocol) => protocol.as_str(),
        None if number == ICMP => "icmp",
        None => "other",
    }
}

/// Returns the first and the last port of each run of neighbouring ports.
pub(crate) fn port_ranges(ports: &BTreeSet<u16>) -> Vec<(u16, u16)> {
    let ports = Vec::from_iter(ports.iter().copied());
    ports.chunk_by(|a, b| b - a == 1).map(|run| (run[0], run[run.len() - 1])).collect()
}

/// Returns ports as nft and the kernel's settings write them, such as `80` and `8000-8010`.
pub(crate) fn port_texts(ports: &BTreeSet<u16>) -> Vec<String> {
    let text =
        |(first, last)| if first == last { format!("{first}") } else { format!("{first}-{last}") };
    port_ranges(ports).into_iter().map(text).collect()
}
