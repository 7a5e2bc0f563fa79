//! Pure: a DNS message and the task that sent it → the reply, or a request to forward the query.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::message::write_code;
use super::message::{
    A, AAAA, ANY, HEADER, IN, META, PTR, Query, QueryError, Rcode, Reply, SRV, Transport,
};
use super::name::labels;
use super::zone::{DnsClient, ResolvedName, Upstreams, Zone};

/// Outcome of answering a message.
#[derive(Debug)]
pub enum Verdict {
    /// The reply is in the output buffer.
    Reply(Rcode),
    /// The name is not in the zone: an upstream may know the answer.
    Forward(Box<Query>),
    /// The message is not a query and gets no reply.
    Drop,
}

/// Answers a message into `out`. `turn` rotates the addresses, so that clients spread over all of a
/// name.
pub fn answer(
    message: &[u8],
    transport: Transport,
    (zone, dns_client): (&Zone, &DnsClient),
    turn: u32,
    out: &mut Vec<u8>,
) -> Verdict {
    let query = match Query::read(message, transport) {
        Ok(query) => query,
        Err(QueryError::Silent) => return Verdict::Drop,
        Err(QueryError::Code(code)) => {
            let Some(header) = message.first_chunk::<HEADER>() else { return Verdict::Drop };
            write_code(header, code, out);
            return Verdict::Reply(code);
        }
    };
    if let Some(code) = refusal(&query) {
        return empty(&query, code, out);
    }
    if let Some(found) = dns_client.find(query.name()) {
        return known(&query, found, turn, out);
    }
    if let Some(verdict) = reverse(&query, zone, dns_client, out) {
        return verdict;
    }
    match &dns_client.upstreams {
        Upstreams::Nobody => empty(&query, Rcode::NoSuchName, out),
        Upstreams::Host | Upstreams::Own { .. } | Upstreams::Engines { .. } => {
            Verdict::Forward(Box::new(query))
        }
    }
}

/// Writes a reply without records.
pub fn empty(query: &Query, code: Rcode, out: &mut Vec<u8>) -> Verdict {
    Reply::begin(query, code, out).finish();
    Verdict::Reply(code)
}

fn refusal(query: &Query) -> Option<Rcode> {
    if query.edns.is_some_and(|edns| edns.version > 0) {
        return Some(Rcode::BadVersion);
    }
    // Types 41 (OPT) and 0 cannot be asked for.
    let meta = META.contains(&query.kind) || matches!(query.kind, 0 | 41);
    (query.class != IN || meta).then_some(Rcode::Refused)
}

/// Answers a query for a name of the zone. A missing record type is "no data", never "no such
/// name".
fn known(query: &Query, found: ResolvedName<'_>, turn: u32, out: &mut Vec<u8>) -> Verdict {
    let mut reply = Reply::begin(query, Rcode::Good, out);
    let in_turn = || rotated(found.addresses, turn);
    match query.kind {
        A | ANY => {
            let _ = in_turn().all(|addr| reply.answer(A, &[&addr.octets()]));
        }
        AAAA => {
            let mut twins = in_turn().filter_map(|addr| Some(found.dual_stack?.ipv6_of(addr)));
            let _ = twins.all(|addr| reply.answer(AAAA, &[&addr.octets()]));
        }
        SRV => {
            for port in found.ports {
                let data =
                    [&[0, 0, 0, 0], &port.number.to_be_bytes()[..], port.target.as_bytes(), &[0]];
                reply.answer(SRV, &data);
            }
            if let Some(port) = found.ports.first() {
                let owner = [port.target.as_bytes(), &[0]].concat();
                let _ = in_turn().all(|addr| reply.additional_address(&owner, addr));
            }
        }
        _ => {}
    }
    reply.finish();
    Verdict::Reply(Rcode::Good)
}

/// Answers reverse queries. Addresses of this node's overlays are never forwarded, even if hidden
/// from the DNS client.
fn reverse(
    query: &Query,
    zone: &Zone,
    dns_client: &DnsClient,
    out: &mut Vec<u8>,
) -> Option<Verdict> {
    let name = query.name();
    let addr = asked_ipv4(name).map(IpAddr::V4).or_else(|| asked_ipv6(name).map(IpAddr::V6))?;
    let Some(name) = dns_client.name_of(addr) else {
        return zone.owns(addr).then(|| empty(query, Rcode::NoSuchName, out));
    };
    let mut reply = Reply::begin(query, Rcode::Good, out);
    if matches!(query.kind, PTR | ANY) {
        reply.answer(PTR, &[name.as_bytes(), &[0]]);
    }
    reply.finish();
    Some(Verdict::Reply(Rcode::Good))
}

/// Returns the address in a reverse name such as `4.3.2.1.in-addr.arpa`.
fn asked_ipv4(name: &[u8]) -> Option<Ipv4Addr> {
    let digits = name.strip_suffix(b"\x07in-addr\x04arpa")?;
    let mut octets = [0; 4];
    let mut parts = labels(digits);
    for octet in octets.iter_mut().rev() {
        *octet = std::str::from_utf8(parts.next()?).ok()?.parse().ok()?;
    }
    parts.next().is_none().then(|| octets.into())
}

/// Returns the address in a reverse name of 32 digits below `ip6.arpa`.
fn asked_ipv6(name: &[u8]) -> Option<Ipv6Addr> {
    let mut digits = labels(name.strip_suffix(b"\x03ip6\x04arpa")?);
    let mut bits = 0;
    for shift in (0..Ipv6Addr::BITS).step_by(4) {
        let [digit] = digits.next()? else { return None };
        bits |= u128::from(char::from(*digit).to_digit(16)?) << shift;
    }
    digits.next().is_none().then(|| Ipv6Addr::from_bits(bits))
}

fn rotated(addresses: &[Ipv4Addr], turn: u32) -> impl Iterator<Item = Ipv4Addr> {
    let first = (turn as usize).checked_rem(addresses.len()).unwrap_or_default();
    addresses[first..].iter().chain(&addresses[..first]).copied()
}

#[cfg(test)]
#[path = "answer_tests.rs"]
mod tests;
