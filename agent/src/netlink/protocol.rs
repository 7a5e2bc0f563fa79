//! Pure: names of IP protocols.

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
