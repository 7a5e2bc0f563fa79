//! Trial of the kernel: checks that it supports the data plane, without disturbing a running
//! daemon.

use std::io;
use std::path::Path;

use swarmnet_ebpf::abi::VMAC;
use swarmnet_ebpf::program::{Dataplane, DataplaneError, Options};
use swarmnet_ebpf::{netns, sizes};
use swarmnet_model::defaults::DATA_PATH_PORT;

use crate::netlink::link::VethEnd;
use crate::netlink::{Netlink, NetlinkError};

/// Directory for the pins of the trial, apart from those of a running daemon.
const DIRECTORY: &str = "swarmnet-check";
const ETHERNET_MTU: u32 = 1500;

/// Part of the trial that the kernel refused.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    #[error(transparent)]
    Programs(#[from] DataplaneError),
    #[error("making a network namespace")]
    Namespace(#[source] io::Error),
    #[error(transparent)]
    Device(#[from] NetlinkError),
}

/// Loads every program, and makes a VXLAN device and a veth pair in a new network namespace; all
/// are removed again.
///
/// # Errors
/// Part of the trial that the kernel refused.
pub async fn try_kernel(bpffs: &Path) -> Result<(), TrialError> {
    let directory = bpffs.join(DIRECTORY);
    let sizes = sizes::for_memory(sizes::memory_bytes());
    let options = Options { bpffs: directory.clone(), sizes, ..Options::default() };
    let removed = Dataplane::load(&options).and_then(|plane| plane.remove());
    // If loading fails half way, pins are left in the directory.
    let _ = std::fs::remove_dir_all(&directory);
    removed?;
    let netlink = netns::inside_new(|| Netlink::open().map_err(io::Error::other));
    let netlink = netlink.map_err(TrialError::Namespace)?;
    netlink.add_vxlan("check", DATA_PATH_PORT).await?;
    let end = |name: &str| VethEnd { name: name.to_owned(), mac: VMAC, index: None };
    netlink.add_veth(&end("near"), &end("far"), ETHERNET_MTU).await?;
    Ok(())
}
