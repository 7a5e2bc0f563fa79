//! Offloads of a network device: whether packets leave with checksums or segments that the device, or
//! the network card below it, still has to finish.
#![expect(unsafe_code, reason = "ioctl(SIOCETHTOOL) is not in nix")]

use std::io;
use std::net::UdpSocket;
use std::os::fd::AsRawFd as _;

/// `ioctl` for the settings of a device (linux/sockios.h).
const SIOCETHTOOL: libc::Ioctl = 0x8946;
const ETHTOOL_GTXCSUM: u32 = 0x16;
const ETHTOOL_STXCSUM: u32 = 0x17;
const ETHTOOL_GSTRINGS: u32 = 0x1b;
const ETHTOOL_GFEATURES: u32 = 0x3a;
const ETHTOOL_SFEATURES: u32 = 0x3b;
const ETH_SS_FEATURES: u32 = 4;
/// Room for the names of features; Linux has 64.
const FEATURES_MAX: usize = 256;

/// `struct ethtool_gstrings`.
#[repr(C)]
struct FeatureNames {
    command: u32,
    set: u32,
    count: u32,
    names: [[u8; 32]; FEATURES_MAX],
}

/// `struct ethtool_gfeatures`; each block has the available, requested, active and fixed bits.
#[repr(C)]
struct FeatureStates {
    command: u32,
    count: u32,
    blocks: [[u32; 4]; FEATURES_MAX / 32],
}

/// `struct ethtool_sfeatures`; each block has the bits to change, and their new values.
#[repr(C)]
struct FeatureChange {
    command: u32,
    count: u32,
    blocks: [[u32; 2]; FEATURES_MAX / 32],
}

/// `struct ethtool_value`.
#[repr(C)]
struct Setting {
    command: u32,
    value: u32,
}

/// Returns true if the device takes packets with unfinished checksums.
///
/// # Errors
/// The device does not exist.
pub fn has_checksum_offload(device: &str) -> io::Result<bool> {
    ask(device, Setting { command: ETHTOOL_GTXCSUM, value: 0 }).map(|value| value != 0)
}

/// Switches the offload on or off.
///
/// # Errors
/// The device does not exist, or the process has no right to change it.
pub fn set_checksum_offload(device: &str, on: bool) -> io::Result<()> {
    ask(device, Setting { command: ETHTOOL_STXCSUM, value: on.into() }).map(drop)
}

/// Returns true if the device takes GSO packets with the marks of a UDP tunnel.
///
/// # Errors
/// The device does not exist.
pub fn has_tunnel_segmentation(device: &str) -> io::Result<bool> {
    let (bit, count) = find_tunnel_segmentation(device)?;
    let mut states =
        FeatureStates { command: ETHTOOL_GFEATURES, count, blocks: Default::default() };
    ethtool(device, &mut states)?;
    let [_, _, active, _] = states.blocks[bit / 32];
    Ok(active & (1 << (bit % 32)) != 0)
}

/// Lets the kernel segment GSO packets with the marks of a UDP tunnel before the device gets them.
///
/// # Errors
/// The device does not exist, or the process has no right to change it.
pub fn disable_tunnel_segmentation(device: &str) -> io::Result<()> {
    let (bit, count) = find_tunnel_segmentation(device)?;
    let mut change =
        FeatureChange { command: ETHTOOL_SFEATURES, count, blocks: Default::default() };
    change.blocks[bit / 32] = [1 << (bit % 32), 0];
    ethtool(device, &mut change)
}

/// Returns the number of the feature, which differs between kernels, and the number of blocks of features.
fn find_tunnel_segmentation(device: &str) -> io::Result<(usize, u32)> {
    let mut known = FeatureNames {
        command: ETHTOOL_GSTRINGS,
        set: ETH_SS_FEATURES,
        count: 0,
        names: [[0; 32]; FEATURES_MAX],
    };
    ethtool(device, &mut known)?;
    let bit = known.names.iter().position(|name| name.starts_with(b"tx-udp_tnl-segmentation\0"));
    Ok((bit.ok_or(io::ErrorKind::Unsupported)?, known.count.div_ceil(32)))
}

fn ask(device: &str, mut setting: Setting) -> io::Result<u32> {
    ethtool(device, &mut setting).map(|()| setting.value)
}

/// Sends a command; `setting` is one of the structs above.
fn ethtool<T>(device: &str, setting: &mut T) -> io::Result<()> {
    let socket = UdpSocket::bind(("0.0.0.0", 0))?;
    // SAFETY: all members of `ifreq` are valid if their bytes are zero.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    if device.len() >= request.ifr_name.len() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    for (to, byte) in request.ifr_name.iter_mut().zip(device.bytes()) {
        *to = libc::c_char::from_ne_bytes([byte]);
    }
    request.ifr_ifru.ifru_data = std::ptr::from_mut(setting).cast();
    // SAFETY: the request and the setting that it names live until the call returns.
    match unsafe { libc::ioctl(socket.as_raw_fd(), SIOCETHTOOL, &raw mut request) } {
        0.. => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
