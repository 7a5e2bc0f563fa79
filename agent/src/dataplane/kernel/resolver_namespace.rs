//! Network namespace of the resolver's sockets.

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;

use swarmnet_ebpf::netns;

use crate::dns::Sockets;

/// Prefix of the device that leads to the resolver.
pub const RESOLVER_PREFIX: &str = "swd";

/// Network namespace of the resolver's sockets.
#[derive(Debug)]
pub struct Namespace {
    pub(crate) file: File,
    /// Name of the device that leads to the namespace.
    pub device: String,
}

impl Namespace {
    /// Returns the namespace of the resolver's sockets with the name of its device.
    ///
    /// # Errors
    /// The process may not enter the namespace.
    pub fn of(sockets: &Sockets) -> io::Result<Self> {
        let file = sockets.namespace()?;
        let cookie = netns::cookie_of_fd(file.as_fd())?;
        Ok(Self { file, device: format!("{RESOLVER_PREFIX}{cookie:x}") })
    }
}
