//! Pins of maps and links on a bpffs, with a check that keeps pins of another layout from being
//! used.
//!
//! ```text
//! <bpffs>/swarmnet/<abi>/maps/<name>
//!                       /links/vx   /links/wx   /links/hostp   /links/uplink-<if>
//!                       /links/veth/<if>   /links/cgroup/<program>   /links/egress/uplink-<if>
//!                       /links/bandwidth/<if>
//!                       /flows-<layouts of the flow maps>
//! ```
//! `<abi>` is a hash of all layouts and map types ([`abi_hash`]). A daemon with other layouts
//! starts with new maps beside the old ones, and takes the links over once its own maps are filled.
//! Maps that only the BPF programs fill ([`FLOW_MAPS`]) are shared by both versions as long as the
//! layouts of these maps are the same. The name of an empty directory identifies these layouts
//! ([`Pins::flows`]). Each mount of a bpffs has its own pins, so every lab host has its own.

use std::io;
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::abi;
use crate::map::{MapId, MapSpec};
use crate::program::Hook;
use crate::sys;

/// Failed access to pins.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PinError {
    /// The directory is not on a bpffs, or not writable.
    #[error("creating {path} (is a bpffs mounted there?)")]
    Directory {
        /// The directory.
        path: PathBuf,
        /// Error of the kernel.
        source: io::Error,
    },
    /// The attached programs are too old for a takeover.
    #[error("the programs in {path} are from a swarmnet before 0.5: reboot this host")]
    TooOld {
        /// Directory of their pins.
        path: PathBuf,
    },
    /// A pinned map differs from this program's map of the same name.
    #[error("pinned map {path} has {field} {found}, expected {expected}: reboot this host")]
    Mismatch {
        /// Path of the pin.
        path: PathBuf,
        /// Field that differs.
        field: &'static str,
        /// Value in the kernel.
        found: u32,
        /// Value in this program.
        expected: u32,
    },
    /// The kernel refused.
    #[error("{call} {path}")]
    Kernel {
        /// Name of the failed call.
        call: &'static str,
        /// Path of the pin.
        path: PathBuf,
        /// Error of the kernel.
        source: io::Error,
    },
}

/// Prefix for the pins of uplinks.
const UPLINK: &str = "uplink-";
/// Subdirectory for the links of socket programs.
const CGROUP: &str = "cgroup";
/// Subdirectory for the links of bandwidth limits. Every version that can be taken over creates it.
const BANDWIDTH: &str = "bandwidth";
/// Subdirectories of the directory of links.
const LINK_DIRECTORIES: [&str; 5] = ["veth", CGROUP, "egress", "loopback", BANDWIDTH];

/// Paths of the pins of one data plane.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pins {
    root: PathBuf,
}

impl Pins {
    /// Returns the paths under a bpffs mount, for the layouts of this program.
    #[must_use]
    pub fn new(bpffs: &Path) -> Self {
        Self { root: bpffs.join("swarmnet").join(abi_hash()) }
    }

    /// Returns `<bpffs>/swarmnet/<abi>`.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the directory of the maps.
    #[must_use]
    pub fn maps(&self) -> PathBuf {
        self.root.join("maps")
    }

    /// Returns the pin of a map.
    #[must_use]
    pub fn map(&self, map: MapId) -> PathBuf {
        self.maps().join(map.name())
    }

    /// Returns the pin of the map in which the programs find a growing table.
    #[must_use]
    pub fn outer_map(&self, map: MapId) -> PathBuf {
        self.maps().join(format!("{}_outer", map.name()))
    }

    /// Returns the pin of the larger map while a table grows.
    #[must_use]
    pub fn next_map(&self, map: MapId) -> PathBuf {
        self.maps().join(format!("{}_next", map.name()))
    }

    /// Returns the directory whose name identifies the layouts of the flow maps.
    #[must_use]
    pub fn flows(&self) -> PathBuf {
        self.root.join(format!("flows-{FLOW_LAYOUT_ID}"))
    }

    /// Returns the directory of the links.
    #[must_use]
    pub fn links(&self) -> PathBuf {
        self.root.join("links")
    }

    /// Returns the pin of a device's link.
    #[must_use]
    pub fn link(&self, hook: Hook, ifname: &str) -> PathBuf {
        // bpffs refuses names with a dot (VLAN devices: eth0.5), so they are written with '%'.
        let ifname = ifname.replace('.', "%");
        match hook {
            Hook::Tunnel => self.links().join(ifname.strip_prefix("swn-").unwrap_or("vx")),
            Hook::HostPair => self.links().join("hostp"),
            Hook::Uplink | Hook::Layer3 => self.links().join(format!("{UPLINK}{ifname}")),
            Hook::UplinkEgress => self.links().join("egress").join(format!("{UPLINK}{ifname}")),
            Hook::Loopback => self.links().join("loopback").join(ifname),
            Hook::LoopbackEgress => self.links().join("loopback").join(format!("{ifname}-egress")),
            Hook::TaskEgress | Hook::AfterSendQueue | Hook::AfterReceiveQueue => {
                self.links().join(BANDWIDTH).join(ifname)
            }
            Hook::Task | Hook::Gateway | Hook::Resolver => self.links().join("veth").join(ifname),
        }
    }

    /// Returns the name of the uplink that a pin belongs to; `None` for other pins.
    #[must_use]
    pub fn uplink_of(pin: &Path) -> Option<String> {
        let name = pin.file_name()?.to_str()?.strip_prefix(UPLINK)?;
        Some(name.replace('%', "."))
    }

    /// Returns the pin of a cgroup program's link.
    #[must_use]
    pub fn cgroup_link(&self, program: &str) -> PathBuf {
        self.links().join(CGROUP).join(program)
    }

    /// True for the pin of a cgroup program's link.
    pub(crate) fn is_of_cgroup(pin: &Path) -> bool {
        pin.parent().is_some_and(|directory| directory.ends_with(CGROUP))
    }

    /// Returns the pin directories of versions with other layouts.
    ///
    /// # Errors
    /// `Kernel` if the directory cannot be read.
    pub fn others(&self) -> Result<Vec<Self>, PinError> {
        let Some(parent) = self.root.parent() else { return Ok(Vec::new()) };
        let list = || -> io::Result<Vec<Self>> {
            let mut others = Vec::new();
            for entry in std::fs::read_dir(parent)? {
                let entry = entry?;
                if entry.file_type()?.is_dir() && entry.path() != self.root {
                    others.push(Self { root: entry.path() });
                }
            }
            Ok(others)
        };
        match list() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map_err(|source| {
                let path = parent.to_path_buf();
                PinError::Kernel { call: "listing", path, source }
            }),
        }
    }

    /// Refuses to take over from a version that is too old: its routes, rules and mounts would stay.
    ///
    /// # Errors
    /// `TooOld` for such a version, `Kernel` if its pins cannot be listed.
    pub(crate) fn check_others(&self) -> Result<(), PinError> {
        for other in self.others()? {
            let links = other.all_links().map_err(|source| PinError::Kernel {
                call: "listing",
                path: other.links(),
                source,
            })?;
            // An interrupted takeover may leave a part of the directory, without links.
            if !links.is_empty() && !other.links().join(BANDWIDTH).is_dir() {
                return Err(PinError::TooOld { path: other.root });
            }
        }
        Ok(())
    }

    /// Returns every pinned link of a device or cgroup.
    pub(crate) fn all_links(&self) -> io::Result<Vec<PathBuf>> {
        let links = self.links();
        let mut out = Vec::new();
        for dir in LINK_DIRECTORIES.map(|kind| links.join(kind)).into_iter().chain([links]) {
            let entries = match std::fs::read_dir(&dir) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                entries => entries?,
            };
            for entry in entries {
                let entry = entry?;
                if entry.file_type()?.is_file() {
                    out.push(entry.path());
                }
            }
        }
        out.sort();
        Ok(out)
    }

    /// Returns the path in this directory for a pin of `other`.
    pub(crate) fn same_here(&self, other: &Self, pin: &Path) -> PathBuf {
        self.root.join(pin.strip_prefix(&other.root).unwrap_or(pin))
    }

    /// Creates all directories.
    ///
    /// # Errors
    /// `Directory` if the path is not on a bpffs.
    pub fn create(&self) -> Result<(), PinError> {
        let links = LINK_DIRECTORIES.map(|kind| self.links().join(kind));
        for path in [self.maps(), self.flows()].into_iter().chain(links) {
            std::fs::create_dir_all(&path)
                .map_err(|source| PinError::Directory { path, source })?;
        }
        Ok(())
    }

    /// Pins the flow maps of an earlier version here, too, if their layouts are the same and we
    /// have no such maps yet. An answer that is on its way while the programs change needs its
    /// flow.
    ///
    /// # Errors
    /// `Kernel` if a pin cannot be read or made.
    pub(crate) fn adopt_flows(&self) -> Result<(), PinError> {
        for other in self.others()? {
            let theirs =
                other.root.join(self.flows().strip_prefix(&self.root).unwrap_or(&self.root));
            if !theirs.is_dir() {
                continue;
            }
            let shared = FLOW_MAPS.into_iter().chain(FURTHER_FLOW_MAPS).chain(POLICY_MAPS);
            // The holder of a floating address stays the holder.
            let shared = shared.chain([MapId::FloatingMap]);
            // With the same outer map, the earlier programs follow a table that grows before the takeover.
            let same = shared.flat_map(|map| {
                [Self::map, Self::outer_map, Self::next_map]
                    .map(|pin| (pin(&other, map), pin(self, map)))
            });
            for (theirs, path) in same {
                pin_also(&theirs, &path).map_err(|source| PinError::Kernel {
                    call: "adopting",
                    path,
                    source,
                })?;
            }
        }
        Ok(())
    }

    /// Returns the name and the size of each pinned map, outer maps included.
    pub(crate) fn sizes(&self) -> Result<Vec<(String, u32)>, PinError> {
        let mut sizes = Vec::new();
        for path in MapId::ALL.iter().flat_map(|map| [self.map(*map), self.outer_map(*map)]) {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            match sys::obj_get(&path).and_then(|map| sys::map_info(map.as_fd())) {
                Ok(info) => sizes.push((name, info.max_entries)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(source) => return Err(PinError::Kernel { call: "reading", path, source }),
            }
        }
        Ok(sizes)
    }

    /// Compares every pinned map with this program's specification.
    ///
    /// Returns the maps whose size differs from `size_of_map`. They keep their size, because they
    /// contain live flows. Type, key, value and flags must match.
    ///
    /// # Errors
    /// `Mismatch` if a pinned map differs from ours.
    pub fn check(&self, size_of_map: impl Fn(MapId) -> u32) -> Result<Vec<(MapId, u32)>, PinError> {
        let mut other_size = Vec::new();
        for map in MapId::ALL.iter().copied() {
            let path = self.map(map);
            let fd = match sys::obj_get(&path) {
                Ok(fd) => fd,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(source) => return Err(PinError::Kernel { call: "opening", path, source }),
            };
            let info = sys::map_info(fd.as_fd()).map_err(|source| PinError::Kernel {
                call: "reading",
                path: path.clone(),
                source,
            })?;
            compare(&path, map, &info)?;
            let can_grow = map.spec().growth.is_some()
                && info.kind == map.spec().kind as u32
                && info.max_entries < size_of_map(map);
            if info.max_entries != size_of_map(map) && !can_grow {
                other_size.push((map, info.max_entries));
            }
        }
        Ok(other_size)
    }

    /// Removes all pins of this layout. Links that are pinned nowhere else end, and their programs
    /// are detached.
    ///
    /// # Errors
    /// `Kernel` at the first pin that cannot be removed; calling again continues.
    pub fn remove(&self) -> Result<(), PinError> {
        match std::fs::remove_dir_all(&self.root) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                return Err(PinError::Kernel { call: "removing", path: self.root.clone(), source });
            }
            _ => {}
        }
        // The parent directory stays as long as another version has pins in it.
        if let Some(parent) = self.root.parent() {
            let _ = std::fs::remove_dir(parent);
        }
        Ok(())
    }
}

fn compare(path: &Path, map: MapId, info: &sys::MapInfo) -> Result<(), PinError> {
    let spec = map.spec();
    let pairs = [
        ("type", info.kind, spec.kind as u32),
        ("key size", info.key_size, spec.key_size),
        ("value size", info.value_size, spec.value_size),
        ("flags", info.flags, spec.flags),
    ];
    match pairs.into_iter().find(|(_, found, expected)| found != expected) {
        None => Ok(()),
        Some((field, found, expected)) => {
            Err(PinError::Mismatch { path: path.to_path_buf(), field, found, expected })
        }
    }
}

/// Pins a pinned map a second time; does nothing if the map is not pinned, or the second pin
/// exists.
fn pin_also(map: &Path, pin: &Path) -> io::Result<()> {
    if pin.exists() {
        return Ok(());
    }
    match sys::obj_get(map) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        fd => sys::obj_pin(fd?.as_fd(), pin),
    }
}

/// Maps that packets fill: flows, and the attachments that have some. Flows contain numbers of
/// nodes, services and backends, which all versions keep until the next boot.
pub const FLOW_MAPS: [MapId; 4] = [MapId::Ct, MapId::Frags, MapId::SockRev, MapId::Lflags];

/// Further flow maps, which [`FLOW_LAYOUT_ID`] does not cover. A map with another layout needs another name.
const FURTHER_FLOW_MAPS: [MapId; 8] = [
    MapId::CtNew,
    MapId::Ipv6Clients,
    MapId::Ipv6ClientsNew,
    MapId::Aliases,
    MapId::DirectPaths,
    MapId::DirectSenders,
    MapId::DirectUntil,
    MapId::DirectPauses,
];

/// Maps of network policy and bans, shared like [`FURTHER_FLOW_MAPS`]: the rules hold without a gap in an upgrade.
const POLICY_MAPS: [MapId; 14] = [
    MapId::Bans,
    MapId::Unbanned,
    MapId::ResolvedMap,
    MapId::DnsNames,
    MapId::EpPolicies,
    MapId::PolicyRules,
    MapId::EgressRules,
    MapId::PolicyCt,
    MapId::PolicyOpen,
    MapId::PolicyRecent,
    MapId::FlowStats,
    MapId::FlowShares,
    MapId::FlowTotals,
    MapId::FlowNames,
];

/// Identifies the layouts of [`FLOW_MAPS`]. Versions with the same identifier share their flows.
const FLOW_LAYOUT_ID: &str = "2124654716e42aa4";

/// Returns the hash of all layouts, enums, map types and growing tables, 16 hexadecimal digits.
///
/// Enums are part of the hash, too: an old program and a new daemon must agree on the meaning of a
/// number in a map. Drop reasons are not, because they are append-only.
#[must_use]
pub fn abi_hash() -> String {
    let is_real = |name: &str| !name.starts_with("test_");
    let mut hash = FnvHash::new();
    hash.add_layouts(is_real, |name| is_real(name) && name != "drop_reason");
    MapId::ALL.iter().for_each(|map| hash.add_map(map.spec()));
    MapId::ALL
        .iter()
        .filter(|map| map.spec().growth.is_some())
        .for_each(|map| hash.add(map.name()));
    hash.text()
}

/// FNV-1a hash of a text, the same on every machine.
struct FnvHash(u64);

impl FnvHash {
    const fn new() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }

    fn add(&mut self, text: &str) {
        for byte in text.bytes() {
            self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    fn add_layouts(&mut self, structs: impl Fn(&str) -> bool, enums: impl Fn(&str) -> bool) {
        for layout in abi::structs().filter(|layout| structs(layout.name)) {
            let abi::Layout { name, size, fields } = layout;
            self.add(&format!("Layout {{ name: {name:?}, size: {size}, fields: {fields:?} }}"));
        }
        for layout in abi::enums().filter(|layout| enums(layout.name)) {
            let abi::EnumLayout { name, values } = layout;
            self.add(&format!("EnumLayout {{ name: {name:?}, values: {values:?} }}"));
        }
    }

    fn add_map(&mut self, spec: MapSpec) {
        let (kind, flags) = (spec.kind as u32, spec.flags);
        self.add(&format!("{} {kind} {flags} {} {}", spec.name, spec.key_size, spec.value_size));
    }

    fn text(&self) -> String {
        format!("{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOW_STRUCTS: [&str; 6] =
        ["ct_key", "ct_val", "frag_key", "frag_val", "sock_key", "sock_val"];
    const FLOW_ENUMS: [&str; 4] = ["ct_dir", "ct_flag", "endpoint_flag", "reserved_vni"];

    #[test]
    fn every_layout_of_the_flow_maps_is_checked() {
        let structs: Vec<_> = abi::structs().map(|layout| layout.name).collect();
        let enums: Vec<_> = abi::enums().map(|layout| layout.name).collect();
        assert!(FLOW_STRUCTS.iter().all(|name| structs.contains(name)), "{structs:?}");
        assert!(FLOW_ENUMS.iter().all(|name| enums.contains(name)), "{enums:?}");
    }

    #[test]
    fn the_layouts_of_the_flow_maps_match_their_identifier() {
        let mut hash = FnvHash::new();
        hash.add_layouts(|name| FLOW_STRUCTS.contains(&name), |name| FLOW_ENUMS.contains(&name));
        for map in FLOW_MAPS {
            hash.add_map(map.spec());
        }
        assert_eq!(
            (FLOW_LAYOUT_ID, hash.text().as_str()),
            ("2124654716e42aa4", "5b71e0c30d324419"),
            "After a rename, update the second value. Any other change needs a new FLOW_LAYOUT_ID, \
             and an upgrade then ends open connections."
        );
    }
}
