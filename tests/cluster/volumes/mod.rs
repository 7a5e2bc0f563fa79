//! Data in local volumes, through the operations of a year.

pub(crate) mod backups;
pub(crate) mod consent;
pub(crate) mod databases;
pub(crate) mod maintenance;
pub(crate) mod moves;
pub(crate) mod recipes;
pub(crate) mod recovery;
pub(crate) mod remedies;
mod tasks;
pub(crate) mod turns;
