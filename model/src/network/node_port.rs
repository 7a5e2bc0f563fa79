//! Pure: ports of a node in the form that users write, and the programs on these ports.

use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::protocol::Protocol;

/// Port of a protocol, such as `22/tcp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodePort {
    pub port: u16,
    pub protocol: Protocol,
}

/// Program of a node that uses a port, or for which the port is reserved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortOwner {
    pub port: NodePort,
    /// Program with process id, such as `sshd (pid 812)`.
    pub program: String,
    /// Address of the port; `None`: all addresses of the node.
    pub address: Option<Ipv4Addr>,
}

/// Error for a text that is not a port.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a port, such as 22 or 53/udp")]
pub struct NoPort(String);

impl FromStr for NodePort {
    type Err = NoPort;

    fn from_str(text: &str) -> Result<Self, NoPort> {
        let (port, protocol) = text.split_once('/').unwrap_or((text, Protocol::Tcp.as_str()));
        let protocol = Protocol::from_name(protocol);
        let port = port.parse().ok().filter(|port| *port != 0);
        let both = port.zip(protocol).map(|(port, protocol)| Self { port, protocol });
        both.ok_or_else(|| NoPort(text.to_owned()))
    }
}

impl fmt::Display for NodePort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.port, self.protocol)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_tcp_unless_it_says_otherwise() {
        let read = |text: &str| text.parse::<NodePort>().map(|port| port.to_string());
        assert_eq!(read("22").unwrap(), "22/tcp");
        assert_eq!(read("53/udp").unwrap(), "53/udp");
        for text in ["", "0", "70000", "22/icmp", "ssh"] {
            assert_eq!(read(text), Err(NoPort(text.to_owned())));
        }
    }
}
