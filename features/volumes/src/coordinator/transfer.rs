//! Copies the volumes of a move: twice while their users run, and then what has changed until their stop.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use swarmnet_model::VolumeMove;
use swarmnet_model::volume_move::{
    ChangedFiles, Extent, IncomingCopy, MoveProgress, PassRequest, Purpose, VolumeCommand,
    VolumePass, size_text,
};
use tokio::time::{Instant, sleep};

use super::error::MoveError;
use super::operation::{Facts, Operation, Outcome};
use super::pass;
use super::progress::Progress;

const REPORT_EVERY: Duration = Duration::from_secs(3);
/// Passes after the stop. The first copies, and the second verifies; changed hard links may need a further one.
const FINAL_PASSES_USUAL: u32 = 2;
const FINAL_PASSES_MAX: u32 = 4;

pub(super) struct Transfer<'t> {
    pub(super) operation: &'t Operation<'t>,
    pub(super) progress: &'t Progress,
    pub(super) moved: &'t VolumeMove,
    pub(super) purpose: Purpose,
}

impl Transfer<'_> {
    /// Does all steps before the commit, and returns the time at which the users were told to stop.
    pub(super) async fn run(&self, facts: &Facts) -> Outcome<Instant> {
        let Self { operation, progress, moved, .. } = self;
        let to = operation.host(&moved.to);
        let total = facts.values().map(|volume| volume.bytes).sum();
        for copy in self.copies() {
            operation
                .command::<()>(&moved.to, VolumeCommand::Prepare { copy, bytes: total })
                .await?;
        }
        for (copy, facts) in self.copies().zip(facts.values()) {
            progress.say(format!(
                "copying {} ({}) from {} to {to}",
                copy.volume,
                size_text(facts.bytes),
                operation.host(&moved.from)
            ));
            self.pass(&copy, Extent::All, facts.bytes).await?;
        }
        // A writer has changed more during the long first pass than during this one.
        progress.say("copying recent changes".to_owned());
        let mut expected = Duration::ZERO;
        for copy in self.copies() {
            expected += self.catch_up(&copy).await? * FINAL_PASSES_USUAL;
        }
        progress.say(format!(
            "expected downtime: {:.1} s, plus the time that the tasks need to stop and start",
            expected.as_secs_f64()
        ));

        // A container may have started on the target during the copy.
        operation.check_target(moved, &moved.to).await?;
        progress.say("stopping the tasks".to_owned());
        let stopped_at = Instant::now();
        for warning in operation.stop_users(moved).await? {
            progress.say(warning);
        }
        progress.say("copying the last changes, and verifying".to_owned());
        for copy in self.copies() {
            self.settle(&copy).await?;
        }
        // A standalone writer may have started during the copy, so the source is inspected again.
        for (copy, facts) in
            self.copies().zip(operation.inspect_source(moved, true).await?.into_values())
        {
            let name = copy.volume.clone();
            let activate = VolumeCommand::Activate { copy, labels: facts.labels };
            if let Some(older) = operation.command::<Option<String>>(&moved.to, activate).await? {
                progress.say(format!("the previous content of {name} on {to} is kept as {older}"));
            }
        }
        operation.await_report(moved).await?;
        Ok(stopped_at)
    }

    /// Removes the incomplete copies on the target, and the source's notes about them.
    pub(super) async fn discard(&self) {
        for copy in self.copies() {
            let on =
                |node| self.operation.clean_up(node, VolumeCommand::Discard { copy: copy.clone() });
            tokio::join!(on(&self.moved.from), on(&self.moved.to));
        }
    }

    fn copies(&self) -> impl Iterator<Item = IncomingCopy> {
        self.moved.volumes.iter().map(|volume| IncomingCopy {
            volume: volume.clone(),
            id: self.moved.id.clone(),
            purpose: self.purpose,
        })
    }

    /// Compares all files, and returns the expected time of one pass after the stop.
    async fn catch_up(&self, copy: &IncomingCopy) -> Outcome<Duration> {
        let began = Instant::now();
        self.pass(copy, Extent::Baseline, 0).await?;
        let whole_pass = began.elapsed();
        let began = Instant::now();
        Ok(match self.changes(copy).await? {
            Some(changed) => began.elapsed() + whole_pass * changed.per_mille / 1_000,
            None => whole_pass,
        })
    }

    async fn changes(&self, copy: &IncomingCopy) -> Outcome<Option<ChangedFiles>> {
        self.operation
            .command(&self.moved.from, VolumeCommand::Changes { copy: copy.clone() })
            .await
    }

    /// Repeats passes until one finds no difference. Together with the baseline, it has compared every byte.
    async fn settle(&self, copy: &IncomingCopy) -> Outcome {
        // The extent only grows, because the baseline does not know what these passes have written.
        let mut extent = Extent::Only(BTreeSet::new());
        for _ in 0..FINAL_PASSES_MAX {
            if let Extent::Only(paths) = &mut extent {
                match self.changes(copy).await? {
                    Some(changed) => paths.extend(changed.paths),
                    None => extent = Extent::All,
                }
            }
            if self.pass(copy, extent.clone(), 0).await? == 0 {
                return Ok(());
            }
        }
        Err(MoveError::KeepsDiffering)
    }

    /// Makes a pass over a volume, and returns the number of changes. Shows progress if `total` is known.
    async fn pass(&self, copy: &IncomingCopy, extent: Extent, total: u64) -> Outcome<u64> {
        let Self { operation, moved, .. } = self;
        let request = PassRequest { copy: copy.clone(), extent };
        let (source, target) = tokio::try_join!(
            operation.begin_pass(&moved.from, VolumePass::Send(request.clone())),
            operation.begin_pass(&moved.to, VolumePass::Receive(request)),
        )?;
        let sent = AtomicU64::new(0);
        let hosts = [&moved.from, &moved.to].map(|node| operation.host(node));
        tokio::select! {
            outcome = pass::carry(source, target, &sent, hosts.each_ref().map(String::as_str)) => outcome,
            never = self.report_progress(&sent, total) => never,
        }
    }

    /// Reports the bytes of a pass until it is dropped.
    async fn report_progress(&self, sent: &AtomicU64, total: u64) -> ! {
        loop {
            sleep(REPORT_EVERY).await;
            if total > 0 {
                let bytes = sent.load(Ordering::Relaxed).min(total);
                self.progress.show(MoveProgress::Sent { bytes, total });
            }
        }
    }
}
