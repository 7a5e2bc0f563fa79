//! `swarmnet debug capture`. Packets go to the standard output or a file, all else to the error output.

mod pcapng;

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::StreamExt as _;
use swarmnet_diagnostics::text::debug::packet_line;
use swarmnet_diagnostics::text::untrusted::plain;
use swarmnet_docker_client::transport::Upgraded;
use swarmnet_model::TaskId;
use swarmnet_model::diagnostics::task_stream::{CaptureRequest, Record};
use tokio::io::{AsyncWriteExt as _, WriteHalf, split};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use tokio_util::sync::CancellationToken;

use crate::cli::CaptureArgs;
use crate::cli::output::stdout;
use crate::command::api::stream;
use pcapng::Pcapng;

/// Tasks in one capture, the replaced ones included.
const TASKS_MAX: u32 = 100_000;

pub(super) fn run(args: &CaptureArgs) -> anyhow::Result<()> {
    // A second thread ends the capture in time while the output blocks.
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?
        .block_on(capture(args))
}

async fn capture(args: &CaptureArgs) -> anyhow::Result<()> {
    let request =
        CaptureRequest { target: args.service.clone(), peer: args.peer.clone(), port: args.port };
    let (from_daemon, to_daemon) =
        split(stream(&args.daemon.socket, "POST /swarm/capture", &request).await?);
    let file = args.write.as_deref().map(Pcapng::create).transpose()?;
    let mut output = Output {
        file,
        tasks: BTreeMap::new(),
        has_gap: false,
        packets: 0,
        count: args.count.map_or(u64::MAX, NonZeroU64::get),
    };
    let (stop, mut stopper) = (CancellationToken::new(), JoinSet::new());
    stopper.spawn(stop_in_time(to_daemon, args.duration, stop.clone()));
    let mut records = FramedRead::new(from_daemon, LengthDelimitedCodec::new());
    while let Some(bytes) = records.next().await {
        let Ok(bytes) = bytes else {
            output.has_gap = true;
            break;
        };
        let (record, packet) =
            Record::decode(&bytes).context("a node has sent an unknown record")?;
        output.take(record, packet)?;
        if output.packets == output.count {
            stop.cancel();
        }
    }
    let dropped: u64 = output.tasks.values().map(|it| it.dropped).sum();
    eprintln!("{} packets captured, {dropped} dropped", output.packets);
    ensure!(stop.is_cancelled(), "the daemon has ended the capture");
    ensure!(!output.tasks.is_empty(), "no task of {} was captured", args.service);
    ensure!(
        output.is_complete(),
        "the capture is incomplete: packets of a task or node are missing"
    );
    Ok(())
}

/// Asks the nodes for their last records; a further signal ends the program without them.
async fn stop_in_time(
    mut daemon: WriteHalf<Upgraded>,
    time: Option<Duration>,
    stop: CancellationToken,
) -> std::io::Result<()> {
    let (mut interrupt, mut terminate) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        () = sleep(time.unwrap_or(Duration::MAX)) => {}
        () = stop.cancelled() => {}
    }
    stop.cancel();
    let _closed_already = daemon.shutdown().await;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    std::process::exit(1)
}

struct Output {
    file: Option<Pcapng>,
    tasks: BTreeMap<TaskId, CapturedTask>,
    has_gap: bool,
    packets: u64,
    count: u64,
}

struct CapturedTask {
    interface: u32,
    name: String,
    dropped: u64,
    /// The task's last record has arrived, which is a count of 0 drops.
    has_ended: bool,
}

impl Output {
    fn is_complete(&self) -> bool {
        !self.has_gap && self.tasks.values().all(|task| task.has_ended)
    }

    fn take(&mut self, record: Record, bytes: &[u8]) -> anyhow::Result<()> {
        const UNKNOWN: &str = "a node has sent a record of an unknown task";
        match record {
            Record::Gap(why) => {
                eprintln!("! {}", plain(&why));
                self.has_gap = true;
            }
            Record::Started { task, name, node } => {
                self.add_task(task, plain(&name), &plain(&node))?
            }
            Record::Packet(_) if self.packets == self.count => {}
            Record::Packet(packet) => {
                let task = self.tasks.get(&packet.task).context(UNKNOWN)?;
                match &mut self.file {
                    Some(file) => file.packet(task.interface, &packet, bytes)?,
                    None => writeln!(
                        stdout(),
                        "{}",
                        plain(&packet_line::of(&task.name, &packet, bytes))
                    )?,
                }
                self.packets += 1;
            }
            Record::Dropped { task, time, packets } => {
                let task = self.tasks.get_mut(&task).context(UNKNOWN)?;
                if task.dropped == 0 && packets > 0 {
                    eprintln!(
                        "! packets of {} arrive faster than they are read, so the capture drops some",
                        task.name
                    );
                }
                task.has_ended = packets == 0;
                task.dropped += u64::from(packets);
                self.file
                    .iter_mut()
                    .try_for_each(|it| it.drops(task.interface, time, task.dropped))?;
            }
        }
        Ok(())
    }

    fn add_task(&mut self, id: TaskId, name: String, node: &str) -> anyhow::Result<()> {
        eprintln!("capturing {name} on {node}");
        // After a gap, a task keeps its interface.
        if !self.tasks.contains_key(&id) {
            let interface = u32::try_from(self.tasks.len())?;
            ensure!(interface < TASKS_MAX, "a capture has at most {TASKS_MAX} tasks");
            self.file
                .iter_mut()
                .try_for_each(|it| it.interface(&name, &format!("{name}.{id} on {node}")))?;
            self.tasks.insert(id, CapturedTask { interface, name, dropped: 0, has_ended: false });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_capture_is_complete_only_with_the_last_record_of_each_task() {
        let task: TaskId = serde_json::from_str("\"t1\"").unwrap();
        let drops = |packets| Record::Dropped { task: task.clone(), time: Duration::ZERO, packets };
        let mut output =
            Output { file: None, tasks: BTreeMap::new(), has_gap: false, packets: 0, count: 1 };
        for (record, is_complete) in [
            (Record::Started { task: task.clone(), name: "web.1".into(), node: "a".into() }, false),
            (drops(3), false),
            (drops(0), true),
            (Record::Gap("packets on b are missing".into()), false),
        ] {
            output.take(record.clone(), &[]).unwrap();
            assert_eq!(output.is_complete(), is_complete, "after {record:?}");
        }
    }
}
