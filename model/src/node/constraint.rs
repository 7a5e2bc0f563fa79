//! Pure: matches placement constraints and spread preferences with a node.

use std::net::IpAddr;

use ipnetwork::IpNetwork;

use crate::constraint::{Constraint, ENGINE_LABELS, Key, NODE_LABELS, after_prefix};
use crate::node::{Node, Role};

impl Constraint {
    /// True if the node matches. A missing label counts as the empty text.
    pub fn matches(&self, node: &Node) -> bool {
        let description = node.description.as_ref();
        let found = match &self.key {
            Key::Id => node.id.as_str(),
            Key::Hostname => description.map_or("", |d| &d.hostname),
            Key::Ip => return contains(&self.value, node.status.addr) == Some(self.equal),
            Key::Role => node.role.as_str(),
            Key::Os => description.map_or("", |d| &d.os),
            Key::Architecture => description.map_or("", |d| &d.architecture),
            Key::NodeLabel(name) => label(node.spec.labels.get(name)),
            Key::EngineLabel(name) => label(description.and_then(|d| d.engine_labels.get(name))),
            Key::Unknown(_) => return false,
        };
        let same = if self.key == Key::Architecture {
            let (found, wished) = (architecture(found), architecture(&self.value));
            found.eq_ignore_ascii_case(wished)
        } else {
            found.to_lowercase() == self.value.to_lowercase()
        };
        same == self.equal
    }

    /// True if the two expressions differ at most in their spelling.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        self.key == other.key && self.comparison() == other.comparison()
    }

    /// Returns the operator and the value in one form for all spellings.
    fn comparison(&self) -> (bool, String) {
        let value = self.value.to_lowercase();
        if self.key == Key::Role && value == Role::Worker.as_str() {
            (!self.equal, Role::Manager.as_str().to_owned())
        } else if self.key == Key::Architecture {
            (self.equal, architecture(&value).to_owned())
        } else if self.key == Key::Ip
            && let Ok(network) = value.parse::<IpNetwork>()
        {
            (self.equal, format!("{}/{}", network.network(), network.prefix()))
        } else {
            (self.equal, value)
        }
    }
}

/// Returns a node's value for the label of a spread preference (`node.labels.dc`); empty for a
/// missing label, and for a descriptor that names no label.
pub fn label_of<'n>(node: &'n Node, descriptor: &str) -> &'n str {
    if let Some(name) = after_prefix(descriptor, NODE_LABELS) {
        return label(node.spec.labels.get(name));
    }
    let name = after_prefix(descriptor, ENGINE_LABELS);
    let description = node.description.as_ref();
    label(name.zip(description).and_then(|(name, d)| d.engine_labels.get(name)))
}

/// Returns the same name for Docker's two names of an architecture.
pub fn architecture(name: &str) -> &str {
    match name {
        "x86_64" | "x86-64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn label(value: Option<&String>) -> &str {
    value.map_or("", String::as_str)
}

/// Returns whether an address or CIDR contains `addr`; `None` if the text is neither.
fn contains(text: &str, addr: IpAddr) -> Option<bool> {
    let network: IpNetwork = text.parse().ok()?;
    Some(network.contains(addr))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Timestamp;
    use crate::id::NodeId;
    use crate::node::{NodeDescription, NodeSpec, NodeState, NodeStatus};
    use crate::object_version::Version;

    fn node() -> Node {
        let labels = [("Rack".to_owned(), "A1".to_owned())].into();
        Node {
            id: NodeId::from_text("abc123"),
            version: Version(1),
            spec_version: Version(1),
            created_at: Timestamp::UNSET,
            updated_at: Timestamp::UNSET,
            spec: NodeSpec { labels, ..NodeSpec::default() },
            description: Some(NodeDescription {
                hostname: "node01".to_owned(),
                os: "linux".to_owned(),
                architecture: "x86_64".to_owned(),
                engine_labels: [("disk".to_owned(), "ssd".to_owned())].into(),
                ..NodeDescription::default()
            }),
            status: NodeStatus::new(NodeState::Ready, "", [10, 20, 20, 110].into()),
            role: Role::Worker,
            keys: Vec::new(),
            manager: None,
            volume_uses: Default::default(),
            lost_labels: Default::default(),
            extensions: Default::default(),
        }
    }

    #[test]
    fn every_key_is_compared_whole_and_without_case() {
        for fits in [
            "node.id==ABC123",
            "NODE.hostname == Node01",
            "node.hostname!=node0",
            "node.role==worker",
            "node.role != manager",
            "node.platform.os==Linux",
            "node.platform.arch==x86_64",
            "node.platform.arch==amd64",
            "node.labels.Rack==a1",
            "Node.Labels.Rack==A1",
            "node.labels.absent!=x",
            "engine.labels.disk==SSD",
            "node.ip==10.20.20.110",
            "node.ip==10.20.20.0/24",
            "node.ip!=10.20.21.0/24",
        ] {
            assert!(Constraint::parse(fits).unwrap().matches(&node()), "{fits}");
        }
    }

    #[test]
    fn a_different_value_does_not_match() {
        for unfit in [
            "node.id!=abc123",
            "node.hostname==node",
            "node.role==manager",
            "node.labels.rack==A1",
            "node.labels.Rack!=a1",
            "node.ip==10.20.20.111",
            "node.ip!=10.20.20.0/24",
            "node.ip==nonsense",
            "node.ip!=nonsense",
            "node.colour==red",
            "node.colour!=red",
            "node.labels.==x",
        ] {
            assert!(!Constraint::parse(unfit).unwrap().matches(&node()), "{unfit}");
        }
    }

    #[test]
    fn addresses_are_compared_by_value() {
        let mut node = node();
        assert!(Constraint::parse("node.ip==10.20.20.7/24").unwrap().matches(&node));
        assert!(!Constraint::parse("node.ip==10.20.20.110/33").unwrap().matches(&node));
        node.status.addr = "fd00::7".parse().unwrap();
        for fits in ["node.ip==fd00:0::7", "node.ip==fd00::/64", "node.ip!=10.20.20.0/24"] {
            assert!(Constraint::parse(fits).unwrap().matches(&node), "{fits}");
        }
    }

    #[test]
    fn spellings_of_one_expression_are_equivalent() {
        for (first, second, is_equivalent) in [
            ("node.labels.db == true", "NODE.labels.db==TRUE", true),
            ("node.role==worker", "node.role != Manager", true),
            ("node.platform.arch==x86_64", "node.platform.arch==AMD64", true),
            ("node.ip==10.0.0.7/24", "node.ip==10.0.0.0/24", true),
            ("node.ip==fd00:0::7", "node.ip==fd00::7/128", true),
            ("node.labels.db==true", "node.labels.DB==true", false),
            ("node.labels.db==true", "node.labels.db!=true", false),
            ("node.role==worker", "node.role==manager", false),
            ("node.id==a1", "node.hostname==a1", false),
        ] {
            let [one, other] = [first, second].map(|text| Constraint::parse(text).unwrap());
            assert_eq!(one.is_equivalent(&other), is_equivalent, "{first} and {second}");
        }
    }

    #[test]
    fn syntax_errors_are_told_in_dockers_words() {
        for (text, error) in [
            ("node.id", "constraint expected one operator from ==, !="),
            ("node.id=abc", "constraint expected one operator from ==, !="),
            ("", "constraint expected one operator from ==, !="),
            ("1key==x", "key '1key' is invalid"),
            ("==x", "key '' is invalid"),
            ("no de==x", "key 'no de' is invalid"),
            ("node.id==", "value '' is invalid"),
            ("node.id==a>b", "value 'a>b' is invalid"),
            ("node.id==a==b", "value 'a==b' is invalid"),
        ] {
            assert_eq!(Constraint::parse(text).unwrap_err().to_string(), error, "{text}");
        }
    }

    #[test]
    fn a_parsed_expression_prints_as_it_was_meant() {
        for text in ["node.labels.Rack==A1", "engine.labels.x!=1", "node.ip==10.0.0.0/8", "x.y==z"]
        {
            assert_eq!(Constraint::parse(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn fuzz_constraints() {
        let node = node();
        swarmnet_fuzz::run_on_text(
            swarmnet_fuzz::literals(include_str!("constraint.rs")),
            move |text| {
                label_of(&node, text);
                let Ok(constraint) = Constraint::parse(text) else { return false };
                let again = Constraint::parse(&constraint.to_string()).unwrap();
                assert_eq!(again.matches(&node), constraint.matches(&node));
                true
            },
        );
    }
}
