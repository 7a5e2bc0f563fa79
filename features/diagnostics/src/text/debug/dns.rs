//! Pure: text of `swarmnet debug dns`.

use std::fmt;

use swarmnet_model::diagnostics::query::NameAnswer;

/// Addresses of a name, and where the task looks for it.
pub struct NameText<'a> {
    pub answer: &'a NameAnswer,
    /// Name of the task that asks.
    pub from: &'a str,
}

impl fmt::Display for NameText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { answer, from } = self;
        for (addr, holder) in answer.addresses.iter().zip(&answer.holders) {
            writeln!(f, "{addr}  {holder}")?;
        }
        writeln!(f, "networks of {from}: {}", answer.networks.join(", "))?;
        writeln!(f, "other names: {}", answer.otherwise)?;
        Ok(())
    }
}
