//! Takeover after an upgrade: replaces the BPF programs of an earlier version by those of this
//! version.
//!
//! After an upgrade with other map layouts, the old programs continue with the old maps while the
//! new daemon fills its own. Then each link gets the new program in place (`BPF_LINK_UPDATE`,
//! atomic), its pin moves to the new directory, and the old directory is removed with its maps. So
//! a device never has two programs, or none. Both versions share the flows (`Pins::adopt_flows`),
//! unless the layout of flows itself has changed. In this case, a flow is created again with the
//! client's next packet. Backends are chosen by hash, so the flow keeps its backend as long as the
//! backend serves. An answer to a client that sends no packet is lost.
//!
//! Such a change also loses connections to a draining task and parts of fragmented datagrams. A socket that connected
//! to a VIP then sees the task as its peer.

use std::io;
use std::os::fd::AsFd as _;
use std::path::Path;

use crate::attach::{attach_error, existing, unpin};
use crate::clsact;
use crate::pin::Pins;
use crate::program::{AttachKind, Dataplane, DataplaneError, Hook};
use crate::sys;

impl Dataplane {
    /// Replaces the programs of other versions; idempotent. The maps must be filled before. Returns
    /// true if there were pins of other layouts.
    ///
    /// # Errors
    /// `Attach` or `Filter` if the kernel refuses, `Pins` if the old directory cannot be removed;
    /// calling again continues.
    pub fn take_over(&self) -> Result<bool, DataplaneError> {
        let others = self.pins.others()?;
        // The socket programs come last: the new ones let calls pass that only the new programs of
        // the devices can handle.
        self.take_over_links(&others, |pin| !Pins::is_of_cgroup(pin))?;
        self.replace_filters()?;
        self.take_over_links(&others, Pins::is_of_cgroup)?;
        for other in &others {
            other.remove()?;
        }
        Ok(!others.is_empty())
    }

    fn take_over_links(
        &self,
        others: &[Pins],
        is_chosen: fn(&Path) -> bool,
    ) -> Result<(), DataplaneError> {
        for other in others {
            let links =
                other.all_links().map_err(|error| attach_error("programs", "(listing)", error))?;
            for old in links.iter().filter(|pin| is_chosen(pin)) {
                self.take_over_link(old, &self.pins.same_here(other, old))
                    .map_err(|error| attach_error("programs", &old.display().to_string(), error))?;
            }
        }
        Ok(())
    }

    /// Returns how a device carries the hook's program, if the takeover has yet to replace it.
    pub(crate) fn attachment_before_takeover(
        &self,
        hook: Hook,
        ifname: &str,
        ifindex: u32,
    ) -> io::Result<Option<AttachKind>> {
        let others = self.pins.others().map_err(io::Error::other)?;
        if others.is_empty() {
            return Ok(None);
        }
        for other in &others {
            let Some(link) = existing(&other.link(hook, ifname))? else { continue };
            let info = sys::link_info(link.as_fd())?;
            if info.target == ifindex && sys::prog_name(info.prog_id)? == hook.program() {
                return Ok(Some(AttachKind::Tcx));
            }
        }
        // A filter has no pin that tells its version, so the takeover replaces all filters.
        let filter = clsact::on_interface(ifindex, hook.program())?;
        Ok(filter.map(|_| AttachKind::Clsact))
    }

    /// Moves a link and replaces its program. If the device already has a link of this version, the
    /// old link ends with its pin.
    fn take_over_link(&self, old: &Path, pin: &Path) -> io::Result<()> {
        if pin.exists() {
            return unpin(old);
        }
        self.move_pin(old, pin)?;
        self.replace_one(pin)
    }

    /// Moves a link of another layout with the same name to this pin.
    pub(crate) fn adopt(&self, pin: &Path) -> io::Result<()> {
        for other in self.pins.others().map_err(io::Error::other)? {
            let old = other.same_here(&self.pins, pin);
            if old.exists() {
                return self.move_pin(&old, pin);
            }
        }
        Ok(())
    }

    fn move_pin(&self, old: &Path, pin: &Path) -> io::Result<()> {
        if let Some(link) = existing(old)? {
            sys::obj_pin(link.as_fd(), pin)?;
        }
        unpin(old)
    }

    pub(crate) fn unpin_everywhere(&self, pin: &Path) -> io::Result<()> {
        for other in self.pins.others().map_err(io::Error::other)? {
            unpin(&other.same_here(&self.pins, pin))?;
        }
        unpin(pin)
    }

    /// Replaces the programs of clsact filters. Filters have no pin, so they are found by the name
    /// of their program.
    fn replace_filters(&self) -> Result<(), DataplaneError> {
        let listed = |e| attach_error("programs", "(listing)", e);
        for filter in clsact::list().map_err(listed)? {
            let Some(hook) = filter.hook() else { continue };
            if self.info(hook.program()).map_err(listed)?.id() == filter.program_id {
                continue;
            }
            // A device that has just been removed has no filter either.
            let Ok(name) = nix::net::if_::if_indextoname(filter.ifindex) else { continue };
            let name = name.to_string_lossy().into_owned();
            self.attach_clsact(hook, &name, filter.ifindex)?;
        }
        Ok(())
    }
}
