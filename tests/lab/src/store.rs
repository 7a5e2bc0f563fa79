//! What the daemon gives its supervisor to keep, in systemd's way (sd_notify(3)): descriptors with a
//! name, which the next daemon gets with its listening sockets.

use std::collections::BTreeMap;
use std::io::IoSliceMut;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::sync::{Mutex, MutexGuard};

use anyhow::Result;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};

/// Descriptors in one message; the daemon sends them one by one.
const FDS_MAX: usize = 4;

/// The kept descriptors by name.
#[derive(Debug, Default)]
pub(crate) struct Store {
    kept: Mutex<BTreeMap<String, OwnedFd>>,
}

impl Store {
    /// Hears what the daemon tells, keeps what it sends and writes the rest to the supervisor's log.
    pub(crate) fn hear(&self, notifications: &UnixDatagram) {
        while let Ok((text, sent)) = receive(notifications) {
            eprintln!("supervisor: daemon says {}", text.trim().replace('\n', " "));
            let value = |key: &str| {
                let mut lines = text.lines().filter_map(|line| line.split_once('='));
                lines.find(|(name, _)| *name == key).map(|(_, value)| value)
            };
            let Some(name) = value("FDNAME") else { continue };
            if value("FDSTOREREMOVE") == Some("1") {
                self.kept().remove(name);
            } else if value("FDSTORE") == Some("1") {
                self.kept().extend(sent.into_iter().map(|fd| (name.to_owned(), fd)));
            }
        }
    }

    /// Returns copies of all.
    pub(crate) fn copies(&self) -> Result<Vec<(String, OwnedFd)>> {
        let kept = self.kept();
        let copies = kept.iter().map(|(name, fd)| Ok((name.clone(), fd.try_clone()?)));
        copies.collect()
    }

    fn kept(&self) -> MutexGuard<'_, BTreeMap<String, OwnedFd>> {
        self.kept.lock().expect("no thread panics while it holds the lock")
    }
}

fn receive(socket: &UnixDatagram) -> Result<(String, Vec<OwnedFd>)> {
    let mut buffer = [0; 4096];
    let mut room = nix::cmsg_space!([i32; FDS_MAX]);
    let (length, sent) = {
        let mut slices = [IoSliceMut::new(&mut buffer)];
        let flags = MsgFlags::MSG_CMSG_CLOEXEC;
        let message = recvmsg::<()>(socket.as_raw_fd(), &mut slices, Some(&mut room), flags)?;
        let mut sent = Vec::new();
        for part in message.cmsgs()? {
            if let ControlMessageOwned::ScmRights(fds) = part {
                // SAFETY: the kernel has just made them for this process, and nothing else knows them.
                #[expect(unsafe_code, reason = "adopting a descriptor has no safe form")]
                sent.extend(fds.into_iter().map(|fd| unsafe { OwnedFd::from_raw_fd(fd) }));
            }
        }
        (message.bytes, sent)
    };
    Ok((String::from_utf8_lossy(&buffer[..length]).into_owned(), sent))
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::IoSlice;

    use nix::sys::socket::{ControlMessage, sendmsg};

    use super::*;

    #[test]
    fn a_named_upload_is_kept_until_it_is_replaced() {
        let (daemon, supervisor) = UnixDatagram::pair().unwrap();
        let file = File::open("/dev/null").unwrap();
        let send = |text: &str, fds: &[i32]| {
            let (text, fds) = ([IoSlice::new(text.as_bytes())], [ControlMessage::ScmRights(fds)]);
            sendmsg::<()>(daemon.as_raw_fd(), &text, &fds, MsgFlags::empty(), None).unwrap();
        };
        send("READY=1\n", &[]);
        send("FDSTORE=1\nFDNAME=a\nFDPOLL=0\n", &[file.as_raw_fd()]);
        send("FDSTORE=1\nFDNAME=b\n", &[file.as_raw_fd()]);
        send("FDSTORE=1\nFDNAME=b\n", &[file.as_raw_fd()]);
        send("FDSTOREREMOVE=1\nFDNAME=a\n", &[]);
        supervisor.set_nonblocking(true).unwrap();
        let store = Store::default();
        store.hear(&supervisor);
        let names: Vec<_> = store.copies().unwrap().into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["b"]);
    }
}
