//! Counts lost frames on all paths of a connectivity test.
//!
//! The evidence is the number of *gaps*: runs of lost frames that an answer follows. So a burst or a
//! short outage counts once, and a node that dies does not count. Each path first gets enough frames
//! to show a gap if it is lossy. A path with a gap then gets more, until it has [`LOSSY_GAPS`] or
//! [`FRAMES_MAX`]. On a path with 300 first frames, the chance to reach these gaps is:
//!
//! | loss of round trips | 0.1 % | 0.2 % | 1 %  | 2 %    | 3 %     |
//! |---------------------|-------|-------|------|--------|---------|
//! | chance              | 0     | 0.1 % | 85 % | 99.8 % | 99.99 % |
//!
//! Both nodes of a pair count, and either result is enough. The first frames of both still miss
//! 3 % less than once in 1,000 tests with 50 nodes.

use std::time::Duration;

use swarmnet_ebpf::abi::{PROBE_REQUEST, Probe};
use swarmnet_ebpf::map::{MapError, Probes};
use swarmnet_model::NodeId;
use swarmnet_model::diagnostics::connectivity::{LOSSY_GAPS, PathFound};
use swarmnet_model::view::Peer;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use super::frame::{SIZE_MIN, datagram};
use super::path::{PathProber, TIMEOUT, TestSettings, nonce};

/// First frames of all paths together, and the bounds of each path's share.
const FIRST_FRAMES_OF_NODE: usize = 6_000;
const FIRST_FRAMES_MIN: usize = 40;
const FIRST_FRAMES_MAX: usize = 300;
/// Frames of a path with a gap. [`LOSSY_GAPS`] of them are 0.7 %.
const FRAMES_MAX: usize = 1_400;
/// Unanswered frames in a row after which a path gets no more.
const SILENT_FRAMES: usize = 50;
/// Frames that are sent together, and the time until the next ones. A node thus sends 2,500 frames a
/// second: less than its peers answer, and less than the map `probes` holds for [`TIMEOUT`].
const BATCH: usize = 10;
const BATCH_PERIOD: Duration = Duration::from_millis(4);
/// Shortest time between two batches on one path.
const ROUND_PERIOD: Duration = Duration::from_millis(10);
/// Longest time of sending; with [`TIMEOUT`], it ends before a health check stops waiting.
const SENDING_BOUND: Duration = Duration::from_secs(5);

/// Whether each frame of a path was answered, in the order of sending.
#[derive(Default)]
struct Answers(Vec<bool>);

impl Answers {
    /// Returns the frames up to the last answer. Later ones are under way, or the peer is gone.
    fn settled(&self) -> &[bool] {
        let last = self.0.iter().rposition(|is_answered| *is_answered);
        &self.0[..last.map_or(0, |index| index + 1)]
    }

    fn gaps(&self) -> u32 {
        saturated(self.0.windows(2).filter(|pair| !pair[0] && pair[1]).count())
    }

    fn needs_more(&self, first_frames: usize) -> bool {
        let sent = self.0.len();
        let gaps = self.gaps();
        let wanted = if gaps == 0 { first_frames } else { FRAMES_MAX };
        sent < wanted && gaps < LOSSY_GAPS && sent - self.settled().len() < SILENT_FRAMES
    }
}

fn saturated(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// Frame that has an entry in the map `probes`.
struct AwaitedFrame {
    index: usize,
    nonce: u64,
    deadline: Instant,
}

/// Path whose frames are counted.
pub(super) struct CountedPath<'a> {
    to: NodeId,
    prober: PathProber<'a>,
    answers: Answers,
    awaited: Vec<AwaitedFrame>,
}

impl CountedPath<'_> {
    async fn send_batch(&mut self) -> Result<(), MapError> {
        for _ in 0..BATCH {
            let nonce = nonce();
            let waiting = Probe { node: self.prober.node, pad: 0, answered_ns: 0 };
            self.prober.maps.set::<Probes>(&nonce, &waiting)?;
            let datagram = datagram(PROBE_REQUEST, self.prober.test, nonce, SIZE_MIN);
            // A frame that the system refuses is lost like any other.
            let _ = self.prober.socket.send(&datagram).await;
            let deadline = Instant::now() + TIMEOUT;
            self.awaited.push(AwaitedFrame { index: self.answers.0.len(), nonce, deadline });
            self.answers.0.push(false);
        }
        Ok(())
    }

    fn collect_answers(&mut self) -> Result<(), MapError> {
        // The clock is read first, so that a delay of this process loses no frame.
        let now = Instant::now();
        for frame in std::mem::take(&mut self.awaited) {
            let probe = self.prober.maps.get::<Probes>(&frame.nonce)?.unwrap_or_default();
            let is_answered = probe.answered_ns != 0;
            if is_answered || now >= frame.deadline {
                self.answers.0[frame.index] = is_answered;
                self.prober.maps.delete::<Probes>(&frame.nonce)?;
            } else {
                self.awaited.push(frame);
            }
        }
        Ok(())
    }

    /// Replaces the few frames of this path's result with the counted ones, if both have answers.
    pub(super) fn add_to(&self, results: &mut [PathFound]) {
        let settled = self.answers.settled();
        if let Some(found) = results.iter_mut().find(|found| found.to == self.to)
            && found.answered > 0
            && !settled.is_empty()
        {
            found.sent = saturated(settled.len());
            found.answered = saturated(settled.iter().filter(|is_answered| **is_answered).count());
            found.gaps = self.answers.gaps();
        }
    }
}

/// Opens the paths to these peers. The test of a path reports why it cannot be opened.
pub(super) async fn open<'a>(settings: &'a TestSettings, peers: &[Peer]) -> Vec<CountedPath<'a>> {
    let mut paths = Vec::new();
    for peer in peers {
        let Some(node) = settings.node_of(peer) else { continue };
        let Ok(prober) = PathProber::open(settings, peer, node).await else { continue };
        let to = peer.node_id.clone();
        paths.push(CountedPath { to, prober, answers: Answers::default(), awaited: Vec::new() });
    }
    paths
}

/// Sends batches on the paths in turn, until each has enough frames or the time is over.
pub(super) async fn count(paths: &mut [CountedPath<'_>]) -> Result<(), MapError> {
    let share = FIRST_FRAMES_OF_NODE / paths.len().max(1);
    let first_frames = share.clamp(FIRST_FRAMES_MIN, FIRST_FRAMES_MAX);
    let deadline = Instant::now() + SENDING_BOUND;
    let mut turns = interval(BATCH_PERIOD);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let next_round = Instant::now() + ROUND_PERIOD;
        let mut is_waiting = false;
        for path in &mut *paths {
            path.collect_answers()?;
            if Instant::now() < deadline && path.answers.needs_more(first_frames) {
                turns.tick().await;
                path.send_batch().await?;
            }
            is_waiting |= !path.awaited.is_empty();
        }
        if !is_waiting {
            return Ok(());
        }
        sleep_until(next_round).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the answers on a path that loses the frames for whose index `is_lost` is true.
    fn counted(first_frames: usize, mut is_lost: impl FnMut(usize) -> bool) -> Answers {
        let mut answers = Answers::default();
        while answers.needs_more(first_frames) {
            let sent = answers.0.len();
            answers.0.extend((sent..sent + BATCH).map(|index| !is_lost(index)));
        }
        answers
    }

    /// Returns the number of 2,000 tests in which either node of a pair finds its path lossy.
    fn lossy_tests(nodes: usize, lost_per_mille: u64) -> usize {
        let first_frames = (FIRST_FRAMES_OF_NODE / (nodes - 1)).min(FIRST_FRAMES_MAX);
        let mut random = 1_u64;
        let mut is_lost = |_: usize| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 33) % 1_000 < lost_per_mille
        };
        let mut is_lossy = || counted(first_frames, &mut is_lost).gaps() >= LOSSY_GAPS;
        (0..2_000).filter(|_| (0..2).any(|_| is_lossy())).count()
    }

    #[test]
    fn random_loss_is_found_from_one_percent_on() {
        assert_eq!(lossy_tests(3, 30), 2_000);
        assert!(lossy_tests(50, 30) >= 1_998);
        assert!(lossy_tests(3, 10) >= 1_900);
    }

    #[test]
    fn a_good_path_gets_only_the_first_frames() {
        assert_eq!(counted(300, |_| false).0.len(), 300);
    }

    #[test]
    fn a_stray_loss_or_a_short_outage_is_one_gap() {
        assert_eq!(counted(300, |index| index == 7).gaps(), 1);
        assert_eq!(counted(300, |index| (100..140).contains(&index)).gaps(), 1);
    }

    #[test]
    fn a_node_that_dies_has_lost_nothing() {
        let answers = counted(300, |index| index >= 100);
        assert_eq!((answers.0.len(), answers.settled().len(), answers.gaps()), (150, 100, 0));
    }
}
