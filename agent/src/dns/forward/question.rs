//! Questions to upstreams, and their wire format.

use std::path::PathBuf;
use std::sync::Arc;

use hickory_proto::op::Message;

use super::local::Ports;
use crate::dns::message::{
    AUTHENTIC_DATA, CHECKING_DISABLED, IN, RECURSION_DESIRED, Transport, append_opt,
};
use crate::dns::name_server::NameServer;
use crate::dns::resolv_conf::ENGINE_RESOLVER;

/// Question to a list of upstreams; the key of the cache and of the questions under way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Question {
    pub(super) content: Content,
    /// In the order in which they are asked.
    pub(super) servers: Arc<[NameServer]>,
    pub(super) route: Route,
}

/// What a query asks for. It leaves out the client's EDNS options, such as cookies, which concern
/// only one hop, so that clients can share an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Content {
    /// Lower case, without the root label.
    pub(super) name: Box<[u8]>,
    pub(super) kind: u16,
    /// EDNS is sent to upstreams if the client uses EDNS; the value is the client's DNSSEC flag
    /// (`DO`).
    pub(super) edns: Option<bool>,
    pub(super) authentic_data: bool,
    pub(super) checking_disabled: bool,
    pub(super) recursion_desired: bool,
}

/// How upstreams are reached.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    /// Network namespace to ask from; the host's if `None`.
    pub(super) sandbox: Option<PathBuf>,
    pub(super) ports: Ports,
    /// Transport that the client has used.
    pub(super) transport: Transport,
}

/// One upstream with the route to it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Destination {
    pub(super) server: NameServer,
    pub(super) route: Route,
}

impl Content {
    /// Returns the query message.
    pub(super) fn encode(&self, id: u16) -> Vec<u8> {
        let flag = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
        let mut message = id.to_be_bytes().to_vec();
        message.push(flag(self.recursion_desired, RECURSION_DESIRED));
        message.push(
            flag(self.authentic_data, AUTHENTIC_DATA)
                | flag(self.checking_disabled, CHECKING_DISABLED),
        );
        // One question and no records.
        message.extend_from_slice(&[0, 1, 0, 0, 0, 0, 0, 0]);
        message.extend_from_slice(&self.question_section());
        if let Some(dnssec_ok) = self.edns {
            append_opt(dnssec_ok, 0, &mut message);
        }
        message
    }

    pub(super) fn question_section(&self) -> Vec<u8> {
        [&self.name[..], &[0], &self.kind.to_be_bytes(), &IN.to_be_bytes()].concat()
    }
}

/// True if the only server is the engine's resolver.
pub(super) fn is_engine(servers: &[NameServer]) -> bool {
    matches!(servers, [server] if server.address == ENGINE_RESOLVER)
}

/// Returns an unpredictable message id, so that replies cannot be forged by guessing.
pub(in crate::dns) fn random_id() -> u16 {
    Message::query().metadata.id
}
