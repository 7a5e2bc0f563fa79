//! Pure: the field in which an object stores facts that the previous release does not know.

use std::collections::BTreeMap;

/// Facts by name, which every manager keeps without reading them. A name has no `=`.
///
/// Decoding moves the facts that this version knows to their typed fields; see [`crate::compat`].
pub type Extensions = BTreeMap<String, String>;
