//! Ring buffer in which the programs report the outcomes of connections.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::{Mutex, PoisonError};

use aya::maps::{MapData, RingBuf};

use crate::abi::{Outcome, Plain as _};

/// More records than the ring holds; ends a read while the programs keep writing.
const RECORDS_MAX: usize = 2_048;

/// Reading end of the ring. It is not pinned, so only the process that has loaded the programs has it.
pub struct OutcomeRing(Mutex<RingBuf<MapData>>);

impl OutcomeRing {
    pub(crate) fn open(ebpf: &mut aya::Ebpf) -> io::Result<Self> {
        let map = ebpf.take_map("outcomes").ok_or(io::ErrorKind::NotFound)?;
        Ok(Self(Mutex::new(RingBuf::try_from(map).map_err(io::Error::other)?)))
    }

    /// Returns a descriptor that becomes readable when the empty ring gets a record.
    ///
    /// # Errors
    /// The process has no free descriptor.
    pub fn signal(&self) -> io::Result<OwnedFd> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).as_fd().try_clone_to_owned()
    }

    /// Removes the waiting records and returns them, the oldest first.
    pub fn take(&self) -> Vec<Outcome> {
        let mut ring = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut outcomes = Vec::new();
        while outcomes.len() < RECORDS_MAX {
            let Some(record) = ring.next() else { break };
            outcomes.extend(Outcome::from_bytes(&record));
        }
        outcomes
    }
}
