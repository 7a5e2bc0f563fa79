//! Pure: placement constraints: `key==value` and `key!=value`, parsed once and matched often.

use std::fmt;

/// Parsed constraint expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constraint {
    pub(crate) key: Key,
    pub(crate) equal: bool,
    pub(crate) value: String,
}

/// Property of a node that an expression compares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    Id,
    Hostname,
    Ip,
    Role,
    Os,
    Architecture,
    /// Label of the node object; the label's name keeps its case.
    NodeLabel(String),
    EngineLabel(String),
    /// Unknown key: accepted, but no node ever matches.
    Unknown(String),
}

/// Reason why an expression is refused; the texts are Docker's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConstraintError {
    #[error("constraint expected one operator from ==, !=")]
    NoOperator,
    #[error("key '{0}' is invalid")]
    Key(String),
    #[error("value '{0}' is invalid")]
    Value(String),
}

pub(crate) const NODE_LABELS: &str = "node.labels.";
pub(crate) const ENGINE_LABELS: &str = "engine.labels.";

impl Constraint {
    /// Parses an expression.
    ///
    /// # Errors
    /// No operator, or a key or value outside Docker's alphabets.
    pub fn parse(text: &str) -> Result<Self, ConstraintError> {
        let split = |operator: &str| text.split_once(operator);
        let (key, equal, value) = match (split("=="), split("!=")) {
            (Some((key, value)), _) => (key.trim(), true, value.trim()),
            (None, Some((key, value))) => (key.trim(), false, value.trim()),
            (None, None) => return Err(ConstraintError::NoOperator),
        };
        if !is_key(key) {
            return Err(ConstraintError::Key(key.to_owned()));
        }
        if !is_value(value) {
            return Err(ConstraintError::Value(value.to_owned()));
        }
        Ok(Self { key: Key::parse(key), equal, value: value.to_owned() })
    }

    /// Parses all expressions of a placement.
    ///
    /// # Errors
    /// The error of the first bad expression.
    pub fn parse_all(texts: &[String]) -> Result<Vec<Self>, ConstraintError> {
        texts.iter().map(|text| Self::parse(text)).collect()
    }

    /// False for a key that no node has.
    pub fn is_known(&self) -> bool {
        !matches!(self.key, Key::Unknown(_))
    }

    /// True if the expression compares a fact that only the node's engine can report.
    pub fn is_about_engine(&self) -> bool {
        matches!(self.key, Key::Os | Key::Architecture | Key::EngineLabel(_))
    }

    /// True for the kind of constraint by which users pin a service to one node.
    pub fn can_name_node(&self) -> bool {
        self.equal && matches!(self.key, Key::Id | Key::Hostname | Key::Ip | Key::NodeLabel(_))
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = match &self.key {
            Key::Id => "node.id",
            Key::Hostname => "node.hostname",
            Key::Ip => "node.ip",
            Key::Role => "node.role",
            Key::Os => "node.platform.os",
            Key::Architecture => "node.platform.arch",
            Key::NodeLabel(name) => return self.show(f, NODE_LABELS, name),
            Key::EngineLabel(name) => return self.show(f, ENGINE_LABELS, name),
            Key::Unknown(key) => key,
        };
        self.show(f, key, "")
    }
}

impl Constraint {
    fn show(&self, f: &mut fmt::Formatter<'_>, key: &str, label: &str) -> fmt::Result {
        write!(f, "{key}{label}{}{}", if self.equal { "==" } else { "!=" }, self.value)
    }
}

impl Key {
    fn parse(text: &str) -> Self {
        if let Some(name) = after_prefix(text, NODE_LABELS) {
            return Self::NodeLabel(name.to_owned());
        }
        if let Some(name) = after_prefix(text, ENGINE_LABELS) {
            return Self::EngineLabel(name.to_owned());
        }
        match text.to_ascii_lowercase().as_str() {
            "node.id" => Self::Id,
            "node.hostname" => Self::Hostname,
            "node.ip" => Self::Ip,
            "node.role" => Self::Role,
            "node.platform.os" => Self::Os,
            "node.platform.arch" => Self::Architecture,
            _ => Self::Unknown(text.to_owned()),
        }
    }
}

pub(crate) fn after_prefix<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let (head, name) = text.split_at_checked(prefix.len())?;
    (head.eq_ignore_ascii_case(prefix) && !name.is_empty()).then_some(name)
}

/// True for at least two characters: a letter or `_`, then letters, digits, `-`, `_`, `.`.
fn is_key(text: &str) -> bool {
    let inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    text.len() >= 2
        && text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && text.chars().all(inner)
}

/// True for letters, digits, blanks and `:-_.*()?+[]\^$|/`, without the characters of future
/// operators.
fn is_value(text: &str) -> bool {
    let allowed = |c: char| {
        c.is_ascii_alphanumeric() || c.is_ascii_whitespace() || r":-_.*()?+[]\^$|/".contains(c)
    };
    !text.is_empty() && text.chars().all(allowed)
}
