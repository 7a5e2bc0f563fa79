//! Pure: text of `swarmnet debug drops`.

use std::fmt;

use swarmnet_agent::debug::drops::{DroppedFor, DropsView};

use crate::text::table;

/// Table of the drop reasons, without the quiet ones.
pub struct DropsText<'a>(pub &'a DropsView);

impl fmt::Display for DropsText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = |drop: &DroppedFor| {
            vec![
                drop.reason.to_owned(),
                drop.packets.to_string(),
                drop.bytes.to_string(),
                drop.cause.to_owned(),
                drop.fix.to_owned(),
            ]
        };
        let rows: Vec<_> = self.0.drops.iter().filter(|drop| !drop.quiet).map(row).collect();
        if rows.is_empty() {
            return writeln!(f, "nothing but normal noise was dropped");
        }
        table::write(f, &["REASON", "PACKETS", "BYTES", "CAUSE", "FIX"], &rows)
    }
}
