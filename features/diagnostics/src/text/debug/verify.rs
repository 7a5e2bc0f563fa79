//! Pure: text of `swarmnet debug verify`.

use std::fmt;

use swarmnet_model::diagnostics::health::Difference;

/// A line for each difference, or one that says that there is none.
pub struct DifferenceText<'a>(pub &'a [Difference]);

impl fmt::Display for DifferenceText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Difference { between, what } in self.0 {
            writeln!(f, "✗ {}: {what}", between.as_str())?;
        }
        if self.0.is_empty() {
            writeln!(f, "✓ managers, node, kernel and containers agree")?;
        }
        Ok(())
    }
}
