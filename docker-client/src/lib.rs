//! Client of Docker's API.

pub mod transport;
