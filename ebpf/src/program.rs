//! Loads the BPF object, attaches its programs, replaces them without a gap, and lists attached
//! programs.
//!
//! Links are pinned and never dropped on exit: a program stays attached as long as its device (tcx,
//! clsact) or its pin (cgroup) exists. [`Dataplane::load`] gives every pinned link the programs of
//! this object (`BPF_LINK_UPDATE`, atomic); [`Dataplane::attach`] is idempotent.
//!
//! Interface indexes belong to the calling thread's network namespace: attach from inside it.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use aya::programs::{
    CgroupSock, CgroupSockAddr, Program, ProgramError, ProgramInfo, ProgramType, SchedClassifier,
};
use aya::sys::{BpfHelper, is_helper_supported};
use aya::{Ebpf, EbpfLoader};
use thiserror::Error;

use crate::abi::{RUN_REAL, RUN_TEST, RUN_TRACE};
use crate::kernel::maps::KernelMaps;
use crate::kernel::reports::ReportReader;
use crate::map::{Ct, MapError, MapId, Maps, OutcomeRing, PolicyOpen};
use crate::pin::{PinError, Pins};
use crate::refusal::Refusal;
use crate::sizes::TableSize;
use crate::{features, shares};

/// The compiled object.
pub static OBJECT: &[u8] = aya::include_bytes_aligned!(concat!(env!("OUT_DIR"), "/swarmnet.bpf.o"));

/// Name of a socket program in [`Dataplane::attached`]; this name stands for all socket programs,
/// because they are attached together.
pub const SOCKET_PROGRAM: &str = "sn_connect4";

/// Cgroup programs and their kernel attach types.
pub(crate) const CGROUP_PROGRAMS: &[(&str, u32)] = &[
    ("sn_bind4", 8),
    ("sn_bind6", 9),
    ("sn_connect4", 10),
    ("sn_connect6", 11),
    ("sn_sendmsg4", 14),
    ("sn_sendmsg6", 15),
    ("sn_recvmsg4", 19),
    ("sn_recvmsg6", 20),
    ("sn_getpeername4", 29),
    ("sn_getpeername6", 30),
    ("sn_sock_release", 34),
];

/// Hook of a tc program, named after the kind of device. Most are at the ingress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hook {
    /// Host side of an overlay attachment (`swo…`).
    Task,
    /// Host side of a gateway attachment (`swg…`).
    Gateway,
    /// A VXLAN device: `swn-vx`, or `swn-wx` of the encrypted tunnel.
    Tunnel,
    /// A device with Ethernet headers through which clients come. Needs an entry in `ifaces` with
    /// `IFACE_UPLINK` and its own MAC.
    Uplink,
    /// Device without Ethernet headers through which clients come: WireGuard, tun, PPP.
    Layer3,
    /// Mesh end of the host pair (`swn-hostp`).
    HostPair,
    /// The device `lo` of the host.
    Loopback,
    /// Host end of the pair that leads to the resolver's namespace (`swd…`).
    Resolver,
    /// Egress of a device with `Uplink` or `Layer3`.
    UplinkEgress,
    /// Egress of `lo`, on a host whose input rules decide on clients.
    LoopbackEgress,
    /// Egress of a gateway's host side, and of any host side whose task has a limit for receiving.
    TaskEgress,
    /// Device at which frames arrive after a task's queue for sending (`swn-rx…`).
    AfterSendQueue,
    /// Device at which frames arrive after a task's queue for receiving (`swn-tx…`).
    AfterReceiveQueue,
}

impl Hook {
    /// All hooks.
    pub const ALL: &[Self] = &[
        Self::Task,
        Self::Gateway,
        Self::Tunnel,
        Self::Uplink,
        Self::Layer3,
        Self::HostPair,
        Self::Loopback,
        Self::Resolver,
        Self::UplinkEgress,
        Self::LoopbackEgress,
        Self::TaskEgress,
        Self::AfterSendQueue,
        Self::AfterReceiveQueue,
    ];

    pub(crate) const fn is_egress(self) -> bool {
        matches!(self, Self::UplinkEgress | Self::LoopbackEgress | Self::TaskEgress)
    }

    /// Returns the program's name in the object and in the kernel.
    #[must_use]
    pub const fn program(self) -> &'static str {
        match self {
            Self::Task => "sn_from_task",
            Self::Gateway => "sn_from_gw",
            Self::Tunnel => "sn_from_net",
            Self::Uplink => "sn_from_uplink",
            Self::Layer3 => "sn_from_l3",
            Self::HostPair => "sn_from_host",
            Self::Loopback => "sn_from_lo",
            Self::Resolver => "sn_from_dns",
            Self::UplinkEgress => "sn_to_uplink",
            Self::LoopbackEgress => "sn_to_lo",
            Self::TaskEgress => "sn_to_task",
            Self::AfterSendQueue => "sn_after_send",
            Self::AfterReceiveQueue => "sn_after_recv",
        }
    }

    pub(crate) fn of_program(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|hook| hook.program() == name)
    }
}

/// Attach method for programs on devices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AttachMode {
    /// tcx if the kernel has it (6.6), else clsact.
    #[default]
    Auto,
    /// tcx; attaching fails on kernels without tcx.
    Tcx,
    /// A clsact filter with the first free preference, even where tcx exists.
    Clsact,
}

/// Options for loading the data plane.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Mount point of a bpffs (normally `/sys/fs/bpf`).
    pub bpffs: PathBuf,
    /// Attach method.
    pub mode: AttachMode,
    /// Full sizes that differ from the defaults; a pinned map keeps its size unless it can grow.
    pub sizes: BTreeMap<MapId, u32>,
    /// Gives new tables their full size at once.
    pub preallocate: bool,
    /// Builds the programs' test variant: redirects are recorded in `test_run`, and device and
    /// tunnel key come from there. Never for real traffic.
    pub test: bool,
}

/// Failed load or attachment of the data plane.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DataplaneError {
    /// The pins cannot be used.
    #[error("preparing the pins")]
    Pins(#[from] PinError),
    /// The kernel refused the object; the source contains the verifier's log.
    #[error("loading the eBPF object")]
    Load(#[source] Box<aya::EbpfError>),
    /// The verifier refused a program.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A program could not be loaded for another reason, such as missing rights.
    #[error("loading program {program}")]
    Program {
        /// Name of the program.
        program: String,
        /// Error of the kernel.
        source: Box<ProgramError>,
    },
    /// The loaded programs have no names, so their attachments could not be found again. aya omits
    /// the names for the rest of the process if its probe of the kernel fails once.
    #[error("the eBPF programs were loaded without their names: start swarmnet again")]
    Unnamed,
    /// The object lacks a program.
    #[error("the object has no program {program}")]
    NoProgram {
        /// Name of the program.
        program: &'static str,
    },
    /// A map could not be opened or mapped.
    #[error("opening the maps")]
    Maps(#[from] MapError),
    /// A ring buffer could not be opened, or the thread that lets tables grow could not start.
    #[error("opening the reports of the programs")]
    Reports(#[source] io::Error),
    /// The kernel refused to attach.
    #[error("attaching {program} to {target}")]
    Attach {
        /// Name of the program.
        program: &'static str,
        /// Device or cgroup.
        target: String,
        /// Error of the kernel.
        source: io::Error,
    },
    /// The kernel refused to attach a clsact filter.
    #[error("attaching {program} to {target} as a clsact filter")]
    Filter {
        /// Name of the program.
        program: &'static str,
        /// Device.
        target: String,
        /// Error of the kernel.
        source: Box<ProgramError>,
    },
}

/// Kind of attachment to a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttachKind {
    /// A pinned tcx link.
    Tcx,
    /// A clsact filter.
    Clsact,
}

/// Program that is attached to a device or cgroup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachedProgram {
    /// Name of the program in the kernel.
    pub program: String,
    /// Interface index; 0 for a cgroup program.
    pub ifindex: u32,
    /// Kind of attachment; cgroup programs count as links.
    pub via: AttachKind,
    /// Pin of the link; none for clsact.
    pub pin: Option<PathBuf>,
}

/// The loaded data plane: maps, programs, pins.
pub struct Dataplane {
    pub(crate) maps: Maps,
    pub(crate) pins: Pins,
    pub(crate) mode: AttachMode,
    pub(crate) programs: BTreeMap<String, OwnedFd>,
    /// Handles of aya.
    pub(crate) ebpf: Mutex<Ebpf>,
    other_sizes: Vec<(MapId, u32)>,
    _reports: Option<ReportReader>,
}

impl std::fmt::Debug for Dataplane {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dataplane").field("pins", &self.pins).field("mode", &self.mode).finish()
    }
}

impl Dataplane {
    /// Opens or creates the pinned maps, loads all programs with them, and replaces the programs of
    /// all links that are already pinned.
    ///
    /// No new device gets a program. Links of devices that are gone are unpinned. If loading fails
    /// half way, the earlier programs keep running.
    ///
    /// # Errors
    /// `Pins` if `bpffs` is not a bpffs or has pins that cannot be taken over; `Load`, `Refused`
    /// or `Program` if the kernel refuses the object; `Unnamed` if the programs get no names.
    pub fn load(options: &Options) -> Result<Self, DataplaneError> {
        Self::load_from(OBJECT, options)
    }

    /// Does the work of [`Self::load`] with another build of [`OBJECT`].
    ///
    /// # Errors
    /// Same errors as [`Self::load`].
    pub fn load_from(object: &[u8], options: &Options) -> Result<Self, DataplaneError> {
        let pins = Pins::new(&options.bpffs);
        pins.check_others()?;
        pins.create()?;
        pins.adopt_flows()?;
        let size = |map: MapId| options.sizes.get(&map).copied().unwrap_or(map.spec().max_entries);
        let other_sizes = pins.check(size)?;
        let run_mode = if options.test { RUN_TEST } else { RUN_REAL };
        let mut ebpf = load_object(object, &pins, run_mode, &size)?;
        let programs = load_programs(object, &mut ebpf, |_| true)?;
        if ebpf.programs().any(|(_, program)| is_unnamed(program)) {
            return Err(DataplaneError::Unnamed);
        }
        let outcomes = OutcomeRing::open(&mut ebpf).map_err(DataplaneError::Reports)?;
        let tables = Arc::new(KernelMaps::own(&pins, outcomes, |map| {
            let limit = size(map);
            if options.preallocate {
                TableSize { initial: limit, limit }
            } else {
                TableSize::small(map, limit)
            }
        })?);
        let reports =
            ReportReader::start(&mut ebpf, Arc::clone(&tables)).map_err(DataplaneError::Reports)?;
        let maps = Maps::new(tables);
        shares::initialize::<Ct>(&maps)?;
        shares::initialize::<PolicyOpen>(&maps)?;
        let plane = Self {
            maps,
            pins,
            mode: options.mode,
            programs,
            ebpf: Mutex::new(ebpf),
            other_sizes,
            _reports: Some(reports),
        };
        plane.replace_pinned()?;
        Ok(plane)
    }

    /// Opens the object a second time with the maps of the running programs, to find out their verdict
    /// on a frame ([`Self::load_for_trace`], [`Self::runner`]). No program is attached, and no counter changes.
    ///
    /// # Errors
    /// Same errors as [`Self::load`]; `Maps` if no data plane is pinned.
    pub fn for_traces(bpffs: &Path) -> Result<Self, DataplaneError> {
        let pins = Pins::new(bpffs);
        let maps = Maps::new(Arc::new(KernelMaps::open(&pins)?));
        let ebpf = load_object(OBJECT, &pins, RUN_TRACE, &|map| map.spec().max_entries)?;
        let (mode, programs, other_sizes) = (AttachMode::Auto, BTreeMap::new(), Vec::new());
        Ok(Self { maps, pins, mode, programs, ebpf: Mutex::new(ebpf), other_sizes, _reports: None })
    }

    /// Loads the program of a hook, unless it is loaded. The verifier takes its time for each program,
    /// and a trace needs only one or two on a node.
    ///
    /// # Errors
    /// `Refused` or `Program` if the kernel refuses it.
    pub fn load_for_trace(&mut self, hook: Hook) -> Result<(), DataplaneError> {
        let name = hook.program();
        let ebpf = self.ebpf.get_mut().unwrap_or_else(PoisonError::into_inner);
        if !self.programs.contains_key(name) {
            self.programs.extend(load_programs(OBJECT, ebpf, |other| other == name)?);
        }
        Ok(())
    }

    /// Returns the kernel's description of a loaded program.
    pub(crate) fn info(&self, name: &str) -> io::Result<ProgramInfo> {
        let ebpf = self.ebpf.lock().unwrap_or_else(PoisonError::into_inner);
        ebpf.program(name).ok_or(io::ErrorKind::NotFound)?.info().map_err(io::Error::other)
    }

    /// Returns the maps.
    #[must_use]
    pub fn maps(&self) -> Maps {
        self.maps.clone()
    }

    /// Returns the paths of the pinned maps and links.
    #[must_use]
    pub const fn pins(&self) -> &Pins {
        &self.pins
    }

    /// Returns the pinned maps whose size differs from the options, with their size.
    #[must_use]
    pub fn other_sizes(&self) -> &[(MapId, u32)] {
        &self.other_sizes
    }

    /// Removes all pins: programs are detached from tcx devices and cgroups, and maps are deleted.
    /// Only for `swarm leave`.
    ///
    /// Clsact filters stay until their device is removed or [`Self::detach`] is called for it.
    ///
    /// # Errors
    /// `Pins` at the first pin that cannot be removed; calling again continues.
    pub fn remove(&self) -> Result<(), DataplaneError> {
        for other in self.pins.others()? {
            other.remove()?;
        }
        Ok(self.pins.remove()?)
    }
}

/// Variable by which tests let the kernel refuse the long tunnel key, as Linux 5.15 does.
const SHORT_TUNNEL_KEY: &str = "SWARMNET_TEST_SHORT_TUNNEL_KEY";

fn load_object(
    object: &[u8],
    pins: &Pins,
    run_mode: u32,
    size: &dyn Fn(MapId) -> u32,
) -> Result<Ebpf, DataplaneError> {
    let helper = BpfHelper::BPF_FUNC_skb_get_xfrm_state;
    // If the test fails, loading the object reports the error.
    let has_ipsec = is_helper_supported(ProgramType::SchedClassifier, helper).unwrap_or(true);
    let has_ipsec = u32::from(has_ipsec);
    let sets_errors = u32::from(features::can_set_socket_errors());
    let short_key = u32::from(std::env::var_os(SHORT_TUNNEL_KEY).is_some());
    let pinned_sizes = pins.sizes()?;
    let mut loader = EbpfLoader::new();
    loader
        .default_map_pin_directory(pins.maps())
        .override_global("swn_test", &run_mode, true)
        .override_global("swn_short_key", &short_key, true)
        .override_global("swn_sets_errors", &sets_errors, true)
        .override_global("swn_ipsec", &has_ipsec, true);
    for map in MapId::ALL {
        loader.map_max_entries(map.name(), size(*map));
    }
    // A pinned map keeps its size, and aya refuses it if another size is requested.
    for (name, entries) in &pinned_sizes {
        loader.map_max_entries(name, *entries);
    }
    loader.load(object).map_err(|error| DataplaneError::Load(Box::new(error)))
}

fn load_programs(
    object: &[u8],
    ebpf: &mut Ebpf,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, OwnedFd>, DataplaneError> {
    let mut programs = BTreeMap::new();
    for (name, program) in ebpf.programs_mut().filter(|(name, _)| is_wanted(name)) {
        let fd = load_program(program).map_err(|error| load_error(name, object, error))?;
        programs.insert(name.to_owned(), fd);
    }
    Ok(programs)
}

fn is_unnamed(program: &Program) -> bool {
    program.info().is_ok_and(|info| info.name().is_empty())
}

fn load_error(program: &str, object: &[u8], error: ProgramError) -> DataplaneError {
    if let ProgramError::LoadError { verifier_log, .. } = &error
        && let Some(refusal) = Refusal::read(program, object, &verifier_log.to_string())
    {
        return refusal.into();
    }
    DataplaneError::Program { program: program.to_owned(), source: Box::new(error) }
}

fn load_program(program: &mut Program) -> Result<OwnedFd, ProgramError> {
    if let Ok(tc) = <&mut SchedClassifier>::try_from(&mut *program) {
        tc.load()?;
    } else if let Ok(addr) = <&mut CgroupSockAddr>::try_from(&mut *program) {
        addr.load()?;
    } else {
        <&mut CgroupSock>::try_from(&mut *program)?.load()?;
    }
    Ok(program.fd()?.as_fd().try_clone_to_owned()?)
}
