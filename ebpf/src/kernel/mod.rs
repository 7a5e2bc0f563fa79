//! The maps in the kernel, with tables that grow.

mod demand;
pub(crate) mod maps;
mod open_map;
pub(crate) mod reports;
mod table;
