//! System calls that run a program on a frame, and that load small programs for such runs. aya's test
//! runs cannot set [`TEST_RUN_CHECKSUM_COMPLETE`], and it loads programs only from object files.

use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};

use super::{addr, addr_mut, bpf, new_fd, raw};

const PROG_LOAD: u32 = 5;
const PROG_TEST_RUN: u32 = 10;
/// `BPF_F_TEST_SKB_CHECKSUM_COMPLETE`.
const TEST_RUN_CHECKSUM_COMPLETE: u32 = 4;

#[repr(C)]
#[derive(Default)]
struct TestAttr {
    prog_fd: u32,
    retval: u32,
    size_in: u32,
    size_out: u32,
    data_in: u64,
    data_out: u64,
    repeat: u32,
    duration: u32,
    ctx_size_in: u32,
    ctx_size_out: u32,
    ctx_in: u64,
    ctx_out: u64,
    flags: u32,
    cpu: u32,
    batch_size: u32,
    pad: u32,
}

#[repr(C)]
struct LoadAttr {
    kind: u32,
    count: u32,
    instructions: u64,
    license: u64,
}

/// BPF instruction without a source register, for a little-endian machine.
#[repr(C)]
pub(crate) struct Instruction {
    code: u8,
    register: u8,
    offset: i16,
    value: i32,
}

impl Instruction {
    pub(crate) const fn new(code: u8, register: u8, value: i32) -> Self {
        Self { code, register, offset: 0, value }
    }
}

/// Loads a tc program that uses no map.
pub(crate) fn classifier_load(instructions: &[Instruction]) -> io::Result<OwnedFd> {
    const SCHED_CLS: u32 = 3;
    let mut attr = LoadAttr {
        kind: SCHED_CLS,
        count: u32::try_from(instructions.len()).map_err(io::Error::other)?,
        instructions: instructions.as_ptr() as u64,
        license: c"GPL".as_ptr() as u64,
    };
    new_fd(PROG_LOAD, &mut attr)
}

/// Outcome of [`test_run`].
#[derive(Debug)]
pub(crate) struct TestRun {
    pub(crate) retval: u32,
    pub(crate) data: Vec<u8>,
}

/// Size of `__sk_buff`, and offset of its field `gso_size`.
const SKB_SIZE: usize = 192;
const SKB_GSO_SIZE: usize = 176;

/// Options of a test run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TestMode {
    /// Segment length, if the frame consists of several segments; 0 for a single packet.
    pub(crate) gso_size: u32,
    /// True if the frame comes with the checksum of the whole packet, as from a NIC that computes
    /// it. If the program leaves this checksum wrong, the run fails with `EBADMSG`.
    pub(crate) checksum_complete: bool,
}

/// Runs a program over a frame.
pub(crate) fn test_run(prog: BorrowedFd<'_>, frame: &[u8], mode: TestMode) -> io::Result<TestRun> {
    let mut data = vec![0_u8; frame.len() + 256];
    let mut skb = [0_u8; SKB_SIZE];
    skb[SKB_GSO_SIZE..SKB_GSO_SIZE + 4].copy_from_slice(&mode.gso_size.to_ne_bytes());
    let size = |len: usize| u32::try_from(len).map_err(io::Error::other);
    let mut attr = TestAttr {
        prog_fd: raw(prog),
        size_in: size(frame.len())?,
        size_out: size(data.len())?,
        data_in: addr(frame),
        data_out: addr_mut(&mut data),
        ctx_in: addr(&skb),
        ctx_size_in: size(SKB_SIZE)?,
        repeat: 1,
        flags: if mode.checksum_complete { TEST_RUN_CHECKSUM_COMPLETE } else { 0 },
        ..Default::default()
    };
    bpf(PROG_TEST_RUN, &mut attr)?;
    data.truncate(attr.size_out as usize);
    Ok(TestRun { retval: attr.retval, data })
}
