//! Pure: reads DNS queries and writes replies.
//!
//! hickory parses the queries. Replies are written by hand: for ten addresses, hickory needs 3 to 4 µs longer, where a
//! whole query takes about 6 µs. It also compresses only 120 names, so far fewer addresses would fit into a TCP reply.

use std::net::Ipv4Addr;

use hickory_proto::op::{Header, HeaderCounts, Message, MessageType, Metadata, OpCode};
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};

/// Bytes of a message header.
pub const HEADER: usize = 12;
/// Bytes of a UDP reply to a client without EDNS (RFC 1035).
const UDP_PLAIN: usize = 512;
/// Bytes of the longest UDP reply: fits every link without fragments. Later fragments carry no
/// port, so they could not be translated back to the task.
pub const UDP_MAX: u16 = 1_232;
/// Largest reply over TCP.
pub const TCP_MAX: usize = 65_535;
/// Bytes of an OPT record without options.
pub const OPT: usize = 11;
/// Most records in a query. Clients send at most an SOA, an OPT and a signature. Thousands of compressed names would
/// take long to parse.
const QUERY_RECORDS_MAX: u32 = 8;
/// Seconds a client may cache an answer. A backend that stops is withdrawn within half a second, so
/// this is the longest that a client uses an old address; with a shorter time, clients would ask
/// before each call.
const TTL: u32 = 2;
/// A pointer to the name of the question.
pub const ASKED: &[u8] = &[0xc0, 0x0c];

/// Flags in the third byte of the header.
pub const RESPONSE: u8 = 0x80;
pub const TRUNCATED: u8 = 0x02;
pub const RECURSION_DESIRED: u8 = 0x01;
/// Flags in the fourth byte of the header.
pub const AUTHENTIC_DATA: u8 = 0x20;
pub const CHECKING_DISABLED: u8 = 0x10;

pub const IN: u16 = 1;
pub const A: u16 = 1;
pub const NS: u16 = 2;
pub const SOA: u16 = 6;
pub const PTR: u16 = 12;
pub const AAAA: u16 = 28;
pub const SRV: u16 = 33;
pub const OPT_TYPE: u16 = 41;
/// Zone transfers and other types without data; `ANY` (255) is not included.
pub const META: std::ops::RangeInclusive<u16> = 249..=254;
pub const ANY: u16 = 255;

/// Response code of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rcode {
    Good = 0,
    Malformed = 1,
    Failed = 2,
    NoSuchName = 3,
    NotImplemented = 4,
    Refused = 5,
    BadVersion = 16,
}

/// Transport of a query; decides how long the reply may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transport {
    Udp,
    Tcp,
}

/// EDNS options of the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edns {
    pub udp_size: u16,
    pub version: u8,
    pub dnssec_ok: bool,
}

/// Well-formed query with a single question.
#[derive(Clone, Debug)]
pub struct Query {
    metadata: Metadata,
    /// Name as sent; the reply repeats it because clients compare the case.
    asked: Vec<u8>,
    /// Name in lower case.
    lower: Vec<u8>,
    pub kind: u16,
    pub class: u16,
    pub edns: Option<Edns>,
    pub transport: Transport,
}

/// Reason why a message is not answered as a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryError {
    /// No reply at all: the message has no complete header, or is itself a reply (two resolvers
    /// would reply to each other for ever).
    Silent,
    /// A reply with this code and no records.
    Code(Rcode),
}

impl Query {
    /// Reads a message.
    ///
    /// # Errors
    /// The message is not a query with exactly one question.
    pub fn read(message: &[u8], transport: Transport) -> Result<Self, QueryError> {
        let Header { metadata, counts } =
            Header::from_bytes(message).map_err(|_| QueryError::Silent)?;
        if metadata.message_type == MessageType::Response {
            return Err(QueryError::Silent);
        }
        if metadata.op_code != OpCode::Query {
            return Err(QueryError::Code(Rcode::NotImplemented));
        }
        Self::parse(message, counts, transport).ok_or(QueryError::Code(Rcode::Malformed))
    }

    fn parse(message: &[u8], counts: HeaderCounts, transport: Transport) -> Option<Self> {
        let records = [counts.answers, counts.authorities, counts.additionals].map(u32::from);
        if counts.queries != 1 || records.iter().sum::<u32>() > QUERY_RECORDS_MAX {
            return None;
        }
        let mut decoder = BinDecoder::new(message);
        let parsed = Message::read(&mut decoder).ok().filter(|_| decoder.is_empty())?;
        let question = parsed.queries.first()?;
        let mut asked = Vec::with_capacity(question.name.len());
        for label in question.name.iter() {
            asked.push(u8::try_from(label.len()).ok()?);
            asked.extend_from_slice(label);
        }
        let edns = parsed.edns.as_ref().map(|edns| Edns {
            udp_size: edns.max_payload(),
            version: edns.version(),
            dnssec_ok: edns.flags().dnssec_ok,
        });
        Some(Self {
            metadata: parsed.metadata,
            lower: asked.to_ascii_lowercase(),
            asked,
            kind: question.query_type.into(),
            class: question.query_class.into(),
            edns,
            transport,
        })
    }

    pub fn id(&self) -> u16 {
        self.metadata.id
    }

    /// True if the client asks for recursion (`RD`).
    pub fn recursion_desired(&self) -> bool {
        self.metadata.recursion_desired
    }

    /// True if the client accepts data whose signatures are not checked (`CD`).
    pub fn checking_disabled(&self) -> bool {
        self.metadata.checking_disabled
    }

    /// True if the client wants to know whether the upstream has checked signatures (`AD`).
    pub fn authentic_data(&self) -> bool {
        self.metadata.authentic_data
    }

    /// Returns the name in lower case, without the root label.
    pub fn name(&self) -> &[u8] {
        &self.lower
    }

    /// Returns the name as sent, without the root label.
    pub fn asked(&self) -> &[u8] {
        &self.asked
    }

    /// Returns the longest reply that the client accepts, in bytes.
    pub fn limit(&self) -> usize {
        match (self.transport, self.edns) {
            (Transport::Tcp, _) => TCP_MAX,
            (Transport::Udp, None) => UDP_PLAIN,
            (Transport::Udp, Some(edns)) => usize::from(edns.udp_size.min(UDP_MAX)).max(UDP_PLAIN),
        }
    }
}

/// Writes a reply with only a code, for a message whose header alone was readable.
pub fn write_code(message: &[u8; HEADER], code: Rcode, out: &mut Vec<u8>) {
    out.clear();
    out.extend_from_slice(&message[..2]);
    out.extend_from_slice(&[0x80 | (message[2] & 0x79), code as u8]);
    out.extend_from_slice(&[0; 8]);
}

/// Reply being written; records that do not fit are left out.
pub struct Reply<'a> {
    out: &'a mut Vec<u8>,
    query: &'a Query,
    room: usize,
    code: Rcode,
    answers: u16,
    additional: u16,
    truncated: bool,
}

impl<'a> Reply<'a> {
    /// Starts a reply with the header and the question.
    pub fn begin(query: &'a Query, code: Rcode, out: &'a mut Vec<u8>) -> Self {
        out.clear();
        out.extend_from_slice(&query.id().to_be_bytes());
        // `finish` writes the flags and the numbers of records.
        out.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
        out.extend_from_slice(&query.asked);
        out.push(0);
        out.extend_from_slice(&query.kind.to_be_bytes());
        out.extend_from_slice(&query.class.to_be_bytes());
        let room = query.limit() - if query.edns.is_some() { OPT } else { 0 };
        Self { out, query, room, code, answers: 0, additional: 0, truncated: false }
    }

    /// Adds an answer; returns false and marks the reply truncated if the record does not fit.
    pub fn answer(&mut self, kind: u16, data: &[&[u8]]) -> bool {
        let fits = self.record(ASKED, kind, data);
        self.answers += u16::from(fits);
        self.truncated |= !fits;
        fits
    }

    /// Adds an address for the target of an answer, if the record fits.
    pub fn additional_address(&mut self, owner: &[u8], addr: Ipv4Addr) -> bool {
        let fits = self.record(owner, A, &[&addr.octets()]);
        self.additional += u16::from(fits);
        fits
    }

    fn record(&mut self, owner: &[u8], kind: u16, data: &[&[u8]]) -> bool {
        let length: usize = data.iter().map(|part| part.len()).sum();
        let Ok(data_length) = u16::try_from(length) else { return false };
        if self.out.len() + owner.len() + 10 + length > self.room {
            return false;
        }
        self.out.extend_from_slice(owner);
        self.out.extend_from_slice(&kind.to_be_bytes());
        self.out.extend_from_slice(&IN.to_be_bytes());
        self.out.extend_from_slice(&TTL.to_be_bytes());
        self.out.extend_from_slice(&data_length.to_be_bytes());
        data.iter().for_each(|part| self.out.extend_from_slice(part));
        true
    }

    /// Adds the SOA record that tells resolvers how long to cache a negative answer (RFC 2308,
    /// section 3), if the record fits. An existing name is its own zone; for an unknown name, the
    /// parent name is the zone.
    fn add_authority(&mut self) -> bool {
        let first_label = self.out[HEADER];
        let is_unknown = matches!(self.code, Rcode::NoSuchName);
        let passed = if is_unknown && first_label > 0 { first_label + 1 } else { 0 };
        let seconds = &TTL.to_be_bytes();
        // Empty names for server and contact, then serial, refresh, retry, expire and minimum.
        let data = [&[0, 0][..], &1_u32.to_be_bytes(), seconds, seconds, seconds, seconds];
        self.record(&[0xc0, 0x0c + passed], SOA, &data)
    }

    /// Completes the reply: flags, counts, and EDNS if the client uses EDNS.
    pub fn finish(mut self) {
        let is_negative = matches!(self.code, Rcode::Good | Rcode::NoSuchName)
            && self.answers == 0
            && !self.truncated;
        let authorities = u16::from(is_negative && self.add_authority());
        let truncated = if self.truncated { TRUNCATED } else { 0 };
        let recursion = if self.query.recursion_desired() { RECURSION_DESIRED } else { 0 };
        let checking = if self.query.checking_disabled() { CHECKING_DISABLED } else { 0 };
        // The reply is authoritative and says that recursion is available: without an address,
        // clients might otherwise ask their next server.
        self.out[2] = 0x84 | truncated | recursion;
        self.out[3] = 0x80 | checking | (self.code as u8 & 0x0f);
        self.out[6..8].copy_from_slice(&self.answers.to_be_bytes());
        self.out[8..10].copy_from_slice(&authorities.to_be_bytes());
        self.out[10..12].copy_from_slice(&self.additional.to_be_bytes());
        append_edns(self.query, self.code, self.out);
    }
}

/// Appends the EDNS record to a written reply, if the client speaks EDNS.
pub fn append_edns(query: &Query, code: Rcode, out: &mut Vec<u8>) {
    if let Some(edns) = query.edns {
        append_opt(edns.dnssec_ok, code as u8 >> 4, out);
    }
}

/// Appends an OPT record without options to a message.
pub fn append_opt(dnssec_ok: bool, extended_code: u8, out: &mut Vec<u8>) {
    let size = UDP_MAX.to_be_bytes();
    let flags = if dnssec_ok { 0x80 } else { 0 };
    out.extend_from_slice(&[0, 0, 41, size[0], size[1], extended_code, 0, flags, 0, 0, 0]);
    let additional = u16::from_be_bytes([out[10], out[11]]) + 1;
    out[10..12].copy_from_slice(&additional.to_be_bytes());
}
