//! Network cards like virtio's: two tap devices with a cable between them.
//!
//! A veth pair passes a GSO packet with unfinished checksums as it is, which hides wrong offload
//! metadata. Here the host's `eth0` describes each packet in a virtio header, and the kernel refuses a
//! wrong header as for a hypervisor. The switch's ports have no offloads, so packets leave the switch as
//! segments with checksums. The receiving host verifies the segments, and merges them (GRO).
#![expect(unsafe_code, reason = "the ioctls of tap devices are not in nix")]

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use nix::errno::Errno;
use nix::libc;

use crate::namespace;
use crate::spec::{Lab, SWITCH};

/// Length of `virtio_net_hdr_v1_hash_tunnel`.
const HEADER_BYTES: libc::c_int = 24;
/// Flag of the header that would spare the receiver the checksum.
const DATA_VALID: u8 = 2;
const OFFLOADS: libc::c_uint = libc::TUN_F_CSUM | libc::TUN_F_TSO4 | libc::TUN_F_TSO6;
/// `TUN_F_UDP_TUNNEL_GSO` and `TUN_F_UDP_TUNNEL_GSO_CSUM`, since Linux 6.17.
const TUNNEL_OFFLOADS: libc::c_uint = 0x180;

/// Both ends of a host's cable.
pub(crate) struct Cable([Arc<File>; 2]);

impl Cable {
    /// Opens the tap devices that `switch::plug` has made; leaves the caller in the host's network namespace.
    pub(crate) fn open(lab: &Lab, host: &str) -> Result<Self> {
        namespace::enter_network(&lab.netns(SWITCH))?;
        let port = open_tap(host, 0)?;
        crate::command::run("ethtool", &["--features", host, "tx", "off"])?;
        namespace::enter_network(&lab.netns(host))?;
        Ok(Self([port, open_tap("eth0", libc::IFF_NAPI)?].map(Arc::new)))
    }

    /// Carries frames in both directions until the process ends.
    pub(crate) fn start(self) {
        let [port, card] = self.0;
        for (from, to) in [(Arc::clone(&port), Arc::clone(&card)), (card, port)] {
            std::thread::spawn(move || carry(&from, &to));
        }
    }
}

fn carry(mut from: &File, mut to: &File) {
    let mut frame = vec![0; 1 << 17];
    loop {
        let carried = from.read(&mut frame).and_then(|length| {
            frame[0] &= !DATA_VALID;
            to.write(&frame[..length])
        });
        match carried.map_err(|error| error.raw_os_error()) {
            Err(Some(libc::EINVAL)) => eprintln!("refused frame: {:02x?}", &frame[..24]),
            // The device has been removed.
            Err(Some(libc::EBADFD)) => return,
            Ok(_) | Err(_) => {}
        }
    }
}

fn open_tap(name: &str, flags: libc::c_int) -> Result<File> {
    let tap = File::options()
        .read(true)
        .write(true)
        .open("/dev/net/tun")
        .context("opening /dev/net/tun")?;
    let flags = u16::try_from(libc::IFF_TAP | libc::IFF_NO_PI | libc::IFF_VNET_HDR | flags)?;
    let mut request = [0; size_of::<libc::ifreq>()];
    request[..name.len()].copy_from_slice(name.as_bytes());
    request[libc::IFNAMSIZ..][..2].copy_from_slice(&flags.to_ne_bytes());
    let fd = tap.as_raw_fd();
    // SAFETY: the request has the size of an `ifreq`, and lives until the call returns.
    Errno::result(unsafe { libc::ioctl(fd, libc::TUNSETIFF, request.as_mut_ptr()) })?;
    // SAFETY: the call reads an integer.
    Errno::result(unsafe { libc::ioctl(fd, libc::TUNSETVNETHDRSZ, &HEADER_BYTES) })?;
    // SAFETY: the argument is no pointer.
    let offer = |offloads: libc::c_uint| {
        Errno::result(unsafe {
            libc::ioctl(fd, libc::TUNSETOFFLOAD, libc::c_ulong::from(offloads))
        })
    };
    if offer(OFFLOADS | TUNNEL_OFFLOADS).is_err() {
        eprintln!("{name} has no tunnel offload, which needs Linux 6.17");
        offer(OFFLOADS)?;
    }
    Ok(tap)
}
