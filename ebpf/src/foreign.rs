//! Reads what other tools have attached to a device: ingress filters, tcx programs, and qdiscs that
//! cannot hold our programs. Nothing here changes a device, and all calls block.

use std::collections::BTreeMap;
use std::{fmt, io};

use aya::programs::{ProgramError, ProgramInfo, SchedClassifier, TcAttachType};
use aya::sys::SyscallError;
use libc::{ETH_P_8021AD, ETH_P_8021Q, ETH_P_ALL, ETH_P_IP, ETH_P_IPV6, c_int};

use crate::clsact::{self, Qdisc};
use crate::features;
use crate::program::{AttachMode, Hook};

/// Filter or tcx program of another tool at the ingress of a device.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ForeignFilter {
    /// Name for users, such as `tc filter u32 with pref 100`.
    pub name: String,
    /// True if it may see IPv4 packets.
    pub sees_ipv4: bool,
    /// True if it may see IPv6 packets.
    pub sees_ipv6: bool,
}

impl ForeignFilter {
    fn new(name: String, protocol: c_int) -> Self {
        // Our programs also take frames whose VLAN tag carries only a priority.
        let sees_both = matches!(protocol, ETH_P_ALL | ETH_P_8021Q | ETH_P_8021AD);
        Self {
            name,
            sees_ipv4: sees_both || protocol == ETH_P_IP,
            sees_ipv6: sees_both || protocol == ETH_P_IPV6,
        }
    }
}

/// Qdisc of another tool that cannot hold all our clsact filters. Replacing it would remove that
/// tool's filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The qdisc `ingress`, which has no egress side.
    IngressQdisc,
    /// The egress filters are a shared block, which takes no filter for a single device.
    SharedEgress,
    /// The ingress filters are a shared block.
    SharedIngress,
}

impl Obstacle {
    fn of(qdisc: Qdisc) -> Option<Self> {
        if qdisc.shares_ingress {
            Some(Self::SharedIngress)
        } else if qdisc.has_egress {
            qdisc.shares_egress.then_some(Self::SharedEgress)
        } else {
            Some(Self::IngressQdisc)
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::IngressQdisc => "the qdisc ingress instead of clsact",
            Self::SharedEgress => "a shared block of egress filters",
            Self::SharedIngress => "a shared block of ingress filters",
        })
    }
}

/// Returns the obstacles by interface index. There are none with tcx, which needs no qdisc.
///
/// # Errors
/// The kernel refused the list of qdiscs.
pub fn obstacles(mode: AttachMode) -> io::Result<BTreeMap<u32, Obstacle>> {
    if mode == AttachMode::Tcx || mode == AttachMode::Auto && features::has_tcx() {
        return Ok(BTreeMap::new());
    }
    let qdiscs = clsact::qdiscs()?.into_iter();
    Ok(qdiscs.filter_map(|qdisc| Some((qdisc.ifindex, Obstacle::of(qdisc)?))).collect())
}

/// Returns the filters and tcx programs of other tools at the ingress of a device, each name once.
/// A missing device has none.
///
/// # Errors
/// The kernel refused a list, or a tcx program was unloaded while it was read.
pub fn ingress_filters(ifindex: u32) -> io::Result<Vec<ForeignFilter>> {
    let mut filters = Vec::new();
    for program in tcx_programs(ifindex)? {
        let name = String::from_utf8_lossy(program.name()).into_owned();
        if Hook::of_program(&name).is_none() {
            let name = if name.is_empty() { program.id().to_string() } else { name };
            filters.push(ForeignFilter::new(format!("tcx program {name}"), ETH_P_ALL));
        }
    }
    for filter in clsact::others_at_ingress(ifindex)? {
        let name = format!("tc filter {} with pref {}", filter.kind, filter.preference);
        filters.push(ForeignFilter::new(name, filter.protocol.into()));
    }
    filters.sort();
    filters.dedup();
    Ok(filters)
}

/// Returns the ids of all tcx programs at the ingress of a device, including ours. The kernel does
/// not report changes of these, so a caller polls them.
///
/// # Errors
/// The kernel refused the query, or a program was unloaded while it was read.
pub fn tcx_program_ids(ifindex: u32) -> io::Result<Vec<u32>> {
    Ok(tcx_programs(ifindex)?.iter().map(ProgramInfo::id).collect())
}

fn tcx_programs(ifindex: u32) -> io::Result<Vec<ProgramInfo>> {
    // The kernel has no tcx, or the device is gone or has no program.
    let is_absent = |code| matches!(code, libc::EINVAL | libc::ENODEV | libc::ENOENT);
    match SchedClassifier::query_tcx(ifindex, TcAttachType::Ingress) {
        Ok((_revision, programs)) => Ok(programs),
        // ENOENT of a later call is about one program, and must not hide the others.
        Err(ProgramError::SyscallError(SyscallError { call: "bpf_prog_query", io_error }))
            if io_error.raw_os_error().is_some_and(is_absent) =>
        {
            Ok(Vec::new())
        }
        Err(ProgramError::SyscallError(error)) => Err(error.io_error),
        Err(error) => Err(io::Error::other(error)),
    }
}
