//! Pure: stored fields of later versions, which this version keeps unread.

use std::collections::BTreeMap;

/// Fields of an object that this version does not know, by name. A name has no `=`.
pub type Extensions = BTreeMap<String, String>;
