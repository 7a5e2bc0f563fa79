//! Thread that reads the programs' reports of inserts, and lets tables grow. It sleeps while no report comes.

use std::collections::BTreeMap;
use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle, ScopedJoinHandle};

use aya::maps::{MapData, RingBuf};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::maps::KernelMaps;
use crate::abi::INSERTS_PER_REPORT;
use crate::map::MapId;

/// Running thread; it ends with this handle.
pub(crate) struct ReportReader(Option<(PipeWriter, JoinHandle<()>)>);

impl ReportReader {
    pub(crate) fn start(ebpf: &mut aya::Ebpf, maps: Arc<KernelMaps>) -> io::Result<Self> {
        let reports = ebpf.take_map("inserts").ok_or(io::ErrorKind::NotFound)?;
        let reports = RingBuf::try_from(reports).map_err(io::Error::other)?;
        let (stopped, stop) = io::pipe()?;
        let thread = Builder::new().name("table-growth".to_owned());
        Ok(Self(Some((stop, thread.spawn(move || read(reports, &maps, &stopped))?))))
    }
}

impl Drop for ReportReader {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            _ = thread.join();
        }
    }
}

/// Reads until `stopped` is closed. A burst fills several tables, so each grows on a thread of its own.
fn read(mut reports: RingBuf<MapData>, maps: &KernelMaps, stopped: &PipeReader) {
    std::thread::scope(|scope| {
        let mut growing = BTreeMap::<MapId, ScopedJoinHandle<'_, ()>>::new();
        while await_report(&reports, stopped) {
            growing.retain(|_, thread| !thread.is_finished());
            let Some(id) = reports.next().and_then(|name| table_of(&name)) else { continue };
            if !growing.contains_key(&id)
                && maps.table(id).needs_room_for(INSERTS_PER_REPORT as usize)
            {
                match Builder::new().spawn_scoped(scope, move || maps.grow(id)) {
                    Ok(thread) => _ = growing.insert(id, thread),
                    Err(_) => maps.grow(id),
                }
            }
        }
    });
}

/// Returns false if the thread is to end.
fn await_report(reports: &RingBuf<MapData>, stopped: &PipeReader) -> bool {
    let mut fds = [reports.as_fd(), stopped.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
    // After a signal, the caller finds no report and calls again.
    _ = poll(&mut fds, PollTimeout::NONE);
    fds[1].any() != Some(true)
}

fn table_of(report: &[u8]) -> Option<MapId> {
    let name = report.split(|byte| *byte == 0).next()?;
    MapId::ALL.iter().copied().find(|id| id.name().as_bytes() == name)
}
