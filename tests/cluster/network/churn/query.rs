//! Pure: a DNS question for an address, and what its answer says.

use std::net::IpAddr;

const TYPE_A: u16 = 1;
const TYPE_AAAA: u16 = 28;
const CLASS_IN: u16 = 1;

/// Returns a query for the IPv4 addresses of a name.
pub(super) fn question(name: &str) -> Vec<u8> {
    question_for(name, TYPE_A)
}

/// Returns a query for records of a type.
pub(crate) fn question_for(name: &str, kind: u16) -> Vec<u8> {
    // Id, recursion desired, one question.
    let mut bytes = vec![0x5e, 0xed, 0x01, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        bytes.push(u8::try_from(label.len()).expect("labels of names are short"));
        bytes.extend(label.as_bytes());
    }
    bytes.push(0);
    bytes.extend(kind.to_be_bytes());
    bytes.extend(CLASS_IN.to_be_bytes());
    bytes
}

/// Returns the response code and the addresses of an answer; `None` if it cannot be read.
pub(crate) fn addresses(answer: &[u8]) -> Option<(String, Vec<IpAddr>)> {
    let code = answer.get(3)? & 0x0f;
    let mut found = Vec::new();
    for (kind, data) in answers(answer)? {
        match kind {
            TYPE_A => found.push(<[u8; 4]>::try_from(data).ok()?.into()),
            TYPE_AAAA => found.push(<[u8; 16]>::try_from(data).ok()?.into()),
            _ => {}
        }
    }
    let code = match code {
        0 => "ok".to_owned(),
        3 => "nxdomain".to_owned(),
        other => other.to_string(),
    };
    Some((code, found))
}

/// Returns type and data of the records in the answer section; `None` if they cannot be read.
pub(crate) fn answers(reply: &[u8]) -> Option<Vec<(u16, &[u8])>> {
    let [questions, answers] = [4, 6].map(|at| number(reply, at));
    let mut at = 12;
    for _ in 0..questions? {
        at = after_name(reply, at)? + 4;
    }
    let mut records = Vec::new();
    for _ in 0..answers? {
        at = after_name(reply, at)?;
        let length = usize::from(number(reply, at + 8)?);
        records.push((number(reply, at)?, reply.get(at + 10..at + 10 + length)?));
        at += 10 + length;
    }
    Some(records)
}

/// Returns the name that a query asks for.
pub(crate) fn name(query: &[u8]) -> Option<String> {
    let (mut at, mut labels) = (12, Vec::new());
    while *query.get(at)? > 0 {
        let end = at + 1 + usize::from(*query.get(at)?);
        labels.push(String::from_utf8_lossy(query.get(at + 1..end)?).into_owned());
        at = end;
    }
    Some(labels.join("."))
}

fn number(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes([*bytes.get(at)?, *bytes.get(at + 1)?]))
}

fn after_name(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        match usize::from(*bytes.get(at)?) {
            0 => return Some(at + 1),
            length if length >= 0xc0 => return Some(at + 2),
            length => at += length + 1,
        }
    }
}
