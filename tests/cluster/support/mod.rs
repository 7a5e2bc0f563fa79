//! Clients and helpers that the cases of several areas use.

pub(crate) mod console;
pub(crate) mod echo_client;
pub(crate) mod faults_client;
pub(crate) mod frames;
pub(crate) mod names_client;
pub(crate) mod port_counters;
pub(crate) mod releases;
pub(crate) mod vip_client;
