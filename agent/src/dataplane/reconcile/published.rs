//! Results of the reconcile loop, for the other loops of the agent and for the managers.

use std::collections::BTreeSet;
use std::path::PathBuf;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::map::{MapError, Maps};
use swarmnet_model::NodeId;
use swarmnet_model::labels::egress_source::SourceAddresses;
use swarmnet_model::network::encryption::NodeEncryption;
use tokio::sync::watch;

use crate::dataplane::encryption::observe::own_key;
use crate::dataplane::encryption::pairs;
use crate::dataplane::ingress::firewall::WrittenSources;
use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::node_rules::NodeRules;
use crate::dataplane::overlay::mtu::{INTERNET_MTU, MTU_AT_FIRST};
use crate::dataplane::reconcile::outcome::Outcome;
use crate::dataplane::reconcile::plans::{Plans, RoundInput};
use crate::dataplane::resets::causes::Causes;
use crate::dataplane::sandbox::gateway_pool;
use crate::dataplane::{egress, ingress};
use crate::firewall::write::nft_rules::TableSpec;
use crate::floating::FloatingAddresses;
use crate::netlink::snapshot::Snapshot;

/// Channels with the results. Only the methods below send on them, the bans on `resets`, and the firewall loop on
/// `written_sources`.
#[derive(Default)]
pub(crate) struct Published {
    /// Generation of the view that the kernel holds; never decreases.
    pub(crate) wired: watch::Sender<u64>,
    /// Sandboxes in which the socket programs redirect to the resolver; `tracking` removes Docker's DNS rules there.
    pub(crate) sandboxes: watch::Sender<BTreeSet<PathBuf>>,
    /// Table with the ports that the maps have.
    pub(crate) firewall: watch::Sender<Option<TableSpec>>,
    pub(crate) written_sources: watch::Sender<WrittenSources>,
    /// This node's addresses for the sources of egress that the swarm uses.
    pub(crate) egress_sources: watch::Sender<SourceAddresses>,
    pub(crate) mtu: watch::Sender<u32>,
    /// Longest packet that tasks can exchange with the outside.
    pub(crate) outside_mtu: watch::Sender<u32>,
    /// Networks that the host's routes lead to.
    pub(crate) routes: watch::Sender<Vec<Ipv4Network>>,
    /// This node's key, or the reason why it has none.
    pub(crate) encryption: watch::Sender<Option<NodeEncryption>>,
    /// Nodes to which this one has switched from clear text.
    pub(crate) encrypted_peers: watch::Sender<BTreeSet<NodeId>>,
    pub(crate) floating: FloatingAddresses,
    /// Applied changes that may end connections.
    pub(crate) resets: watch::Sender<Causes>,
}

impl Published {
    /// The routes must be known before the first session, because managers choose subnets by them.
    pub(crate) fn new(routes: Vec<Ipv4Network>) -> Self {
        Self {
            mtu: watch::Sender::new(MTU_AT_FIRST),
            outside_mtu: watch::Sender::new(INTERNET_MTU),
            routes: watch::Sender::new(routes),
            ..Self::default()
        }
    }

    /// Publishes what the first session must report. Without the key of the last daemon, all peers would drop
    /// that key. Without its subnets, a holder would hand its floating addresses over.
    pub(super) fn at_start(&self, host: &Snapshot, rules: &NodeRules) {
        self.encryption.send_replace(own_key(host).map(NodeEncryption::Ready));
        self.subnets(host, rules);
    }

    /// Publishes the results of a round whose plan has been applied.
    pub(super) fn after_round(
        &self,
        round: RoundInput<'_>,
        plans: &Plans,
        outcome: &Outcome,
        maps: &Maps,
    ) -> Result<(), MapError> {
        let RoundInput { inputs, scope, is_current, .. } = round;
        // A failed step does not stop the other steps, so these results are published in any case.
        if is_current && !plans.is_empty() {
            self.resets.send_modify(|causes| causes.add(plans.reset_causes()));
        }
        if scope.includes_host() {
            self.mtu.send_replace(inputs.attachment_mtu());
            self.outside_mtu.send_replace(inputs.outside_mtu());
            self.routed_networks(inputs);
            send_if_changed(&self.egress_sources, egress::desired::report(inputs));
            let ports = ingress::served_ports::read(maps, &inputs.view)?;
            send_if_changed(&self.firewall, Some(ingress::desired::table(inputs, ports)));
        }
        // A node may take a floating address only when the maps have its ports and backends.
        if outcome.failure.is_some() {
            return Ok(());
        }
        if scope.includes_host() {
            self.encryption_state(inputs, outcome);
            send_if_changed(&self.encrypted_peers, pairs::encrypted_peers(inputs));
            self.subnets(&inputs.snapshot, &inputs.node_rules);
            if let Some(desired) = ingress::floating::desired(inputs, is_current) {
                self.floating.set_desired(desired);
            }
        }
        self.floating.set_view(&inputs.view);
        Ok(())
    }

    /// Publishes that the kernel holds a view; with `sandboxes` if these have been checked.
    pub(super) fn after_settling(&self, generation: u64, sandboxes: Option<BTreeSet<PathBuf>>) {
        let newest = generation.max(*self.wired.borrow());
        send_if_changed(&self.wired, newest);
        if let Some(sandboxes) = sandboxes {
            send_if_changed(&self.sandboxes, sandboxes);
        }
    }

    /// Publishes that the node has left its swarm.
    pub(super) fn before_teardown(&self) {
        self.firewall.send_replace(None);
        self.egress_sources.send_replace(SourceAddresses::new());
        self.floating.reset();
        self.encryption.send_replace(None);
        self.encrypted_peers.send_replace(BTreeSet::new());
        self.sandboxes.send_replace(BTreeSet::new());
    }

    fn subnets(&self, host: &Snapshot, rules: &NodeRules) {
        self.floating
            .set_host(ingress::floating::host_addresses(host), rules.floating_hook.is_some());
    }

    fn routed_networks(&self, inputs: &Inputs) {
        let networks = &inputs.snapshot.routes.networks;
        if send_if_changed(&self.routes, gateway_pool::reported_networks(inputs.pool, networks)) {
            gateway_pool::warn_of_collision(inputs.pool, networks);
        }
    }

    fn encryption_state(&self, inputs: &Inputs, outcome: &Outcome) {
        let ready = own_key(&inputs.snapshot).map(NodeEncryption::Ready);
        let port = inputs.node_rules.encryption_port();
        let published = inputs.service_instead_of_tunnel().map(|service| NodeEncryption::Unable {
            reason: format!(
                "service {service} publishes port {port}/udp; set `encryption-port` to another port"
            ),
        });
        let report = published.or(ready).or_else(|| outcome.encryption_refusal());
        // During a repair of the tunnel, the last report stays.
        if report.is_some() || !inputs.encrypts() {
            send_if_changed(&self.encryption, report);
        }
    }
}

/// Wakes the receivers only if the value differs, and returns whether it does.
pub(super) fn send_if_changed<T: PartialEq>(channel: &watch::Sender<T>, value: T) -> bool {
    channel.send_if_modified(|known| {
        let differs = *known != value;
        *known = value;
        differs
    })
}
