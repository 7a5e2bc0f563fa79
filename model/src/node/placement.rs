//! Pure: placement rules for tasks, as the user wrote the rules.

use serde::{Deserialize, Serialize};

use crate::constraint::Constraint;
use crate::node::Node;
use crate::node::constraint::architecture;

/// Constraints and limits; constraint expressions were checked when the spec was accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Placement {
    /// Constraints, `key==value` or `key!=value`, which must all hold.
    pub constraints: Vec<String>,
    /// Labels to spread over (`node.labels.dc`), outermost first.
    pub spread: Vec<String>,
    /// Replicas per node; 0: no limit.
    pub max_replicas: u64,
    pub platforms: Vec<Platform>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Platform {
    pub architecture: String,
    pub os: String,
}

/// Parsed constraints and the platforms of a placement.
pub struct NodeSelector<'p> {
    constraints: Vec<Constraint>,
    platforms: &'p [Platform],
}

impl Placement {
    pub fn selector(&self) -> NodeSelector<'_> {
        let constraints = Constraint::parse_all(&self.constraints).unwrap_or_default();
        NodeSelector { constraints, platforms: &self.platforms }
    }

    /// Returns the constraints that `before` does not have in any spelling.
    pub fn constraints_added_to(&self, before: &Self) -> Vec<String> {
        let known = before.selector().constraints;
        let is_known = |added: Constraint| known.iter().any(|other| other.is_equivalent(&added));
        let added =
            self.constraints.iter().filter(|text| !Constraint::parse(text).is_ok_and(is_known));
        added.cloned().collect()
    }

    /// True if the constraints differ at most in their order and spelling.
    pub fn has_constraints_of(&self, other: &Self) -> bool {
        self.constraints_added_to(other).is_empty() && other.constraints_added_to(self).is_empty()
    }
}

impl NodeSelector<'_> {
    /// True if the node satisfies all constraints, and belongs to one of the platforms.
    pub fn matches(&self, node: &Node) -> bool {
        self.constraints.iter().all(|constraint| constraint.matches(node))
            && runs_on(node, self.platforms)
    }

    /// As [`Self::matches`], but unknown facts of the node's engine exclude nothing.
    pub fn may_match(&self, node: &Node) -> bool {
        if node.description.as_ref().is_some_and(|description| !description.os.is_empty()) {
            return self.matches(node);
        }
        self.constraints.iter().all(|it| it.is_about_engine() || it.matches(node))
    }
}

/// True if the node belongs to any of the platforms; an empty list or field means any platform.
pub fn runs_on(node: &Node, platforms: &[Platform]) -> bool {
    let Some(description) = &node.description else { return platforms.is_empty() };
    let same = |wanted: &str, found: &str| wanted.is_empty() || wanted.eq_ignore_ascii_case(found);
    platforms.is_empty()
        || platforms.iter().any(|platform| {
            let wanted = architecture(&platform.architecture);
            same(wanted, architecture(&description.architecture))
                && same(&platform.os, &description.os)
        })
}
