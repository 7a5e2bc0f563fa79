//! Pure: replies to recent calls, so that a repeated call is answered and not carried out again.

use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};

use crate::cluster::call::Reply;
use crate::id::CallId;
use crate::limits::RECENT_CALLS_MAX;
use crate::object_version::Version;

/// Replies to the last `RECENT_CALLS_MAX` calls: more calls than can be under way when a leader is
/// lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecentCalls {
    replies: OrdMap<CallId, Reply>,
    /// Calls in the order of execution, each with the version of the call's write.
    order: Vector<(CallId, Version)>,
    /// Newest version whose calls may be forgotten.
    forgotten: Version,
}

impl RecentCalls {
    /// Returns the reply, if the call was carried out and is not forgotten.
    pub fn reply(&self, id: &CallId) -> Option<&Reply> {
        self.replies.get(id)
    }

    /// True if all calls that were carried out after this version are known.
    pub fn knows_since(&self, version: Version) -> bool {
        self.forgotten <= version
    }

    pub fn note(&mut self, id: CallId, reply: Reply, version: Version) {
        self.replies.insert(id.clone(), reply);
        self.order.push_back((id, version));
        while self.order.len() > RECENT_CALLS_MAX {
            let Some((oldest, version)) = self.order.pop_front() else { return };
            self.replies.remove(&oldest);
            self.forgotten = version;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_are_forgotten_and_that_is_known() {
        let id = |number: usize| CallId::from_text(number.to_string());
        let mut calls = RecentCalls::default();
        for number in 1..=RECENT_CALLS_MAX + 2 {
            let reply = Reply::Created(number.to_string());
            calls.note(id(number), reply, Version(number as u64));
        }
        assert_eq!([1, 2].map(|number| calls.reply(&id(number))), [None, None]);
        assert_eq!(calls.reply(&id(3)), Some(&Reply::Created("3".to_owned())));
        assert!(calls.knows_since(Version(2)) && !calls.knows_since(Version(1)));
    }
}
