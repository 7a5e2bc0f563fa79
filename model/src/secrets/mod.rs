//! Pure: secrets and configs, and values that must never reach a log.

pub mod file_object;
pub mod file_objects;
pub mod secret_bytes;
pub mod secret_text;
