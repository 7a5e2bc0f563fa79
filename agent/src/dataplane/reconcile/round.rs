//! Round of a pass: observe, plan, apply. A round covers the whole large maps, or only the part
//! that a view changes.
//!
//! So a change of one service costs as much on a node with ten thousand services as on a node with
//! ten: the host is not read for it, and of the large maps only the entries of this service are
//! read. Changes by other programs are found when the maps are read as a whole.

use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use swarmnet_model::network::encryption::NodeEncryption;

use crate::dataplane::inputs::Inputs;
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::dataplane::numbers::NumberedKeys;
use crate::dataplane::reconcile::pass::{ROUNDS_MAX, Reconciler};
use crate::dataplane::reconcile::plans::{Action, ApplyStep, Plans, RoundInput};
use crate::dataplane::reconcile::result::RoundResult;
use crate::dataplane::reconcile::scope::{PartialInputs, SettledView, ViewChange};
use crate::dataplane::{encryption, ingress, overlay};
use crate::error::chain;
use crate::managers::received_view::ReceivedView;
use crate::wiring::commands::PendingChange;

/// Highest number of changes that are logged one by one; a longer plan is logged as one line.
const LOGGED_MAX: usize = 32;

/// Scope of a round: its inputs, and the part of the large maps that it covers.
struct RoundScope {
    inputs: Inputs,
    /// Part of the large maps, with the change of the view; `None`: the whole maps.
    part: Option<(PartialInputs, ViewChange)>,
    host: bool,
}

/// Changes of a plan that the host has refused, and may refuse for good.
#[derive(Default)]
struct Refusals {
    /// Number of entries for which the tables have no room.
    entries: usize,
    /// Reason why there is no encrypted tunnel.
    tunnel: Option<String>,
}

impl RoundScope {
    fn wanted(&self) -> NumberedKeys {
        let inputs = self.part.as_ref().map_or(&self.inputs, |(part, _)| &part.new);
        // A change of the nodes always makes a round read the host.
        if self.host { inputs.wanted() } else { inputs.wanted_without_nodes() }
    }
}

impl Reconciler {
    /// Observes, plans and applies once. With `reads_host`, the host is read even if the view changes
    /// nothing there.
    pub(crate) async fn round(
        &mut self,
        received: &mut ReceivedView,
        reads_host: bool,
    ) -> RoundResult {
        let began = Instant::now();
        let without_host = if reads_host { None } else { self.round_without_host(received) };
        let (kernel, round) = match without_host {
            Some(found) => found,
            None => match self.round_with_host(received).await {
                Ok(found) => found,
                Err(error) => {
                    self.memory.settled = None;
                    return RoundResult::Failed { error };
                }
            },
        };
        self.carry_out(received, &kernel, round, began).await
    }

    async fn carry_out(
        &mut self,
        received: &ReceivedView,
        kernel: &Kernel,
        round: RoundScope,
        began: Instant,
    ) -> RoundResult {
        match self.try_to_carry_out(received, kernel, round, began).await {
            Ok(None) => RoundResult::Settled,
            Ok(Some(left)) => RoundResult::Unfinished { left },
            Err(error) => {
                self.memory.settled = None;
                RoundResult::Failed { error }
            }
        }
    }

    /// Applies the plan; returns the first change that is left for the next round.
    async fn try_to_carry_out(
        &mut self,
        received: &ReceivedView,
        kernel: &Kernel,
        mut round: RoundScope,
        began: Instant,
    ) -> Result<Option<String>, String> {
        let wanted = round.wanted();
        self.numbers.assign(kernel, &wanted).map_err(|e| chain(&e))?;
        self.give_numbers(&mut round);
        let input = RoundInput {
            inputs: &round.inputs,
            part: round.part.as_ref().map(|(part, _)| part),
            host: round.host,
            policy: round.host || round.part.as_ref().is_none_or(|(_, change)| change.policy),
            is_current: received.is_complete(),
        };
        let plans = Plans::make(input, kernel, &self.placeholders).map_err(|e| chain(&e))?;
        if round.part.is_none() {
            self.memory.was_read_back(began.elapsed());
        }
        if plans.contested && round.part.is_some() {
            self.memory.settled = None;
            return Ok(Some("an address is claimed twice".to_owned()));
        }
        if round.host {
            self.prepare_firewall(&round.inputs).await;
            self.mtu.send_replace(round.inputs.attachment_mtu());
            self.tell_routes(kernel);
        }
        let plans =
            if received.is_complete() { plans } else { plans.without_removals(&round.inputs) };
        if round.part.is_none() {
            self.earlier_blockers = std::mem::take(&mut self.blockers);
        }
        let applied = match plans.is_empty() {
            true => Ok(Refusals::default()),
            false => self.apply(kernel, &plans, round.part.is_none()).await,
        };
        if received.is_complete() && !plans.is_empty() {
            self.resets.send_modify(|causes| causes.add(plans.reset_causes()));
        }
        if round.host {
            self.tell_firewall(&round.inputs, &kernel.maps).map_err(|e| chain(&e))?;
        }
        let Refusals { entries: refused, tunnel } = applied?;
        let lasting = refused + usize::from(tunnel.is_some());
        if tunnel.is_none() && plans.in_order().any(Action::changes_tunnel) {
            // The next round must read the host, for the key and the index of the device.
            self.memory.seen = None;
        }
        if round.host {
            self.tell_encryption(&round.inputs, tunnel);
            self.tell_floating(&round.inputs, received.is_complete());
        }
        self.floating.set_view(&round.inputs.view);
        let rest = plans.unsettled(lasting).map(|action| format!("still to do: {action}"));
        if received.is_complete() {
            self.settle(round, &wanted, &plans, rest.is_none()).map_err(|e| chain(&e))?;
        }
        if refused > 0 {
            // Only a reading of the whole maps finds again what they lack.
            self.memory.settled = None;
        }
        Ok(rest)
    }

    /// Returns the scope of a round that needs no new reading of the host, because the view changes
    /// only services and backends.
    fn round_without_host(&self, received: &ReceivedView) -> Option<(Arc<Kernel>, RoundScope)> {
        let settled = self.memory.settled.as_ref()?;
        let change = settled.change(&received.view)?;
        let (kernel, _) = self.memory.seen.as_ref().filter(|_| !change.host)?;
        let inputs = self.inputs(received, kernel);
        let part = Some(&inputs)
            .filter(|inputs| settled.has_same_endpoints(inputs))
            .and_then(|inputs| settled.partial(inputs, &change))?;
        let round = RoundScope { inputs, part: Some((part, change)), host: false };
        Some((Arc::clone(kernel), round))
    }

    /// Reads the host, and returns the scope of the round.
    async fn round_with_host(
        &mut self,
        received: &mut ReceivedView,
    ) -> Result<(Arc<Kernel>, RoundScope), String> {
        let kernel = Arc::new(self.read_host(received).await?);
        if let Some(newest) = self.newer_than(received) {
            *received = newest;
        }
        self.memory.seen = Some((Arc::clone(&kernel), Instant::now()));
        Arc::make_mut(&mut self.node_rules).foreign_rules.clone_from(&self.foreign_rules.borrow());
        let mut inputs = self.inputs(received, &kernel);
        self.underlay.follow(&self.netlink, &inputs).await;
        inputs.ways = Arc::clone(self.underlay.ways());
        self.routes6.follow(&self.netlink, ingress::desired::needs_routes6(&inputs)).await;
        inputs.routes6 = self.routes6.get();
        self.follow_port_owners(received, &mut inputs, &kernel).await;
        let everything = std::mem::take(&mut self.memory.everything);
        let settled = self.memory.settled.as_ref().filter(|_| !everything);
        let part = settled.and_then(|settled| {
            let change = settled.change(&received.view)?;
            settled.partial(&inputs, &change).map(|part| (part, change))
        });
        Ok((kernel, RoundScope { inputs, part, host: true }))
    }

    pub(crate) async fn read_host(
        &mut self,
        received: &mut ReceivedView,
    ) -> Result<Kernel, String> {
        let (netlink, plane) = (Arc::clone(&self.netlink), self.loaded().await?);
        let resolver = Arc::clone(&self.resolver);
        let reading = async move { Kernel::read(&netlink, &plane, &resolver).await };
        self.beside(received, reading).await.map_err(|error| chain(&error))
    }

    /// Waits for `work` on the host's devices, and meanwhile applies newer views that need no such
    /// work. While containers come and go, every call about devices waits for one lock of the
    /// kernel (RTNL), half a second at times.
    pub(crate) async fn beside<T>(
        &mut self,
        received: &mut ReceivedView,
        work: impl Future<Output = T> + Send,
    ) -> T {
        let mut newer = self.channels.views.clone();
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
            let Some((kernel, round)) = self.round_without_host(&newest) else { return };
            *received = newest.clone();
            match self.carry_out(received, &kernel, round, Instant::now()).await {
                RoundResult::Settled => return self.tell_wired(received),
                RoundResult::Unfinished { .. } => {}
                // The surrounding pass then plans for the whole maps, and reports the failure.
                RoundResult::Failed { .. } => return,
            }
        }
    }

    fn newer_than(&self, received: &ReceivedView) -> Option<ReceivedView> {
        let newest = self.channels.views.borrow().clone();
        newest.filter(|newest| newest.generation() > received.generation())
    }

    /// Reports this node's key to the managers, or the reason why the node has none. During a repair,
    /// the last report stays.
    fn tell_encryption(&self, inputs: &Inputs, refusal: Option<String>) {
        let report = match (encryption::observe::own_key(&inputs.snapshot), refusal) {
            (Some(key), _) => Some(NodeEncryption::Ready(key)),
            (None, Some(reason)) => Some(NodeEncryption::Unable { reason }),
            (None, None) if inputs.encrypts() => return,
            (None, None) => None,
        };
        self.encryption
            .send_if_modified(|known| std::mem::replace(known, report.clone()) != report);
    }

    fn give_numbers(&self, round: &mut RoundScope) {
        let numbers = self.numbers.read();
        if let Some((part, _)) = &mut round.part {
            part.new.numbers = Arc::clone(&numbers);
            part.old.numbers = Arc::clone(&numbers);
        }
        round.inputs.numbers = numbers;
    }

    /// Remembers the view that the maps hold now, and forgets the numbers that they no longer hold.
    fn settle(
        &mut self,
        round: RoundScope,
        wanted: &NumberedKeys,
        plans: &Plans,
        settled: bool,
    ) -> Result<(), ApplyError> {
        let RoundScope { mut inputs, part, .. } = round;
        inputs.numbers = Arc::default();
        let Some((part, change)) = part else {
            if settled {
                self.numbers.forget_unwanted(wanted, &plans.nodes, &plans.balancer)?;
            }
            self.memory.settled = (!plans.contested).then(|| SettledView::new(inputs));
            return Ok(());
        };
        // The map of nodes is compared only as a whole.
        let gone = part.old.wanted_without_nodes().without(wanted);
        drop(part);
        if let Some(settled) = &mut self.memory.settled {
            settled.advance(inputs, &change);
        }
        self.numbers.forget(&gone)
    }

    /// Applies the plan. A failed change does not stop the others: a broken item must not hold up
    /// the node.
    async fn apply(
        &mut self,
        kernel: &Kernel,
        plans: &Plans,
        all: bool,
    ) -> Result<Refusals, String> {
        if all {
            self.writer.read_again();
        }
        let (mut failures, mut refused) = (Vec::new(), Refusals::default());
        let long = plans.len() > LOGGED_MAX;
        for step in plans.steps() {
            let done =
                step.apply(kernel, &mut self.writer, &mut self.placeholders, &self.journal).await;
            match done {
                Ok(()) if long => tracing::debug!(%step, "applied"),
                Ok(()) => tracing::info!(%step, "applied"),
                Err(error @ (ApplyError::PortTaken { .. } | ApplyError::Uplink { .. })) => {
                    self.warn_once(&step, &error, "published ports do not answer everywhere");
                }
                Err(error) if error.is_full() => {
                    refused.entries += step.count();
                    self.warn_once(&step, &error, "a table of this node is full");
                }
                Err(error) if matches!(step, ApplyStep::One(action) if action.opens_tunnel()) => {
                    refused.tunnel = Some(chain(&error));
                    self.warn_once(&step, &error, "this node cannot encrypt");
                }
                Err(error) => failures.push(format!("{step}: {}", chain(&error))),
            }
        }
        if long {
            tracing::info!(changes = plans.len(), "applied");
        }
        if plans.in_order().any(Action::strands_sockets) {
            self.backends_left.notify_one();
        }
        failures.into_iter().next().map_or(Ok(refused), Err)
    }

    /// Returns the changes that a pass would make now, without making them.
    ///
    /// # Errors
    /// The host or a map could not be read.
    pub async fn pending(&mut self, received: &ReceivedView) -> Result<Vec<PendingChange>, String> {
        let plane = self.loaded().await?;
        let kernel = Kernel::read(&self.netlink, &plane, &self.resolver).await;
        let kernel = kernel.map_err(|e| chain(&e))?;
        let mut inputs = self.inputs(received, &kernel);
        inputs.numbers = self.numbers.read();
        let input = RoundInput {
            inputs: &inputs,
            part: None,
            host: true,
            policy: true,
            is_current: received.is_complete(),
        };
        let plans = Plans::make(input, &kernel, &self.placeholders).map_err(|e| chain(&e))?;
        // The managers know the reason, and name it.
        let is_unable = matches!(*self.encryption.borrow(), Some(NodeEncryption::Unable { .. }));
        let pending = |action: &Action| PendingChange {
            what: action.to_string(),
            is_harmless: action.is_harmless() || is_unable && action.opens_tunnel(),
        };
        let device = plans.in_order().find_map(|action| match action {
            Action::Overlay(overlay::plan::Action::Device(device)) => Some(device),
            Action::Overlay(_)
            | Action::Encryption(_)
            | Action::Policy(_)
            | Action::Sandbox(_)
            | Action::Balancer(_)
            | Action::Ingress(_) => None,
        });
        let links = &kernel.snapshot.links;
        let rival = device.and_then(|device| {
            let name = overlay::other_vxlan(links, device.port)?;
            let what = format!("port {}/udp belongs to the VXLAN device {name}", device.port);
            Some(PendingChange { what, is_harmless: false })
        });
        Ok(rival.into_iter().chain(plans.in_order().map(pending)).collect())
    }

    pub(crate) fn inputs(&self, received: &ReceivedView, kernel: &Kernel) -> Inputs {
        Inputs {
            node_id: received.node_id.clone(),
            view: Arc::clone(&received.view),
            journal: self.journal.read(),
            pool: self.pool,
            node_rules: Arc::clone(&self.node_rules),
            resolver: self.resolver.device.clone(),
            snapshot: Arc::clone(&kernel.snapshot),
            cookies: Arc::clone(&self.cookies),
            host_cookie: self.host_cookie,
            numbers: Arc::default(),
            has_cgroup2: self.cgroup.is_some(),
            ways: Arc::clone(self.underlay.ways()),
            routes6: self.routes6.get(),
        }
    }
}
