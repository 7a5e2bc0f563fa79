//! Attaches programs to devices and cgroups, and detaches them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

use aya::programs::tc::{
    NlOptions, SchedClassifierLink, SchedClassifierLinkId, TcAttach, TcHandle,
};
use aya::programs::{ProgramError, SchedClassifier, TcAttachType, tc};

use crate::foreign::{self, Obstacle};
use crate::pin::Pins;
use crate::program::{
    AttachKind, AttachMode, AttachedProgram, CGROUP_PROGRAMS, Dataplane, DataplaneError, Hook,
};
use crate::{clsact, sys};

/// Highest preference that is tried for our clsact filter: other tools use one or two.
const PREFERENCE_MAX: u16 = 16;
const HANDLE: TcHandle = TcHandle::new(0, 1);

/// Error text if tcx was asked for and the kernel lacks it.
const NO_TCX: &str =
    "the kernel does not support tcx links (Linux 6.6); attach mode auto uses clsact";

impl Dataplane {
    /// Attaches a program to a device of the current network namespace; idempotent.
    ///
    /// An existing attachment to the same device gets this object's program in place. That of a
    /// version with other layouts stays until [`Self::take_over`], because our maps may still be
    /// empty. On uplinks and on `lo`, our program is the first tcx program. Returns the kind of
    /// attachment.
    ///
    /// # Errors
    /// `Attach` or `Filter` if the kernel refuses, for example because the device is gone. `Attach`
    /// if one of the [`Self::obstacles`] blocks the egress.
    pub fn attach(
        &self,
        hook: Hook,
        ifname: &str,
        ifindex: u32,
    ) -> Result<AttachKind, DataplaneError> {
        let earlier = self
            .attachment_before_takeover(hook, ifname, ifindex)
            .map_err(|source| attach_error(hook.program(), ifname, source))?;
        if let Some(kind) = earlier {
            return Ok(kind);
        }
        if self.mode != AttachMode::Clsact {
            match self.attach_tcx(hook, ifname, ifindex) {
                Ok(()) => {
                    // A clsact filter of an earlier run would see the packets that our tcx program
                    // passes on.
                    clsact::remove(ifindex, hook.program()).ok();
                    return Ok(AttachKind::Tcx);
                }
                Err(error) if self.mode == AttachMode::Auto && lacks_tcx(&error) => {}
                Err(error) if lacks_tcx(&error) => {
                    let source = io::Error::new(io::ErrorKind::Unsupported, NO_TCX);
                    return Err(attach_error(hook.program(), ifname, source));
                }
                Err(source) => return Err(attach_error(hook.program(), ifname, source)),
            }
        }
        if hook.is_egress() {
            check_egress(ifindex).map_err(|source| attach_error(hook.program(), ifname, source))?;
        }
        self.attach_clsact(hook, ifname, ifindex)?;
        self.unpin_everywhere(&self.pins.link(hook, ifname))
            .map_err(|source| attach_error(hook.program(), ifname, source))?;
        Ok(AttachKind::Clsact)
    }

    /// Returns the qdiscs of other tools that cannot hold our programs, by interface index.
    ///
    /// # Errors
    /// `Attach` if the qdiscs cannot be read.
    pub fn obstacles(&self) -> Result<BTreeMap<u32, Obstacle>, DataplaneError> {
        foreign::obstacles(self.mode)
            .map_err(|source| attach_error("programs", "(listing)", source))
    }

    /// Detaches a program from a device; it is no error if the program or the device is gone.
    ///
    /// # Errors
    /// `Attach` if a pin or filter exists and cannot be removed.
    pub fn detach(&self, hook: Hook, ifname: &str, ifindex: u32) -> Result<(), DataplaneError> {
        self.unpin_everywhere(&self.pins.link(hook, ifname))
            .and_then(|()| clsact::remove(ifindex, hook.program()))
            .map_err(|source| attach_error(hook.program(), ifname, source))
    }

    /// Attaches the socket programs to a cgroup2 directory (normally its root); idempotent.
    ///
    /// # Errors
    /// `Attach` if `cgroup` is not a cgroup2 directory.
    pub fn attach_cgroup(&self, cgroup: &Path) -> Result<(), DataplaneError> {
        let target = cgroup.display().to_string();
        for (program, attach_type) in CGROUP_PROGRAMS {
            self.attach_cgroup_program(program, *attach_type, cgroup)
                .map_err(|source| attach_error(program, &target, source))?;
        }
        Ok(())
    }

    /// Detaches the socket programs from their cgroup.
    ///
    /// # Errors
    /// `Attach` if a pin cannot be removed.
    pub fn detach_cgroup(&self) -> Result<(), DataplaneError> {
        for (program, _) in CGROUP_PROGRAMS {
            self.unpin_everywhere(&self.pins.cgroup_link(program))
                .map_err(|source| attach_error(program, "cgroup", source))?;
        }
        Ok(())
    }

    /// Returns all attached programs: the pinned links, and the clsact filters of this namespace,
    /// also those of other versions. Links of devices that are gone are unpinned. So are links of
    /// uplinks that have moved into a container, because they no longer belong to this host.
    ///
    /// # Errors
    /// `Attach` if pins or filters cannot be read.
    pub fn attached(&self) -> Result<Vec<AttachedProgram>, DataplaneError> {
        let list = || -> io::Result<Vec<AttachedProgram>> {
            let (mut out, mut names) = (Vec::new(), BTreeMap::new());
            for pin in self.all_pinned_links()? {
                let info = sys::link_info(sys::obj_get(&pin)?.as_fd())?;
                let program = match names.entry(info.prog_id) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(sys::prog_name(info.prog_id)?),
                }
                .clone();
                let tcx = info.kind == sys::LINK_TCX;
                if tcx && is_lost(&pin, info.target) {
                    unpin(&pin)?;
                    continue;
                }
                let ifindex = if tcx { info.target } else { 0 };
                out.push(AttachedProgram {
                    program,
                    ifindex,
                    via: AttachKind::Tcx,
                    pin: Some(pin),
                });
            }
            out.extend(clsact::list()?.into_iter().map(|filter| AttachedProgram {
                program: filter.program,
                ifindex: filter.ifindex,
                via: AttachKind::Clsact,
                pin: None,
            }));
            Ok(out)
        };
        list().map_err(|source| attach_error("programs", "(listing)", source))
    }

    /// Replaces the program of every pinned link by this object's program of the same name.
    pub(crate) fn replace_pinned(&self) -> Result<(), DataplaneError> {
        let pins = self.pins.all_links().map_err(|e| attach_error("programs", "(listing)", e))?;
        for pin in pins {
            self.replace_one(&pin)
                .map_err(|e| attach_error("programs", &pin.display().to_string(), e))?;
        }
        Ok(())
    }

    /// Returns all pinned links, also those of versions with other layouts that have not been taken
    /// over yet.
    fn all_pinned_links(&self) -> io::Result<Vec<PathBuf>> {
        let mut links = self.pins.all_links()?;
        for other in self.pins.others().map_err(io::Error::other)? {
            links.extend(other.all_links()?);
        }
        Ok(links)
    }

    pub(crate) fn replace_one(&self, pin: &Path) -> io::Result<()> {
        let link = sys::obj_get(pin)?;
        let info = sys::link_info(link.as_fd())?;
        if info.target == 0 {
            return unpin(pin);
        }
        let name = sys::prog_name(info.prog_id)?;
        match self.programs.get(&name) {
            Some(program) => update(&link, program.as_fd(), pin).map(drop),
            None => Ok(()),
        }
    }

    fn program(&self, name: &'static str) -> io::Result<BorrowedFd<'_>> {
        let missing = || io::Error::other(DataplaneError::NoProgram { program: name });
        Ok(self.programs.get(name).ok_or_else(missing)?.as_fd())
    }

    fn attach_tcx(&self, hook: Hook, ifname: &str, ifindex: u32) -> io::Result<()> {
        let program = self.program(hook.program())?;
        let pin = self.pins.link(hook, ifname);
        if let Some(link) = self.existing(&pin)? {
            let same = sys::link_info(link.as_fd())?.target == ifindex;
            if same && update(&link, program, &pin)? {
                return Ok(());
            }
            unpin(&pin)?;
        }
        let is_shared = matches!(
            hook,
            Hook::Uplink
                | Hook::Layer3
                | Hook::UplinkEgress
                | Hook::Loopback
                | Hook::LoopbackEgress
        );
        let flags = if is_shared { sys::LINK_FIRST } else { 0 };
        let side = if hook.is_egress() { sys::TCX_EGRESS } else { sys::TCX_INGRESS };
        let link = sys::link_create(program, ifindex, side, flags)?;
        sys::obj_pin(link.as_fd(), &pin)
    }

    /// Opens a pinned link, also if a version with other layouts has pinned it.
    fn existing(&self, pin: &Path) -> io::Result<Option<OwnedFd>> {
        if !pin.exists() {
            self.adopt(pin)?;
        }
        existing(pin)
    }

    pub(crate) fn attach_clsact(
        &self,
        hook: Hook,
        ifname: &str,
        ifindex: u32,
    ) -> Result<(), DataplaneError> {
        let mut ebpf = self.ebpf.lock().unwrap_or_else(PoisonError::into_inner);
        let name = hook.program();
        let program = ebpf.program_mut(name).ok_or(DataplaneError::NoProgram { program: name })?;
        <&mut SchedClassifier>::try_from(program)
            .and_then(|program| filter(program, hook, ifindex))
            .map_err(|source| DataplaneError::Filter {
                program: name,
                target: ifname.to_owned(),
                source: Box::new(source),
            })
    }

    fn attach_cgroup_program(
        &self,
        name: &'static str,
        attach_type: u32,
        cgroup: &Path,
    ) -> io::Result<()> {
        let program = self.program(name)?;
        let dir = File::open(cgroup)?;
        let pin = self.pins.cgroup_link(name);
        if let Some(link) = self.existing(&pin)? {
            // The id of a cgroup2 directory is its inode number.
            let same = sys::link_info(link.as_fd())?.cgroup_id() == dir.metadata()?.ino();
            if same && update(&link, program, &pin)? {
                return Ok(());
            }
            unpin(&pin)?;
        }
        let link = sys::link_create(program, dir.as_raw_fd().cast_unsigned(), attach_type, 0)?;
        sys::obj_pin(link.as_fd(), &pin)
    }
}

/// Fails if the qdisc of a device cannot hold an egress filter. With the qdisc `ingress`, the kernel
/// would accept the filter, and run it on incoming packets.
fn check_egress(ifindex: u32) -> io::Result<()> {
    match foreign::obstacles(AttachMode::Clsact)?.get(&ifindex) {
        Some(obstacle) => {
            Err(io::Error::new(io::ErrorKind::Unsupported, format!("the device has {obstacle}")))
        }
        None => Ok(()),
    }
}

/// Replaces the program of our filter in place, or adds a filter; a missing qdisc is created.
fn filter(program: &mut SchedClassifier, hook: Hook, ifindex: u32) -> Result<(), ProgramError> {
    match tc::qdisc_add_clsact(ifindex) {
        Ok(()) | Err(tc::TcError::AlreadyAttached) => {}
        Err(tc::TcError::NetlinkError(error)) if error.raw_os_error() == Some(libc::EEXIST) => {}
        Err(error) => return Err(error.into()),
    }
    let side = if hook.is_egress() { TcAttachType::Egress } else { TcAttachType::Ingress };
    let own = clsact::on_interface(ifindex, hook.program()).map_err(tc::TcError::IoError)?;
    let id = match own {
        Some(own) => {
            let preference = own.preference();
            let handle = own.handle.into();
            let link =
                SchedClassifierLink::attached(ifindex, side.into(), preference, handle, None)?;
            program.attach_to_link(link)?
        }
        None => add_filter(program, ifindex, side)?,
    };
    // Dropping the link would remove the filter, which must outlive this process.
    std::mem::forget(program.take_link(id)?);
    Ok(())
}

/// Adds a filter at the first preference that no other tool uses.
fn add_filter(
    program: &mut SchedClassifier,
    ifindex: u32,
    side: TcAttachType,
) -> Result<SchedClassifierLinkId, ProgramError> {
    let mut priority = 1;
    loop {
        let options = NlOptions { priority, handle: HANDLE, classid: None };
        match program.attach(ifindex, TcAttach::Netlink { parent: side.into(), options }) {
            Err(_) if priority < PREFERENCE_MAX => priority += 1,
            attached => return attached,
        }
    }
}

/// Replaces the program of a link. Returns false and unpins the link if its device or cgroup is
/// gone.
fn update(link: &OwnedFd, program: BorrowedFd<'_>, pin: &Path) -> io::Result<bool> {
    match sys::link_update(link.as_fd(), program) {
        Ok(()) => Ok(true),
        Err(error) if error.raw_os_error() == Some(libc::ENOLINK) => unpin(pin).map(|()| false),
        Err(error) => Err(error),
    }
}

pub(crate) fn existing(pin: &Path) -> io::Result<Option<OwnedFd>> {
    match sys::obj_get(pin) {
        Ok(fd) => Ok(Some(fd)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// True if the link's device is gone, or is not the device of this namespace that the pin names.
fn is_lost(pin: &Path, ifindex: u32) -> bool {
    let moved = |name: String| nix::net::if_::if_nametoindex(name.as_str()) != Ok(ifindex);
    ifindex == 0 || Pins::uplink_of(pin).is_some_and(moved)
}

pub(crate) fn unpin(pin: &Path) -> io::Result<()> {
    match std::fs::remove_file(pin) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// True if the error means that the kernel has no tcx: such a kernel does not know the attach type.
fn lacks_tcx(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EINVAL)
}

pub(crate) fn attach_error(
    program: &'static str,
    target: &str,
    source: io::Error,
) -> DataplaneError {
    DataplaneError::Attach { program, target: target.to_owned(), source }
}
