//! Pure: labels with which the tasks of a service start after other services.

use std::time::Duration;

use super::value::{self, BadLabel, Labels};
use crate::moment;
use crate::name::check_dns_name;
use crate::service::stack_of;

pub const AFTER_LABEL: &str = "swarmnet.after";
pub const TIMEOUT_LABEL: &str = "swarmnet.after.timeout";
/// Half of an update's deadline, so that an update does not fail by waiting for a server.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(300);
/// Most services in the label: each is looked up whenever the scheduler plans for a waiting task.
const NAMES_MAX: usize = 64;

/// Services that a new task waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartOrder<'l> {
    /// Names as the user wrote them.
    pub names: Vec<&'l str>,
    /// Time after which the task starts nevertheless, unless it would replace a task before an awaited job has completed.
    pub timeout: Duration,
    stack: Option<&'l str>,
}

impl<'l> StartOrder<'l> {
    /// Returns `None` without the label.
    ///
    /// # Errors
    /// `BadLabel` for the first wrong value.
    pub fn read(labels: &'l Labels) -> Result<Option<Self>, BadLabel> {
        let timeout =
            value::read(labels, TIMEOUT_LABEL, "a duration such as 90s or 10m", moment::duration)?;
        let expected = "a list of up to 64 services, such as db,queue";
        let names = value::read(labels, AFTER_LABEL, expected, |text| {
            let names = value::list(text, |name| check_dns_name(name).ok().map(|()| name));
            names.filter(|names| names.len() <= NAMES_MAX)
        })?;
        let (timeout, stack) = (timeout.unwrap_or(DEFAULT_TIMEOUT), stack_of(labels));
        Ok(names.map(|names| Self { names, timeout, stack }))
    }

    /// Finds a service by a name of the label: first in the same stack, then by its whole name.
    pub fn find<T>(&self, name: &str, by_name: impl Fn(&str) -> Option<T>) -> Option<T> {
        self.stack.and_then(|stack| by_name(&format!("{stack}_{name}"))).or_else(|| by_name(name))
    }
}
