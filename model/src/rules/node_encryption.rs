//! Pure: decides whether all traffic between two nodes is encrypted, whichever options their networks have.
//!
//! Nodes that have talked in clear text before, as in an upgraded swarm, switch without losing a packet. Each begins to
//! encrypt when it has a handshake with the other one, and reports that. After both reports, clear text is refused.
//! The managers list these nodes in [`crate::Cluster::switching_nodes`]. All other pairs never use clear text.

use std::net::IpAddr;

use crate::cluster::tables::Tables;
use crate::feature::Feature;
use crate::id::NodeId;
use crate::labels::SwarmOptions;
use crate::labels::network_modes::EncryptionMode;
use crate::network::encrypted_mtu;
use crate::node::Node;
use crate::node::host_network::is_public;
use crate::view::{NodeView, Peer, Switch, encryption_mode, peers};

impl EncryptionMode {
    /// True if a node with this data path address encrypts its traffic with all other nodes.
    pub fn applies_to(self, address: IpAddr) -> bool {
        match self {
            Self::Auto => is_public(address),
            Self::Always => true,
            Self::Never => false,
        }
    }

    /// True if the traffic between these data path addresses is to be encrypted.
    pub fn applies_between(self, first: IpAddr, second: IpAddr) -> bool {
        self.applies_to(first) || self.applies_to(second)
    }
}

/// Encryption of the traffic that one node sends to another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PairEncryption {
    /// Only encrypted networks are encrypted.
    NotNeeded,
    /// The sender waits for a working tunnel, and sends clear text meanwhile.
    Pending,
    /// The sender encrypts, but still accepts clear text.
    Started,
    /// Neither node sends or accepts clear text.
    Required,
}

impl PairEncryption {
    /// Returns the encryption between two nodes of a view.
    pub fn between(view: &NodeView, from: &Peer, to: &Peer) -> Self {
        if from.node_id == to.node_id || !encryption_mode(view).applies_between(from.addr, to.addr)
        {
            return Self::NotNeeded;
        }
        let has_started = |sender: &Peer, receiver: &Peer| {
            Some(sender.switch.as_ref()?.encrypted_peers.contains(&receiver.node_id))
        };
        Self::of_reports(has_started(from, to), has_started(to, from))
    }

    /// Each argument is `None` for a node that does not switch, and else tells whether it encrypts.
    fn of_reports(sender: Option<bool>, receiver: Option<bool>) -> Self {
        match sender.zip(receiver) {
            None | Some((true, true)) => Self::Required,
            Some((true, false)) => Self::Started,
            Some((false, _)) => Self::Pending,
        }
    }

    pub fn is_encrypted(self) -> bool {
        matches!(self, Self::Started | Self::Required)
    }

    /// True if the nodes should encrypt, and one of them does not yet.
    pub fn is_unfinished(self) -> bool {
        matches!(self, Self::Pending | Self::Started)
    }
}

/// True if the swarm's nodes need the encrypted tunnel for their traffic. A single node with a public address opens it,
/// too: its containers get the right MTU, and the managers know before a join whether it can encrypt.
pub fn encrypts_nodes(view: &NodeView) -> bool {
    let mode = encryption_mode(view);
    peers(view).any(|peer| mode.applies_to(peer.addr))
}

/// Returns the longest packet that reaches all nodes on an unencrypted network, if `clear_mtu` fits the clear tunnel.
pub fn mtu_to_all_nodes(view: &NodeView, clear_mtu: u32) -> u32 {
    if encrypts_nodes(view) { encrypted_mtu(clear_mtu) } else { clear_mtu }
}

impl SwarmOptions {
    /// Returns the setting `network.encryption`, or its default.
    pub fn encryption_mode(&self) -> EncryptionMode {
        self.encryption.unwrap_or(EncryptionMode::Auto)
    }
}

impl Tables {
    /// Returns the setting `network.encryption`.
    pub fn encryption_mode(&self) -> EncryptionMode {
        self.swarm_options().encryption_mode()
    }

    /// True if the node may still talk in clear text to other such nodes.
    pub fn is_switching(&self, node: &NodeId) -> bool {
        let listed = self.cluster.as_ref().and_then(|cluster| cluster.switching_nodes.as_ref());
        listed.is_none_or(|nodes| nodes.contains(node))
    }

    /// Returns the progress of a node for the views; `None` if it never talks in clear text where the mode forbids it.
    pub fn switch_of(&self, node: &Node) -> Option<Switch> {
        let reported = node.description.as_ref().map(|description| &description.encrypted_peers);
        self.is_switching(&node.id).then(|| Switch {
            is_supported: node.supports(Feature::EncryptedNodes),
            encrypted_peers: reported.cloned().unwrap_or_default(),
        })
    }

    /// Returns the encryption between two nodes.
    pub fn pair_encryption(&self, from: &Node, to: &Node) -> PairEncryption {
        let mode = self.encryption_mode();
        if from.id == to.id || !mode.applies_between(from.data_path_addr(), to.data_path_addr()) {
            return PairEncryption::NotNeeded;
        }
        let has_started = |sender: &Node, receiver: &Node| {
            let description = sender.description.as_ref();
            let is_reported =
                description.is_some_and(|known| known.encrypted_peers.contains(&receiver.id));
            self.is_switching(&sender.id).then_some(is_reported)
        };
        PairEncryption::of_reports(has_started(from, to), has_started(to, from))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;
    use crate::view::Settings;

    const PUBLIC: [u8; 4] = [203, 0, 113, 7];

    fn between(mode: EncryptionMode, from: &Peer, to: &Peer) -> PairEncryption {
        let view =
            testing::view([Settings { encryption_mode: mode, ..testing::settings() }.into()]);
        PairEncryption::between(&view, from, to)
    }

    #[test]
    fn one_public_address_is_enough_unless_the_setting_decides() {
        let private = testing::peer("a", 1);
        let neighbor = testing::peer("b", 2);
        let public = Peer { addr: PUBLIC.into(), ..testing::peer("c", 3) };
        for (mode, from, to, expected) in [
            (EncryptionMode::Auto, &private, &neighbor, PairEncryption::NotNeeded),
            (EncryptionMode::Auto, &private, &public, PairEncryption::Required),
            (EncryptionMode::Auto, &public, &private, PairEncryption::Required),
            (EncryptionMode::Auto, &public, &public, PairEncryption::NotNeeded),
            (EncryptionMode::Always, &private, &neighbor, PairEncryption::Required),
            (EncryptionMode::Never, &private, &public, PairEncryption::NotNeeded),
        ] {
            assert_eq!(between(mode, from, to), expected, "{mode:?} {} {}", from.addr, to.addr);
        }
    }

    #[test]
    fn clear_text_is_refused_after_both_reports_and_always_with_a_later_node() {
        let switching = |id: &str, last, encrypted: &[&str]| {
            let encrypted_peers = encrypted.iter().copied().map(NodeId::from_text).collect();
            Peer {
                switch: Some(Switch { is_supported: true, encrypted_peers }),
                ..testing::peer(id, last)
            }
        };
        let later = testing::peer("b", 2);
        for (from, to, expected) in [
            (switching("a", 1, &[]), switching("b", 2, &[]), PairEncryption::Pending),
            (switching("a", 1, &[]), switching("b", 2, &["a"]), PairEncryption::Pending),
            (switching("a", 1, &["b"]), switching("b", 2, &[]), PairEncryption::Started),
            (switching("a", 1, &["b"]), switching("b", 2, &["a"]), PairEncryption::Required),
            (switching("a", 1, &[]), later, PairEncryption::Required),
        ] {
            assert_eq!(between(EncryptionMode::Always, &from, &to), expected);
        }
    }
}
