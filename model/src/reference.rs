//! Pure: lookup of objects by reference: full id, exact name, unique id prefix.

use crate::name::short_list;
use crate::{CallError, Code, Node, NodeState, Tables};

/// Object under lookup, with id and name.
pub struct Named<'a, T> {
    pub id: &'a str,
    pub name: &'a str,
    pub object: T,
}

/// Returns the object that a reference means. `alike` is a second, looser comparison of names.
///
/// # Errors
/// `<kind> X not found`, `<kind> X is ambiguous (N matches found)`.
pub fn resolve<T>(
    kind: &str,
    reference: &str,
    objects: Vec<Named<'_, T>>,
    alike: impl Fn(&str, &str) -> bool,
) -> Result<T, CallError> {
    let mut found = matches(reference, objects, alike);
    if found.len() > 1 {
        return Err(ambiguous(kind, reference, found.len()));
    }
    found.pop().ok_or_else(|| CallError::not_found(kind, reference))
}

/// Returns the objects that fit the first comparison that any object fits.
fn matches<T>(
    reference: &str,
    objects: Vec<Named<'_, T>>,
    alike: impl Fn(&str, &str) -> bool,
) -> Vec<T> {
    if reference.is_empty() {
        return Vec::new();
    }
    let fits = |step: Step, named: &Named<'_, T>| match step {
        Step::Id => named.id == reference,
        Step::Name => named.name == reference,
        Step::Alike => alike(named.name, reference),
        Step::Prefix => named.id.starts_with(reference),
    };
    let has_match = |step: &Step| objects.iter().any(|named| fits(*step, named));
    let Some(step) = Step::ORDER.into_iter().find(has_match) else { return Vec::new() };
    objects.into_iter().filter(|named| fits(step, named)).map(|named| named.object).collect()
}

/// Returns the node that a reference means: id, short or full host name, unique id prefix.
///
/// # Errors
/// As [`resolve`]. The error for an ambiguous reference lists the ids, because the nodes may differ in nothing else.
pub fn find_node<'a>(tables: &'a Tables, reference: &str) -> Result<&'a Node, CallError> {
    match matching_nodes(tables, reference).as_slice() {
        [] => Err(CallError::not_found("node", reference)),
        [node] => Ok(node),
        nodes => {
            let describe = |node: &&Node| format!("{} ({})", node.id, node.status.state.as_str());
            let ids = short_list(nodes.iter().map(describe));
            let error = ambiguous("node", reference, nodes.len());
            Err(CallError { message: format!("{}: {ids}", error.message), ..error })
        }
    }
}

/// Like [`find_node`], but a host name of several nodes means the only ready one. A host that has joined again is
/// listed twice until its old node is removed.
pub fn find_node_preferring_ready<'a>(
    tables: &'a Tables,
    reference: &str,
) -> Result<&'a Node, CallError> {
    let mut nodes = matching_nodes(tables, reference);
    nodes.retain(|node| {
        let has_name = node.hostname() == reference || same_host(node.hostname(), reference);
        has_name && node.status.state == NodeState::Ready
    });
    match nodes.as_slice() {
        [node] => Ok(node),
        _ => find_node(tables, reference),
    }
}

fn matching_nodes<'a>(tables: &'a Tables, reference: &str) -> Vec<&'a Node> {
    let named = tables
        .nodes
        .values()
        .map(|node| Named { id: node.id.as_str(), name: node.hostname(), object: &**node })
        .collect();
    matches(reference, named, same_host)
}

/// Comparisons of a reference with an object, in order until an object matches.
#[derive(Clone, Copy)]
enum Step {
    Id,
    Name,
    Alike,
    Prefix,
}

impl Step {
    const ORDER: [Self; 4] = [Self::Id, Self::Name, Self::Alike, Self::Prefix];
}

/// Looser comparison for objects whose names have a single spelling: never true.
pub fn same_only(_: &str, _: &str) -> bool {
    false
}

/// True for the short name and the full name of the same host.
fn same_host(left: &str, right: &str) -> bool {
    let within = |short: &str, long: &str| {
        !short.is_empty()
            && !short.contains('.')
            && long.strip_prefix(short).is_some_and(|rest| rest.starts_with('.'))
    };
    within(left, right) || within(right, left)
}

fn ambiguous(kind: &str, reference: &str, count: usize) -> CallError {
    let message = format!("{kind} {reference} is ambiguous ({count} matches found)");
    CallError::api(Code::InvalidArgument, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve_among(
        reference: &str,
        objects: &[(&'static str, &'static str)],
    ) -> Result<String, String> {
        let named =
            objects.iter().map(|(id, name)| Named { id, name, object: (*id).to_owned() }).collect();
        resolve("node", reference, named, same_host).map_err(|error| error.to_string())
    }

    #[test]
    fn ids_come_before_names_and_names_before_prefixes() {
        let nodes = [("abc1", "web"), ("abd2", "abc1"), ("web9", "x")];
        assert_eq!(resolve_among("abc1", &nodes).unwrap(), "abc1");
        assert_eq!(resolve_among("web", &nodes).unwrap(), "abc1");
        assert_eq!(resolve_among("abd", &nodes).unwrap(), "abd2");
        assert_eq!(
            resolve_among("ab", &nodes).unwrap_err(),
            "node ab is ambiguous (2 matches found)"
        );
        assert_eq!(resolve_among("zz", &nodes).unwrap_err(), "node zz not found");
        assert_eq!(resolve_among("", &nodes).unwrap_err(), "node  not found");
    }

    #[test]
    fn two_hosts_of_one_name_are_ambiguous() {
        let nodes = [("a1", "node02"), ("b2", "node02")];
        assert_eq!(
            resolve_among("node02", &nodes).unwrap_err(),
            "node node02 is ambiguous (2 matches found)"
        );
    }

    #[test]
    fn a_host_answers_to_its_short_and_its_full_name() {
        let nodes = [("a1", "node01"), ("b2", "node02.docker-dca.example")];
        assert_eq!(resolve_among("node01.docker-dca.example", &nodes).unwrap(), "a1");
        assert_eq!(resolve_among("node02", &nodes).unwrap(), "b2");
        assert!(resolve_among("node0", &nodes).is_err());
        assert!(!same_host("node01.a", "node01.b"));
    }
}
