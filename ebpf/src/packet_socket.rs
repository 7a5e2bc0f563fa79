//! Packet sockets for the frames that the agent sends or receives itself.
#![expect(
    unsafe_code,
    reason = "nix can neither make a sockaddr_ll nor read the flags of one interface"
)]

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};

use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};

/// Opens a non-blocking socket that sends whole frames on an interface, and receives those with
/// this ethertype; none with 0.
///
/// # Errors
/// There is no such interface, or the process may not open packet sockets.
pub fn open(ifindex: u32, ethertype: u16) -> io::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(AddressFamily::Packet, SockType::Raw, flags, None)?;
    let (address, length) = address(ifindex, ethertype)?;
    // SAFETY: `address` has this length, and lives during the call.
    let rc = unsafe { libc::bind(socket.as_raw_fd(), std::ptr::from_ref(&address).cast(), length) };
    if rc == 0 { Ok(socket) } else { Err(io::Error::last_os_error()) }
}

/// Sends a frame on any interface, which spares the milliseconds that closing a further socket takes.
///
/// # Errors
/// The interface is gone or down.
pub fn send_on(socket: BorrowedFd<'_>, ifindex: u32, frame: &[u8]) -> io::Result<()> {
    let (address, length) = address(ifindex, 0)?;
    let to = std::ptr::from_ref(&address).cast();
    // SAFETY: `frame` and `address` have these lengths, and live during the call.
    let rc = unsafe {
        libc::sendto(socket.as_raw_fd(), frame.as_ptr().cast(), frame.len(), 0, to, length)
    };
    if rc >= 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn address(ifindex: u32, ethertype: u16) -> io::Result<(libc::sockaddr_ll, libc::socklen_t)> {
    let address = libc::sockaddr_ll {
        sll_family: libc::AF_PACKET.try_into().map_err(io::Error::other)?,
        sll_protocol: ethertype.to_be(),
        sll_ifindex: ifindex.cast_signed(),
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    };
    Ok((address, size_of_val(&address).try_into().map_err(io::Error::other)?))
}

/// True if an interface in the socket's namespace is up and has a carrier. Unlike netlink, these
/// calls do not wait while another program changes an interface.
#[must_use]
pub fn is_running(socket: BorrowedFd<'_>, ifindex: u32) -> bool {
    // SAFETY: zero is a valid `ifreq`; both calls stay within it, and the second one sets the flags.
    unsafe {
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_ifru.ifru_ifindex = ifindex.cast_signed();
        libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFNAME, &raw mut request) == 0
            && libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFFLAGS, &raw mut request) == 0
            && i32::from(request.ifr_ifru.ifru_flags) & libc::IFF_RUNNING != 0
    }
}
