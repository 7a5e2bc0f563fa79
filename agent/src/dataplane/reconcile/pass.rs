//! Pass of the reconcile loop: chooses the scope of each round, and repeats rounds until the kernel is as desired.
//!
//! Slow calls about network devices run on their own thread. Meanwhile, the pass applies views that change only maps.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::dataplane::ingress;
use crate::dataplane::kernel::Kernel;
use crate::dataplane::reconcile::memory::{HOST_READ_INTERVAL, QUIET_HOST_READ_INTERVAL};
use crate::dataplane::reconcile::reconciler::Reconciler;
use crate::dataplane::reconcile::result::{RoundError, RoundResult};
use crate::dataplane::reconcile::round::Round;
use crate::dataplane::reconcile::scope::Scope;
use crate::managers::received_view::ReceivedView;

/// Highest number of rounds per pass. A pass needs three: for devices, for the map entries with
/// their indexes, and to see that no change is left.
const ROUNDS_MAX: u32 = 5;

/// Result of a pass: the result of its last round, and whether a sandbox is still to be made.
#[derive(Debug)]
pub struct PassResult {
    pub last: RoundResult,
    pub waits_for_sandbox: bool,
}

/// Pause between the first attempts to bind a port that a closed placeholder still has.
const PREDECESSOR_POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Reconciler {
    /// Reads the host and brings the kernel to the state that the view asks for. A newer view that
    /// comes meanwhile replaces `received`.
    pub async fn pass(&mut self, received: &mut ReceivedView) -> PassResult {
        self.memory.begin();
        self.run(received, true).await
    }

    /// Brings the kernel to a newer view. For a change of services alone, the host is not read.
    pub async fn follow(&mut self, received: &mut ReceivedView) -> PassResult {
        if self.memory.has_read_host(self.host_read_interval()) {
            self.run(received, false).await
        } else {
            self.pass(received).await
        }
    }

    /// Returns the longest time between two readings of the host.
    pub(crate) fn host_read_interval(&self) -> Duration {
        if self.ports.placeholders.expects_predecessor_to_end(Instant::now()) {
            return PREDECESSOR_POLL_INTERVAL;
        }
        // The host's monitors do not see the namespace of the encrypted tunnel.
        let is_quiet = self.programs.has_taken_over()
            && self.ports.port_owners.is_empty()
            && !self.log.has_blockers()
            && self.published.encryption.borrow().is_none();
        if is_quiet { QUIET_HOST_READ_INTERVAL } else { HOST_READ_INTERVAL }
    }

    /// True while the engine has yet to create the sandboxes of joined endpoints.
    pub fn awaits_sandboxes(&self) -> bool {
        self.cookies.are_pending(&self.journal.read())
    }

    async fn run(&mut self, received: &mut ReceivedView, reads_host: bool) -> PassResult {
        let sandboxes_changed =
            self.cookies.refresh(&self.journal.read(), self.programs.loaded()).await;
        let reads_host = reads_host || sandboxes_changed;
        let mut last = RoundResult::Settled;
        for _ in 0..ROUNDS_MAX {
            last = match self.next_round(received, reads_host).await {
                Ok(round) => self.run_round(round).await,
                Err(error) => self.fail(error),
            };
            if !last.continues() {
                break;
            }
        }
        // Also after a failed step: with every change of the maps, the old programs have older data.
        self.programs.take_over(&mut self.log).await;
        if last.is_settled() {
            // Without cgroup2, there are no socket programs, and tasks need the engine's DNS rules.
            let sandboxes = (reads_host && self.cgroup.is_some())
                .then(|| self.cookies.task_sandboxes(&self.journal.read(), &received.view));
            self.published.after_settling(received.generation(), sandboxes);
        }
        self.log.end_pass(&last);
        PassResult { last, waits_for_sandbox: self.awaits_sandboxes() }
    }

    /// Prepares a round. With `reads_host`, the host is read even if the view changes nothing there.
    async fn next_round(
        &mut self,
        received: &mut ReceivedView,
        reads_host: bool,
    ) -> Result<Round, RoundError> {
        if !reads_host && let Some(round) = self.round_without_host(received) {
            return Ok(round);
        }
        self.round_with_host(received).await
    }

    fn round_without_host(&self, received: &ReceivedView) -> Option<Round> {
        let began = Instant::now();
        let settled = self.memory.settled.as_ref()?;
        let (kernel, _) = self.memory.seen.clone()?;
        let inputs = self.inputs(received, &kernel);
        let scope = Scope::without_host(settled, &inputs)?;
        Some(Round { kernel, inputs, scope, is_current: received.is_complete(), began })
    }

    async fn round_with_host(&mut self, received: &mut ReceivedView) -> Result<Round, RoundError> {
        let began = Instant::now();
        let kernel = Arc::new(self.read_host(received).await?);
        if let Some(newest) = self.newer_than(received) {
            *received = newest;
        }
        self.memory.seen = Some((Arc::clone(&kernel), Instant::now()));
        let rules = Arc::make_mut(&mut self.node_rules);
        rules.foreign_rules.clone_from(&self.foreign_rules.borrow());
        rules.tc_filters.clone_from(&self.tc_filters.borrow());
        rules.obstacles.clone_from(&kernel.obstacles);
        // Routes and listeners are read for the nodes and ports in the inputs, and then complete these.
        let mut inputs = self.inputs(received, &kernel);
        self.record_sources(&inputs);
        self.underlay.follow(&self.netlink, &inputs).await;
        inputs.ways = Arc::clone(self.underlay.ways());
        inputs.without_tunnel_offload = self.underlay.without_tunnel_offload();
        self.routes6.follow(&self.netlink, ingress::desired::needs_routes6(&inputs)).await;
        inputs.routes6 = self.routes6.get();
        self.ports.refresh(received, &mut inputs, &kernel, &mut self.node_rules).await;
        let scope = if std::mem::take(&mut self.memory.is_read_back_due) {
            Scope::Full
        } else {
            Scope::with_host(self.memory.settled.as_ref(), &inputs)
        };
        Ok(Round { kernel, inputs, scope, is_current: received.is_complete(), began })
    }

    pub(super) async fn read_host(
        &mut self,
        received: &mut ReceivedView,
    ) -> Result<Kernel, RoundError> {
        let plane = self.programs.load().await?;
        let netlink = Arc::clone(&self.netlink);
        let resolver = Arc::clone(&self.resolver);
        let reading = async move { Kernel::read(&netlink, &plane, &resolver).await };
        self.beside(received, reading).await.map_err(RoundError::Observe)
    }

    /// Waits for `work` on the host's devices, and meanwhile applies newer views that need no such
    /// work. While containers come and go, every call about devices waits for one lock of the
    /// kernel (RTNL), half a second at times.
    pub(crate) async fn beside<T>(
        &mut self,
        received: &mut ReceivedView,
        work: impl Future<Output = T> + Send,
    ) -> T {
        let mut newer = self.views.clone();
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                Ok(()) = newer.changed() => {
                    newer.mark_unchanged();
                    self.follow_meanwhile(received).await;
                }
            }
        }
    }

    async fn follow_meanwhile(&mut self, received: &mut ReceivedView) {
        let Some(newest) = self.newer_than(received) else { return };
        for _ in 0..ROUNDS_MAX {
            let Some(round) = self.round_without_host(&newest) else { return };
            *received = newest.clone();
            match self.run_round(round).await {
                RoundResult::Settled => {
                    return self.published.after_settling(received.generation(), None);
                }
                RoundResult::Unfinished(_) | RoundResult::Contested => {}
                // The surrounding pass then plans for the whole maps, and reports the failure.
                RoundResult::Failed(_) => return,
            }
        }
    }

    fn newer_than(&self, received: &ReceivedView) -> Option<ReceivedView> {
        let newest = self.views.borrow().clone();
        newest.filter(|newest| newest.generation() > received.generation())
    }
}
