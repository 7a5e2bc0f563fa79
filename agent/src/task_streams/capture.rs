//! Capture on this node: follows the selected tasks, with a thread and a packet socket for each.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt as _;
use swarmnet_ebpf::netns;
use swarmnet_model::diagnostics::task_stream::{
    CaptureCommand, CapturePeer, Packet, Record, SLL_BYTES,
};
use swarmnet_model::view::owners::{Owner, Owners};
use swarmnet_model::view::{assigned, tasks};
use swarmnet_model::{Clock, Task, Timestamp};
use tokio::io::{AsyncReadExt as _, DuplexStream, split};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::codec::{FramedWrite, LengthDelimitedCodec};
use tokio_util::sync::CancellationToken;

use super::packet_socket::{Captured, PacketSocket};
use super::sandboxes::{Sandbox, Sandboxes};

/// Interval of the search for new tasks, and of the reports of drops.
const INTERVAL: Duration = Duration::from_millis(100);
const RECORDS_QUEUED_MAX: usize = 32;

struct Capture {
    sandboxes: Sandboxes,
    clock: Arc<dyn Clock>,
    command: CaptureCommand,
    owners: RwLock<Owners>,
    records: mpsc::Sender<Bytes>,
    stop: CancellationToken,
}

/// Sends records until the client's half-close, and then the rest of them.
pub(super) async fn run(
    sandboxes: Sandboxes,
    clock: Arc<dyn Clock>,
    command: CaptureCommand,
    client: DuplexStream,
) -> io::Result<()> {
    let (mut from_client, to_client) = split(client);
    let (records, queue) = mpsc::channel(RECORDS_QUEUED_MAX);
    let (owners, stop) = Default::default();
    let capture = Arc::new(Capture { sandboxes, clock, command, owners, records, stop });
    let following = async move {
        let _stops_the_threads = capture.stop.clone().drop_guard();
        tokio::select! {
            _closed = from_client.read_u8() => {}
            () = capture.follow() => {}
        }
        Ok(())
    };
    let sending = ReceiverStream::new(queue)
        .map(Ok)
        .forward(FramedWrite::new(to_client, LengthDelimitedCodec::new()));
    tokio::try_join!(following, sending).map(drop)
}

impl Capture {
    /// Starts a thread for each new task, until the agent stops.
    async fn follow(self: &Arc<Self>) {
        let views = &self.sandboxes.views;
        let mut view = Arc::default();
        let mut tried = BTreeSet::new();
        while views.has_changed().is_ok() {
            let before = std::mem::replace(&mut view, Arc::clone(&views.borrow().view));
            if !Arc::ptr_eq(&before, &view) {
                self.owners.write().unwrap_or_else(PoisonError::into_inner).update(&view);
                tried.retain(|id| assigned(&view, id).is_some());
            }
            let new = tasks(&view).map(|assigned| &assigned.task).filter(|task| {
                self.command.tasks.selects(task)
                    && !tried.contains(&task.id)
                    && self.sandboxes.container(&task.id).is_some()
            });
            for task in Vec::from_iter(new.cloned()) {
                let Some(sandbox) = self.sandboxes.open(&task.id).await.transpose() else {
                    continue;
                };
                tried.insert(task.id.clone());
                if let Err(error) = sandbox
                    .map_err(|error| io::Error::other(error.message))
                    .and_then(|sandbox| self.start(Arc::clone(&task), sandbox))
                {
                    let _client_is_gone =
                        self.records.send(gap(&task, &error).encode(&[]).into()).await;
                }
            }
            sleep(INTERVAL).await;
        }
    }

    /// Starts a thread, because a busy task must not hold up the heartbeats, and closing a packet socket blocks.
    fn start(self: &Arc<Self>, task: Arc<Task>, sandbox: Sandbox) -> io::Result<()> {
        let capture = Arc::clone(self);
        let work = move || {
            capture
                .read_task(&task, &sandbox)
                .or_else(|error| capture.send(&gap(&task, &error), &[]))
        };
        std::thread::Builder::new().name("capture".to_owned()).spawn(work).map(drop)
    }

    fn read_task(&self, task: &Task, sandbox: &Sandbox) -> io::Result<()> {
        // There, the capture would see its own stream, without end.
        if netns::inside(&sandbox.netns, netns::current_cookie)? == netns::current_cookie()? {
            return Err(io::Error::other("it is on the host's network; use tcpdump on its node"));
        }
        let mut socket = netns::inside(&sandbox.netns, || PacketSocket::open(self.command.port))?;
        let gateway = self
            .sandboxes
            .reporter
            .status(&task.id)
            .and_then(|status| status.gateway)
            .map(IpAddr::V4);
        self.send(
            &Record::Started {
                task: task.id.clone(),
                name: task.name(),
                node: self.sandboxes.hostname.clone(),
            },
            &[],
        )?;
        while !self.stop.is_cancelled() && self.sandboxes.container(&task.id).is_some() {
            let began = Instant::now();
            while began.elapsed() < INTERVAL
                && let Some(packet) = socket.read()?
            {
                self.send_packet(task, gateway, &packet)?;
            }
            self.report_drops(task, socket.dropped()?)?;
        }
        socket.stop()?;
        while let Some(packet) = socket.read()? {
            self.send_packet(task, gateway, &packet)?;
        }
        self.report_drops(task, socket.dropped()?)?;
        // A count of 0 is sent only here: it tells the command that the task's records are complete.
        self.send_drops(task, 0)
    }

    fn send_packet(
        &self,
        task: &Task,
        gateway: Option<IpAddr>,
        packet: &Captured<'_>,
    ) -> io::Result<()> {
        let Captured { time, length, is_outgoing, bytes } = *packet;
        let ends = addresses(bytes);
        let owners = self.owners.read().unwrap_or_else(PoisonError::into_inner);
        let owner = |address| owners.get(&task.attachments, address);
        let far_end = ends.map(|ends| ends[usize::from(is_outgoing)]);
        if !self.command.peer.as_ref().is_none_or(|peer| {
            far_end.is_some_and(|address| is_peer(peer, address, owner(address)))
        }) {
            return Ok(());
        }
        let name = |address| {
            Some((
                address,
                if gateway == Some(address) { task.name() } else { owner(address)?.name.clone() },
            ))
        };
        let names = ends.into_iter().flatten().filter_map(name).collect();
        // The send may wait for a slow reader.
        drop(owners);
        self.send(
            &Record::Packet(Packet { task: task.id.clone(), time, length, is_outgoing, names }),
            bytes,
        )
    }

    fn report_drops(&self, task: &Task, packets: u32) -> io::Result<()> {
        if packets == 0 { Ok(()) } else { self.send_drops(task, packets) }
    }

    fn send_drops(&self, task: &Task, packets: u32) -> io::Result<()> {
        self.send(
            &Record::Dropped {
                task: task.id.clone(),
                time: self.clock.now().since(Timestamp(0)),
                packets,
            },
            &[],
        )
    }

    fn send(&self, record: &Record, packet: &[u8]) -> io::Result<()> {
        self.records.blocking_send(record.encode(packet).into()).map_err(io::Error::other)
    }
}

fn gap(task: &Task, error: &io::Error) -> Record {
    Record::Gap(format!("{} is not captured: {error}", task.name()))
}

fn is_peer(peer: &CapturePeer, address: IpAddr, owner: Option<&Owner>) -> bool {
    match peer {
        CapturePeer::Prefix(prefix) => prefix.contains(address),
        CapturePeer::Name(name) => {
            owner.is_some_and(|owner| owner.name == *name || owner.service.as_ref() == Some(name))
        }
    }
}

/// Returns source and destination of an IP packet.
fn addresses(bytes: &[u8]) -> Option<[IpAddr; 2]> {
    fn pair<const N: usize>(bytes: &[u8]) -> Option<[[u8; N]; 2]> {
        bytes.as_chunks().0.first_chunk().copied()
    }
    match bytes.split_at_checked(SLL_BYTES)? {
        ([.., 0x08, 0x00], ip) => Some(pair::<4>(ip.get(12..)?)?.map(IpAddr::from)),
        ([.., 0x86, 0xdd], ip) => Some(pair::<16>(ip.get(8..)?)?.map(IpAddr::from)),
        _ => None,
    }
}
