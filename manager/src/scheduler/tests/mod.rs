//! Properties that hold for any cluster and any tasks.

mod properties;
mod replacement;
