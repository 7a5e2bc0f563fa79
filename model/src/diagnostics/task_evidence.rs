//! Pure: what a node observes about single tasks, without a judgement, for `swarmnet status SERVICE` and traces.

use std::fmt::{self, Display};
use std::net::{Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::task_ports::PortFigures;
use crate::{Protocol, TaskId};

/// Most tasks of one service that are shown.
pub const TASKS_MAX: usize = 20;
const ENTRIES_MAX: usize = 30;
const TEXT_LENGTH_MAX: usize = 300;
const ESCAPE: char = '\u{1b}';

/// Socket on which a program in a task waits for clients. A socket for both IP versions has an IPv4 address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Listener {
    #[serde(with = "LowerCaseProtocol")]
    pub protocol: Protocol,
    pub address: SocketAddr,
}

/// Spelling of a protocol in the output of commands.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Protocol", rename_all = "lowercase")]
enum LowerCaseProtocol {
    Tcp,
    Udp,
    Sctp,
}

impl Listener {
    /// True if the socket gets the packets to this address and port.
    pub fn accepts(&self, protocol: Protocol, address: Ipv4Addr, port: u16) -> bool {
        let own = self.address.ip();
        self.protocol == protocol
            && self.address.port() == port
            && (own == Ipv4Addr::UNSPECIFIED || own == address)
    }
}

impl Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.protocol.as_str())
    }
}

/// Returns the cause and the remedy if a task refuses TCP connections to this address and port.
pub fn refusal(
    listeners: &[Listener],
    [task, service]: [&str; 2],
    address: Ipv4Addr,
    port: u16,
) -> Option<(String, String)> {
    if listeners.iter().any(|listener| listener.accepts(Protocol::Tcp, address, port)) {
        return None;
    }
    let has_port = |listener: &&Listener| {
        listener.protocol == Protocol::Tcp && listener.address.port() == port
    };
    let Some(listener) = listeners.iter().find(has_port) else {
        return Some((
            format!("no process in {task} listens on port {port}"),
            format!("it may use another port: docker service logs {service}"),
        ));
    };
    let own = listener.address.ip();
    let reason = if own.is_loopback() {
        format!("other containers cannot reach {own}")
    } else {
        format!("this connection arrives at {address}")
    };
    let place = if own.is_ipv6() { "IPv6".to_owned() } else { own.to_string() };
    Some((
        format!("the process in {task} listens on port {port} of {place} only"),
        format!("configure it to listen on 0.0.0.0: {reason}"),
    ))
}

/// Something that has happened repeatedly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counted {
    pub text: String,
    pub count: u64,
}

/// Answer of a node about one of its tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Observations {
    /// Last distinct lines, the newest last. `None` if the log cannot be read, or its secrets cannot be masked.
    pub log: Option<Vec<Counted>>,
    /// `None` if the task does not run in a network namespace of its own.
    pub listeners: Option<Vec<Listener>>,
    /// TCP ports that have been called, those with the most connections first.
    pub ports: Vec<PortFigures>,
    pub refused_connections: Vec<Counted>,
    pub failed_lookups: Vec<Counted>,
}

/// Task of a service, with its state and the observations of its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskEvidence {
    pub id: TaskId,
    pub name: String,
    pub service: String,
    pub node: Option<String>,
    pub state: String,
    pub error: Option<String>,
    /// Reason why the node could not be asked.
    pub unknown: Option<String>,
    #[serde(flatten)]
    pub observations: Observations,
}

impl Observations {
    /// Limits all lists and texts, and removes control characters.
    pub fn limit(&mut self) {
        self.listeners.iter_mut().for_each(|listeners| listeners.truncate(ENTRIES_MAX));
        self.ports.truncate(ENTRIES_MAX);
        let lists = [&mut self.refused_connections, &mut self.failed_lookups];
        for list in self.log.iter_mut().chain(lists) {
            list.truncate(ENTRIES_MAX);
            for entry in list {
                entry.text = without_escapes(&entry.text).chars().take(TEXT_LENGTH_MAX).collect();
            }
        }
    }
}

/// Removes sequences for colours and the cursor, and replaces other control characters by spaces.
pub fn without_escapes(text: &str) -> String {
    let mut plain = String::new();
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        if character == ESCAPE && characters.next_if_eq(&'[').is_some() {
            // The parameters end with a letter, or with one of a few signs.
            characters.find(|parameter| ('@'..='~').contains(parameter));
        } else {
            plain.push(if character.is_control() { ' ' } else { character });
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_escape_reaches_a_terminal() {
        let text = "\u{1b}[1;31mred\u{1b}[0m\r\u{1b}]0;title\u{7}\u{9b}2J";
        assert_eq!(without_escapes(text), "red  ]0;title  2J");
    }

    #[test]
    fn a_listener_must_have_the_address_of_the_packet() {
        let cause = |address: &str| {
            let listener = Listener { protocol: Protocol::Tcp, address: address.parse().unwrap() };
            let refusal = refusal(&[listener], ["web.1", "web"], Ipv4Addr::new(10, 0, 1, 5), 80);
            refusal.map(|(cause, _)| cause).unwrap_or_default()
        };
        assert_eq!(cause("0.0.0.0:80"), "");
        assert_eq!(cause("10.0.1.5:80"), "");
        assert_eq!(
            cause("10.0.2.5:80"),
            "the process in web.1 listens on port 80 of 10.0.2.5 only"
        );
        assert_eq!(cause("[::]:80"), "the process in web.1 listens on port 80 of IPv6 only");
        assert_eq!(cause("0.0.0.0:81"), "no process in web.1 listens on port 80");
    }
}
