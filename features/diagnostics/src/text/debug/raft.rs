//! Pure: text of `swarmnet debug raft`.

use std::fmt;

use swarmnet_model::diagnostics::query::RaftFacts;

/// Leader and log of one manager, and the progress of the members.
pub struct RaftText<'a>(pub &'a RaftFacts);

impl fmt::Display for RaftText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RaftFacts { leader, term, last, applied, snapshot, members } = self.0;
        writeln!(f, "leader: {}, in term {term}", leader.as_deref().unwrap_or("none"))?;
        writeln!(f, "this manager: {last} entries, {applied} applied, {snapshot} in its snapshot")?;
        for (name, reached) in members {
            match reached {
                Some(reached) => {
                    writeln!(f, "{name}: has {reached}, lacks {}", last.saturating_sub(*reached))?;
                }
                None => writeln!(f, "{name}: only the leader knows its progress")?,
            }
        }
        Ok(())
    }
}
