//! Files that list the programs of the host with published ports: for the next daemon, and for
//! `swarmnet debug ingress`, which must work without a daemon.

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;

use super::port_owners::{Owner, PortId, Program};
use crate::replace_file::replace_synced;

/// Programs of the host that listen on published ports.
const OWNERS_FILE: &str = "port-owners.json";
/// Ports of these programs only. A state directory may have this file in place of [`OWNERS_FILE`].
const CONFLICTS_FILE: &str = "port-conflicts.json";

/// Returns the port owners that an earlier daemon has written.
pub fn read(directory: &Path) -> Vec<Owner> {
    let read = |file| std::fs::read(directory.join(file)).unwrap_or_default();
    if let Ok(owners) = serde_json::from_slice(&read(OWNERS_FILE)) {
        return owners;
    }
    let conflicts: Vec<PortId> = serde_json::from_slice(&read(CONFLICTS_FILE)).unwrap_or_default();
    let owner = |(protocol, port)| Owner {
        protocol,
        port,
        address: Ipv4Addr::UNSPECIFIED,
        // The conflict may have been a connection, or a container that has ended since.
        program: Program { is_passing: true, ..Program::default() },
        listens: false,
        is_published: true,
    };
    conflicts.into_iter().map(owner).collect()
}

/// Writes the port owners. [`OWNERS_FILE`] is synced, because it must survive a power cut: at the
/// next boot, swarmnet may start before the owners.
///
/// # Errors
/// The directory is missing or the disk is full.
pub fn write(directory: &Path, owners: &[Owner]) -> io::Result<()> {
    replace_synced(&directory.join(OWNERS_FILE), &serde_json::to_vec(owners)?, 0o644)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_are_read_again_and_so_are_plain_ports() {
        let directory = tempfile::tempdir().unwrap();
        assert!(read(directory.path()).is_empty());
        std::fs::write(directory.path().join(CONFLICTS_FILE), "[[6,22],[17,53]]").unwrap();
        let owners = read(directory.path());
        let names: Vec<_> = owners.iter().map(Owner::port_name).collect();
        assert_eq!(names, ["22/tcp", "53/udp"]);
        write(directory.path(), &owners[..1]).unwrap();
        assert_eq!(read(directory.path()), owners[..1]);
    }
}
