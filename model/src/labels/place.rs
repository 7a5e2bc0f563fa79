//! Pure: the objects that have labels, and the check of the labels `swarmnet.*` that a request writes there.
//!
//! A label without effect may be a restriction that its author relies on, so it is refused. Only added and changed
//! labels are checked: those that an earlier release has stored must block no update.

use super::egress_source::{HOST_IPV4_OPTION, HOST_IPV6_OPTION};
use super::label::{BadLabel, Labels, with_prefix};
use super::options::{NetworkLabels, ServiceLabels, SwarmLabels};
use super::table::{
    EGRESS_PREFIX, FileOptions, MIGRATION_MARK, NetworkOptions, PREFIX, ServiceOptions,
    SwarmOptions,
};
use super::value;
use crate::name::closest;

/// Places that have options, each with the way to set them.
const WITH_OPTIONS: [(Place, &str); 4] = [
    (Place::Service, "on a service (--label, or `deploy: labels:` in a stack)"),
    (Place::Network, "on an overlay network"),
    (Place::Swarm, "with `swarmnet settings`"),
    (Place::File, "on a secret or config"),
];

/// Object that has labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    Service,
    /// The container in the spec of a service.
    Container,
    /// A volume in the spec of a service.
    Volume,
    StandaloneContainer,
    Network,
    NodeNetwork,
    Node,
    Swarm,
    File,
}

impl Place {
    /// Checks the labels of a new object.
    ///
    /// # Errors
    /// `BadLabel` for the first fault.
    pub fn check_new(self, labels: &Labels) -> Result<(), BadLabel> {
        self.check_changes(labels, &Labels::new())
    }

    /// Checks the labels that differ from the stored ones.
    ///
    /// # Errors
    /// `BadLabel` for the first fault.
    pub fn check_changes(self, labels: &Labels, stored: &Labels) -> Result<(), BadLabel> {
        for name in
            labels.keys().filter(|name| !name.starts_with(PREFIX) && !stored.contains_key(*name))
        {
            if let Some(meant) = closest(&name.to_ascii_lowercase(), known_names()) {
                return Err(BadLabel::new(name, format!("unknown; did you mean {meant}?")));
            }
        }
        for (name, text) in with_prefix(labels, PREFIX) {
            if stored.get(name) != Some(text) {
                self.check_name(name)?;
                self.check_value(name, text)?;
            }
        }
        Ok(())
    }

    /// Returns the faults of the misplaced and unknown labels that begin with `prefix`.
    pub(crate) fn wrong_names(self, labels: &Labels, prefix: &'static str) -> Vec<BadLabel> {
        with_prefix(labels, prefix).filter_map(|(name, _)| self.check_name(name).err()).collect()
    }

    fn check_name(self, name: &str) -> Result<(), BadLabel> {
        if self.takes(name) || self == Self::Node && name == MIGRATION_MARK {
            return Ok(());
        }
        let title = self.title();
        let homes = WITH_OPTIONS.into_iter().filter(|(place, _)| place.takes(name));
        let ways = Vec::from_iter(homes.map(|(_, way)| way));
        let reason = if self == Self::Network && name.starts_with(EGRESS_PREFIX) {
            format!("no effect on {title}: use the option {HOST_IPV4_OPTION} or {HOST_IPV6_OPTION}")
        } else if ways.is_empty() {
            format!("unknown on {title}{}", self.suggestion(name))
        } else {
            format!("no effect on {title}: set it {}", ways.join(" or "))
        };
        Err(BadLabel::new(name, reason))
    }

    fn check_value(self, name: &str, text: &str) -> Result<(), BadLabel> {
        let label = Labels::from([(name.to_owned(), text.to_owned())]);
        if self == Self::Service {
            ServiceLabels::from(label).check(PREFIX)?;
        } else if self == Self::Network {
            NetworkLabels::from(label).check(PREFIX)?;
        } else if self == Self::Swarm {
            SwarmLabels::from(label).check(PREFIX)?;
        }
        value::check_prefix_lengths(text).map_err(|reason| BadLabel::new(name, reason))
    }

    /// Returns the end of an error about an unknown name: the most similar label, or else those of its group.
    fn suggestion(self, name: &str) -> String {
        if let Some(meant) = closest(name, known_names()) {
            return format!("; did you mean {meant}?");
        }
        let is_alike = |label: &&str| label.split('.').nth(1) == name.split('.').nth(1);
        let alike = Vec::from_iter(self.names().iter().copied().filter(is_alike));
        if alike.is_empty() { String::new() } else { format!(", use one of {}", alike.join(", ")) }
    }

    fn takes(self, name: &str) -> bool {
        let is_it =
            |label: &&str| name == *label || label.ends_with('.') && name.starts_with(*label);
        self.names().iter().any(is_it)
    }

    fn names(self) -> &'static [&'static str] {
        match self {
            Self::Service => ServiceOptions::LABELS,
            Self::Network => NetworkOptions::LABELS,
            Self::Swarm => SwarmOptions::LABELS,
            Self::File => FileOptions::LABELS,
            Self::Container
            | Self::Volume
            | Self::StandaloneContainer
            | Self::NodeNetwork
            | Self::Node => &[],
        }
    }

    fn title(self) -> &'static str {
        match self {
            Self::Service => "a service",
            Self::Container => "a container",
            Self::Volume => "a volume",
            Self::StandaloneContainer => "a standalone container",
            Self::Network => "a network",
            Self::NodeNetwork => "a network of this driver",
            Self::Node => "a node",
            Self::Swarm => "the swarm",
            Self::File => "a secret or config",
        }
    }
}

fn known_names() -> impl Iterator<Item = &'static str> {
    WITH_OPTIONS.into_iter().flat_map(|(place, _)| place.names()).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(label: &str) -> Labels {
        let (name, text) = label.split_once('=').unwrap();
        Labels::from([(format!("{PREFIX}{name}"), text.to_owned())])
    }

    #[test]
    fn a_typing_error_in_the_prefix_is_refused() {
        let check = |name: &str| {
            Place::Service.check_new(&Labels::from([(name.to_owned(), "::1".to_owned())]))
        };
        for name in ["swarmet.publish.allow", "Swarmnet.publish.allow", "swarmnet_publish_allow"] {
            let error = check(name).unwrap_err().to_string();
            assert!(error.ends_with("did you mean swarmnet.publish.allow?"), "{error}");
        }
        for name in ["swarm.cronjob.schedule", "swarmpit.service.deployment.autoredeploy"] {
            assert!(check(name).is_ok(), "{name}");
        }
    }

    #[test]
    fn a_wrong_label_is_refused_unless_it_is_stored() {
        for (place, label, reason) in [
            (Place::Service, "publsh.allow=::1", "did you mean swarmnet.publish.allow?"),
            (Place::Service, "policy.callers=a", "use one of swarmnet.policy.allow, "),
            (Place::Service, "policy.isolate=stacks", "set it on an overlay network"),
            (Place::Service, "rebalance=yes", "is not true or false"),
            (Place::Service, "publish.allow=::1 198.51.100.0/2", "means 192.0.0.0/2"),
            (Place::Service, "policy.egress=198.51.100.0/2:443", "means 192.0.0.0/2"),
            (Place::Service, "policy.egress=[2001:db8::/12]:443", "means 2000::/12"),
            (Place::Container, "publish.address.80=::1", "`deploy: labels:`"),
            (Place::Volume, "volumes.sticky=false", "or with `swarmnet settings`"),
            (Place::Network, "egress.source=192.0.2.1", "use the option"),
            (Place::Network, "policy.trusted=*", "is not a caller"),
            (Place::NodeNetwork, "policy.isolate=stacks", "set it on an overlay network"),
            (Place::Node, "publish.floating=192.0.2.1", "no effect on a node"),
            (Place::Swarm, "publish.deny=198.51.100.0/2", "means 192.0.0.0/2"),
            (Place::File, "imutable=true", "did you mean swarmnet.immutable?"),
        ] {
            let labels = labels(label);
            let refusal = place.check_new(&labels).expect_err(label).to_string();
            assert!(refusal.contains(reason), "{refusal}");
            assert_eq!(place.check_changes(&labels, &labels), Ok(()));
        }
    }

    #[test]
    fn a_new_value_of_a_stored_label_is_checked() {
        assert!(Place::Service.check_changes(&labels("gpu=2"), &labels("gpu=1")).is_err());
    }

    #[test]
    fn usual_prefixes_and_the_mark_of_a_migration_pass() {
        for list in ["10.1.2.3/8", "224.0.0.0/3", "0.0.0.0/0,::/0", "fc00::/7", "2001:db8::1/64"] {
            assert_eq!(Place::Service.check_new(&labels(&format!("publish.allow={list}"))), Ok(()));
        }
        assert_eq!(Place::Node.check_new(&labels("move=n1:active")), Ok(()));
    }

    #[test]
    fn a_stored_short_prefix_keeps_its_meaning() {
        let stored = ServiceLabels::from(labels("publish.deny=198.51.100.0/2"));
        assert_eq!(stored.options().publish_deny, value::prefixes("192.0.0.0/2").ok());
    }
}
