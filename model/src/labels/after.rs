//! Pure: the entries of the label `swarmnet.after`.

use super::value::{entries, expect};
use crate::name::check_dns_name;

/// Most services that one waits for: each is looked up whenever the scheduler plans for a waiting task.
const AWAITED_MAX: usize = 64;

/// Service that a task waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    pub name: String,
    pub condition: Condition,
}

/// State of a dependency that ends the wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// `db`: a server is healthy, or a job or one-shot service has completed.
    Ready,
    /// `db:healthy`: the same, for a service that is known not to be a one-shot service.
    Healthy,
    /// `db:started`: a container has been started.
    Started,
}

pub(super) fn dependencies(text: &str) -> Result<Vec<Dependency>, String> {
    let all: Option<Vec<_>> = entries(text).map(dependency).collect();
    let expected = "not a list of up to 64 services, such as migrate,db:healthy,queue:started";
    expect(all.filter(|list| list.len() <= AWAITED_MAX), text, expected)
}

fn dependency(entry: &str) -> Option<Dependency> {
    let (name, condition) = match entry.split_once(':') {
        None => (entry, Condition::Ready),
        Some((name, word)) if word.eq_ignore_ascii_case("healthy") => (name, Condition::Healthy),
        Some((name, word)) if word.eq_ignore_ascii_case("started") => (name, Condition::Started),
        Some(_) => return None,
    };
    check_dns_name(name).ok()?;
    Some(Dependency { name: name.to_owned(), condition })
}
