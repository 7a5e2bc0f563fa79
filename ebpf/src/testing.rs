//! Runs single programs on a frame (`BPF_PROG_TEST_RUN`), for tests and for packet traces.
//!
//! This needs [`crate::program::Options::test`] or [`Dataplane::for_traces`]: programs loaded so
//! take device and tunnel key from the map `test_run`, and write their action to it instead
//! of redirecting the frame.

use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::sync::PoisonError;

use aya::maps::Map;

use crate::abi::{IntoBytes as _, Plain, TestIn, TestOut};
use crate::map::MapType;
use crate::program::{Dataplane, Hook};
use crate::sys;
use crate::sys::test_run::{TestMode, test_run};

/// Input of a run: the frame, with device and tunnel key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TestFrame {
    /// Bytes from the Ethernet header on, at least 14.
    pub frame: Vec<u8>,
    /// Device and tunnel key.
    pub input: TestIn,
    /// Segment length, if the frame consists of several segments; 0 for a single packet.
    pub gso_size: u32,
}

/// Result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunOutcome {
    /// `TC_ACT_*`: 0 or -1 pass, 2 drop, 7 redirect.
    pub verdict: u32,
    /// Frame after the run.
    pub frame: Vec<u8>,
    /// Redirect of the program, and the drop reasons that it has counted.
    pub out: TestOut,
}

/// Size of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProgramSize {
    /// Name in the object.
    pub name: String,
    /// Number of instructions that the verifier has processed; 0 on kernels before 5.16.
    pub checked: u32,
    /// Size of the BPF code in bytes.
    pub bytes: u32,
}

/// Elements of the map `test_run`.
const TEST_IN: u32 = 0;
const TEST_OUT: u32 = 1;

/// Program that is prepared for test runs.
#[derive(Debug)]
pub struct TestRunner<'a> {
    program: BorrowedFd<'a>,
    /// Map with a [`TestIn`] and a [`TestOut`], in elements that have the size of the latter.
    test_run: std::os::fd::OwnedFd,
    checksum_complete: bool,
}

impl Dataplane {
    /// Prepares a hook's program for runs. With `checksum_complete`, frames come with the checksum
    /// of the whole packet, as from some NICs, and the run fails if the program leaves it wrong
    /// (see [`crate::features::can_verify_packet_checksums`]).
    ///
    /// # Errors
    /// The object lacks the program, or was loaded without [`crate::program::Options::test`].
    pub fn runner(&self, hook: Hook, checksum_complete: bool) -> io::Result<TestRunner<'_>> {
        let program = self.programs.get(hook.program()).ok_or(io::ErrorKind::NotFound)?.as_fd();
        Ok(TestRunner { program, test_run: self.array("test_run")?, checksum_complete })
    }

    /// Returns the sizes of all programs.
    ///
    /// # Errors
    /// The kernel does not describe a program.
    pub fn costs(&self) -> io::Result<Vec<ProgramSize>> {
        let cost = |name: &String| {
            let info = self.info(name)?;
            Ok(ProgramSize {
                name: name.clone(),
                checked: info.verified_instruction_count().unwrap_or(0),
                bytes: info.size_translated().unwrap_or(0),
            })
        };
        self.programs.keys().map(cost).collect()
    }

    /// Empties all maps of a preallocated data plane. Loading again would take the verifier far longer.
    ///
    /// # Errors
    /// The kernel refused.
    pub fn clear_maps(&self) -> io::Result<()> {
        let cpus = aya::util::nr_cpus().map_err(|(_, error)| error)?.get() as usize;
        let ebpf = self.ebpf.lock().unwrap_or_else(PoisonError::into_inner);
        // Sections of the object, such as `.rodata`, are maps of constants.
        ebpf.maps().filter(|(name, _)| !name.starts_with('.')).try_for_each(|(_, map)| {
            if let Map::Array(data) | Map::PerCpuArray(data) = map {
                zero_array(data.fd().as_fd(), cpus)
            } else if let Map::HashMap(data)
            | Map::LruHashMap(data)
            | Map::PerCpuHashMap(data)
            | Map::LpmTrie(data) = map
            {
                delete_all(data.fd().as_fd())
            } else if let Map::ArrayOfMaps(outer) = map {
                let table =
                    sys::map_by_id(sys::inner_map_id(outer.fd().as_fd(), crate::abi::OUTER_MAIN)?)?;
                let is_array = sys::map_info(table.as_fd())?.kind == MapType::Array as u32;
                if is_array { zero_array(table.as_fd(), 1) } else { delete_all(table.as_fd()) }
            } else {
                Err(io::ErrorKind::Unsupported.into())
            }
        })
    }

    fn array(&self, name: &str) -> io::Result<std::os::fd::OwnedFd> {
        let ebpf = self.ebpf.lock().unwrap_or_else(PoisonError::into_inner);
        match ebpf.map(name) {
            Some(Map::Array(data)) => data.fd().as_fd().try_clone_to_owned(),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

fn zero_array(map: BorrowedFd<'_>, cpus: usize) -> io::Result<()> {
    let info = sys::map_info(map)?;
    let keys: Vec<u8> = (0..info.max_entries).flat_map(u32::to_ne_bytes).collect();
    // Enough for a per-CPU array, too.
    let element = (info.value_size as usize).next_multiple_of(8) * cpus;
    let zeros = vec![0; element * info.max_entries as usize];
    sys::map_update_batch(map, &keys, &zeros, info.max_entries).1
}

fn delete_all(map: BorrowedFd<'_>) -> io::Result<()> {
    let mut key = vec![0; sys::map_info(map)?.key_size as usize];
    loop {
        match sys::map_next_key(map, None, &mut key) {
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => return Ok(()),
            found => found.and_then(|()| sys::map_delete(map, &key))?,
        }
    }
}

impl TestRunner<'_> {
    /// Runs the program once.
    ///
    /// # Errors
    /// The kernel refused the run, or the packet's checksum is wrong afterwards.
    pub fn run(&self, arrival: &TestFrame) -> io::Result<RunOutcome> {
        let mut record = arrival.input.as_bytes().to_vec();
        record.resize(size_of::<TestOut>(), 0);
        sys::map_update(self.test_run.as_fd(), TEST_IN.as_bytes(), &record)?;
        sys::map_update(self.test_run.as_fd(), TEST_OUT.as_bytes(), TestOut::default().as_bytes())?;
        let mode =
            TestMode { gso_size: arrival.gso_size, checksum_complete: self.checksum_complete };
        let run = test_run(self.program, &arrival.frame, mode)?;
        sys::map_lookup(self.test_run.as_fd(), TEST_OUT.as_bytes(), &mut record)?;
        let out = TestOut::from_bytes(&record).unwrap_or_default();
        Ok(RunOutcome { verdict: run.retval, frame: run.data, out })
    }
}
