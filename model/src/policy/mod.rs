//! Pure: network policy: its labels, the rules that follow from them, and labels for observed flows.
//!
//! Managers only check the labels and pass them on. Each node makes the rules for its own endpoints.

pub mod labels;
pub mod protection;
pub mod restrictions;
pub mod rules;
pub mod suggest;
#[cfg(test)]
mod suggest_tests;
#[cfg(test)]
mod tests;
