//! Pure: chooses the IPv6 subnet of a new network: the user's, or a free /64 of the cluster's /48.

use std::collections::BTreeSet;
use std::net::Ipv6Addr;

use ipnetwork::Ipv6Network;
use swarmnet_model::network::dual_stack::{DualStack, Ipv6Spec};
use swarmnet_model::{CallError, Code, Subnet, Tables};

use super::subnet::OVERLAP;

/// Bits by which an IPv6 address is longer than an IPv4 address.
const EXTRA_BITS: u8 = 96;

/// Returns the IPv6 subnet for a new network with the IPv4 subnet `ipv4`.
///
/// # Errors
/// The user's subnet is reserved, too small or taken, or the gateway is not the twin of the IPv4 gateway.
pub(super) fn choose(
    tables: &Tables,
    spec: &Ipv6Spec,
    ipv4: &Subnet,
) -> Result<Ipv6Network, CallError> {
    let ipv6 = match spec.subnet {
        Some(wanted) => checked(tables, wanted, ipv4)?,
        None => free(tables)?,
    };
    let twin = DualStack { ipv4: ipv4.subnet, ipv6 }.ipv6_of(ipv4.gateway);
    match spec.gateway.filter(|gateway| *gateway != twin) {
        Some(gateway) => Err(CallError::invalid(format!(
            "ipam configuration: invalid gateway {gateway}: with the IPv4 gateway {} it must be {twin}",
            ipv4.gateway
        ))),
        None => Ok(ipv6),
    }
}

fn checked(tables: &Tables, wanted: Ipv6Network, ipv4: &Subnet) -> Result<Ipv6Network, CallError> {
    let invalid = |why: &str| {
        CallError::invalid(format!("ipam configuration: invalid subnet {wanted}: {why}"))
    };
    let subnet = Ipv6Network::new(wanted.network(), wanted.prefix()).unwrap_or(wanted);
    let [global, local] = [(0x2000, 3), (0xfc00, 7)].map(|(first, bits)| {
        subnet.prefix() >= bits && (subnet.ip().segments()[0] ^ first) >> (16 - bits) == 0
    });
    if !global && !local {
        return Err(invalid("it must be a part of 2000::/3 or fc00::/7"));
    }
    let longest = EXTRA_BITS + ipv4.subnet.prefix();
    if subnet.prefix() > longest {
        let ipv4 = ipv4.subnet;
        return Err(invalid(&format!("with {ipv4} the prefix has at most {longest} bits")));
    }
    let overlaps = |other: &Ipv6Network| other.contains(subnet.ip()) || subnet.contains(other.ip());
    let taken = tables
        .kept_networks()
        .find_map(|network| Some((network.subnet.ipv6.filter(overlaps)?, &network.spec.name)));
    match taken {
        Some((other, name)) => Err(CallError::invalid(format!(
            "{OVERLAP}: subnet {subnet} overlaps with subnet {other} of network {name}"
        ))),
        None => Ok(subnet),
    }
}

/// Returns the first free /64 of a unique local /48 (RFC 4193), whose random bits are the cluster's id.
fn free(tables: &Tables) -> Result<Ipv6Network, CallError> {
    let cluster = tables.cluster.as_ref().ok_or_else(CallError::no_leader)?;
    let digits = cluster.id.as_str().chars().filter_map(|digit| digit.to_digit(36));
    let random = digits.fold(0_u128, |bits, digit| (bits * 36 + u128::from(digit)) % (1 << 40));
    let site = 0xfd << 120 | random << 80;
    let present = tables.networks.values().filter_map(|network| network.subnet.ipv6);
    let (large, small): (Vec<_>, Vec<_>) = present.partition(|subnet| subnet.prefix() < 64);
    let used: BTreeSet<_> = small.iter().map(|subnet| subnet.ip().to_bits() >> 64).collect();
    let is_free = |first: &Ipv6Addr| {
        !used.contains(&(first.to_bits() >> 64)) && !large.iter().any(|it| it.contains(*first))
    };
    let mut all = (0..=u16::MAX).map(|number| Ipv6Addr::from_bits(site | u128::from(number) << 64));
    all.find(is_free).and_then(|first| Ipv6Network::new(first, 64).ok()).ok_or_else(|| {
        let site = Ipv6Addr::from_bits(site);
        let message = format!("no /64 is left in {site}/48: specify an IPv6 subnet");
        CallError::manager(Code::FailedPrecondition, message)
    })
}
