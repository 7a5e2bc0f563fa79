//! Pure: the way that bulk TCP between two nodes takes, and the reasons for a tunnel. A node reports
//! an [`Obstacle`]; users get a [`Routing`], which has the host names.

use serde::{Deserialize, Serialize};

use crate::id::NodeId;

/// Exceptions that are listed for one path between nodes; further ones are only counted.
pub const EXCEPTIONS_PER_PATH_MAX: usize = 3;

/// Way of traffic between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Way {
    Direct,
    Vxlan,
    Encrypted,
    #[serde(other)]
    Unknown,
}

/// Kind of reason why traffic is not direct; [`Cause::sentence`] explains each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    Off,
    TunnelOffload,
    PublicNode,
    PublicAddress,
    Ipv6,
    Nat,
    Ipsec,
    KernelEncapsulation,
    Bond,
    TableFull,
    NotAllowed,
    NoEthernet,
    OtherSegment,
    NoNeighbor,
    Gateway,
    FramesLost,
    FramesFiltered,
    FramesRewritten,
    AmbiguousAddress,
    UnknownAddress,
    Encrypted,
    NetAdmin,
    ClientWithoutEthernet,
    Untested,
    /// Cause that only a later release knows.
    #[serde(other)]
    Other,
}

impl Cause {
    /// True if the cause concerns all traffic of a node, whichever node is at the other end.
    pub fn is_of_one_node(self) -> bool {
        matches!(
            self,
            Self::TunnelOffload
                | Self::PublicNode
                | Self::Ipv6
                | Self::Nat
                | Self::Ipsec
                | Self::KernelEncapsulation
                | Self::Bond
                | Self::TableFull
        )
    }

    /// Says what is the case on `node`; `other` is the node at the other end.
    fn sentence(self, node: &str, other: &str) -> String {
        match self {
            Self::Off => "direct routing is off".to_owned(),
            Self::TunnelOffload => format!("{node} has tunnel offload, so VXLAN is fast there"),
            Self::PublicNode => format!("{node} has a public data path address"),
            Self::PublicAddress => "the client or the task has a public address".to_owned(),
            Self::Ipv6 => format!("{node} reaches the other nodes by IPv6"),
            Self::Nat => format!("no interface of {node} has its data path address, as behind NAT"),
            Self::Ipsec => format!("{node} has IPsec policies"),
            Self::KernelEncapsulation => {
                format!("{node} has the option encapsulation = \"kernel\"")
            }
            Self::Bond => format!("{node} has a bond in the mode balance-tlb or balance-alb"),
            Self::TableFull => format!("the table of direct paths on {node} is full"),
            Self::NotAllowed => format!("{node} does not allow direct routing to {other}"),
            Self::NoEthernet => format!("{node} has no route to {other} on an Ethernet interface"),
            Self::OtherSegment => format!("{node} reaches {other} through a router"),
            Self::NoNeighbor => format!("{node} does not know the MAC address of {other}"),
            Self::Gateway => format!("{other} is the default gateway of {node}"),
            Self::FramesRewritten => {
                format!("NAT changes the direct frames from {other} to {node}")
            }
            Self::FramesFiltered => {
                format!("a filter drops some direct frames between {node} and {other}")
            }
            Self::FramesLost => {
                format!("{node} gets no answer from {other} to its full-size probes")
            }
            Self::AmbiguousAddress => {
                format!("on {node}, the address also belongs to another network or route")
            }
            Self::UnknownAddress => {
                format!("{node} does not know both addresses as tasks of these nodes")
            }
            Self::Encrypted => format!("{node} encrypts the traffic to {other}"),
            Self::NetAdmin => format!("the container on {node} has the capability NET_ADMIN"),
            Self::ClientWithoutEthernet => {
                format!("the client reaches {node} on an interface without Ethernet, such as a VPN")
            }
            Self::Untested => format!("{node} could not test the direct path to {other}"),
            Self::Other => format!("{node} gives a reason that only a later release can show"),
        }
    }
}

/// Reason why traffic to another node is not direct, as the sending node finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    pub cause: Cause,
    /// True if the cause lies on the other node.
    pub is_remote: bool,
}

impl Obstacle {
    /// Returns an obstacle on the sending node.
    pub const fn local(cause: Cause) -> Self {
        Self { cause, is_remote: false }
    }

    /// Returns an obstacle on the other node.
    pub const fn remote(cause: Cause) -> Self {
        Self { cause, is_remote: true }
    }
}

/// Results of a node on direct routing to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutingFound {
    pub to: NodeId,
    /// `None`: the direct path works.
    pub obstacle: Option<Obstacle>,
    pub exceptions: Vec<ExceptionFound>,
    /// Number of further exceptions.
    pub unlisted: usize,
}

/// Recent traffic that takes another way than the test frames.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExceptionFound {
    /// For example `TCP port 25 to 10.0.1.5`.
    pub traffic: String,
    /// `None`: this traffic is direct.
    pub obstacle: Option<Obstacle>,
}

/// Way of traffic from one node to another, for the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routing {
    pub way: Way,
    /// `None` if the way is direct.
    pub reason: Option<Reason>,
}

impl Routing {
    /// Explains what the node `from` has found on its way to the node `to`.
    pub fn new(obstacle: Option<Obstacle>, from: &str, to: &str) -> Self {
        let Some(Obstacle { cause, is_remote }) = obstacle else {
            return Self { way: Way::Direct, reason: None };
        };
        let (node, other) = if is_remote { (to, from) } else { (from, to) };
        let way = if cause == Cause::Untested {
            Way::Unknown
        } else if cause == Cause::Encrypted {
            Way::Encrypted
        } else {
            Way::Vxlan
        };
        let reason = Reason { cause, node: node.to_owned(), text: cause.sentence(node, other) };
        Self { way, reason: Some(reason) }
    }
}

/// Reason why traffic is not direct, for the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    pub cause: Cause,
    /// Host name of the node on which the cause was found.
    pub node: String,
    pub text: String,
}

/// Way of a path in the result of a connectivity test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathRouting {
    #[serde(flatten)]
    pub routing: Routing,
    /// Recent traffic that takes another way.
    pub exceptions: Vec<Exception>,
    /// Number of further exceptions.
    pub unlisted: usize,
}

/// As [`ExceptionFound`], for the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exception {
    pub traffic: String,
    #[serde(flatten)]
    pub routing: Routing,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_reason_names_the_node_on_which_it_was_found() {
        let text = |obstacle| Routing::new(Some(obstacle), "a", "b").reason.unwrap().text;
        assert_eq!(text(Obstacle::local(Cause::Ipsec)), "a has IPsec policies");
        assert_eq!(text(Obstacle::local(Cause::Gateway)), "b is the default gateway of a");
        assert_eq!(text(Obstacle::remote(Cause::Gateway)), "a is the default gateway of b");
        assert_eq!(
            text(Obstacle::remote(Cause::FramesLost)),
            "b gets no answer from a to its full-size probes"
        );
    }

    #[test]
    fn an_untested_path_claims_no_way() {
        let way = |obstacle| Routing::new(obstacle, "a", "b").way;
        assert_eq!(way(None), Way::Direct);
        assert_eq!(way(Some(Obstacle::local(Cause::Nat))), Way::Vxlan);
        assert_eq!(way(Some(Obstacle::local(Cause::Encrypted))), Way::Encrypted);
        assert_eq!(way(Some(Obstacle::local(Cause::Untested))), Way::Unknown);
    }

    #[test]
    fn a_cause_of_a_later_release_is_readable() {
        let later = json!({"cause": "something-new", "is_remote": true});
        let obstacle: Obstacle = serde_json::from_value(later).unwrap();
        assert_eq!(obstacle, Obstacle::remote(Cause::Other));
    }
}
