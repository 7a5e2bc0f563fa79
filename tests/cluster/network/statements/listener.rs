//! A listener on the wire: this binary, run on a host of the lab.

use std::io::Read as _;
use std::os::fd::AsRawFd as _;
use std::process::{Child, ExitCode};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike as _};

use crate::lab::Lab;

/// First word on the command line that makes this binary a listener.
pub(crate) const VERB: &str = "listen-to-the-wire";

/// Listens until its input ends: `PORT WORD`; prints how many TCP frames of the port had data, and how many the word.
pub(crate) fn listen(words: &[String]) -> ExitCode {
    let [port, word] = words else { panic!("usage: {VERB} PORT WORD") };
    let port: u16 = port.parse().expect("a port");
    let socket =
        socket(AddressFamily::Packet, SockType::Raw, SockFlag::empty(), SockProtocol::EthAll)
            .unwrap();
    setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::milliseconds(100)).unwrap();
    let ended = AtomicBool::new(false);
    let (mut heard, mut clear) = (0, 0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let _ended = std::io::stdin().read_to_end(&mut Vec::new());
            ended.store(true, Ordering::Relaxed);
        });
        println!("ready");
        let mut frame = vec![0; 65_536];
        while !ended.load(Ordering::Relaxed) {
            let Ok(length) = recv(socket.as_raw_fd(), &mut frame, MsgFlags::empty()) else {
                continue;
            };
            let Some(data) = tcp_data(&frame[..length], port) else { continue };
            heard += 1;
            clear += u32::from(data.windows(word.len()).any(|part| part == word.as_bytes()));
        }
    });
    println!("{heard} {clear}");
    ExitCode::SUCCESS
}

/// Returns the data of a TCP frame to or from a port; `None` for other frames and without data.
fn tcp_data(frame: &[u8], port: u16) -> Option<&[u8]> {
    let packet = frame.get(14..).filter(|_| frame[12..14] == [8, 0])?;
    let head = usize::from(packet.first()? & 0x0f) * 4;
    let segment = packet.get(head..).filter(|_| packet[9] == 6)?;
    let ports = [segment.get(..2)?, segment.get(2..4)?];
    let data = segment.get(usize::from(segment.get(12)? >> 4) * 4..)?;
    (ports.contains(&&port.to_be_bytes()[..]) && !data.is_empty()).then_some(data)
}

/// A listener on a host.
pub(super) struct Listener(Child);

impl Listener {
    /// Starts one; returns when it listens.
    pub(super) fn start(lab: &Lab, host: &str, port: &str, word: &str) -> Self {
        let own = std::env::current_exe().unwrap();
        let mut child = lab.spawn(host, &[own.to_str().unwrap(), VERB, port, word]);
        let mut ready = [0; 6];
        child.stdout.as_mut().unwrap().read_exact(&mut ready).unwrap();
        assert_eq!(&ready, b"ready\n");
        Self(child)
    }

    /// Ends it; returns the numbers of frames with data and with the word.
    pub(super) fn heard(mut self) -> (u32, u32) {
        drop(self.0.stdin.take());
        let output = self.0.wait_with_output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let (heard, clear) = text.trim().split_once(' ').expect("two numbers");
        (heard.parse().unwrap(), clear.parse().unwrap())
    }
}
