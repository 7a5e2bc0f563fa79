//! Egress by DNS name: judges the look-ups of tasks, and writes the answers into the maps before tasks get them.
//!
//! The maps say which names lead to an address, and the rules which names are allowed. So a change of the policy
//! needs no new look-up.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use swarmnet_ebpf::abi::{
    Be32, FLOW_AUDITED, FLOW_DENIED, FLOW_EGRESS, FlowKey, RESOLVER, Resolved,
};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::flow_stats;
use swarmnet_ebpf::map::{EgressRules, EpPolicies, LocalAddrs, MapError, Maps};
use swarmnet_model::labels::policy::{Entry, Mode};
use swarmnet_model::policy::rules::{Party, allows_lookup};
use swarmnet_model::view::assigned;
use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;

use super::desired::node_key;
use super::resolved::{self, Domains, Shares, with_peers};
use crate::dataplane::policy::identity::hash;
use crate::dns::egress::EgressPolicy;
use crate::dns::name::labels;
use crate::dns::zone::DnsClient;
use crate::endpoint_journal::{EndpointJournal, JournalFile};
use crate::managers::received_view::ReceivedView;
use crate::netlink::diag_message::UDP;
use crate::netlink::sock_diag::{SockDiag, in_sandbox};

const SWEEP_EVERY: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub struct Lookups {
    views: watch::Receiver<Option<ReceivedView>>,
    maps: watch::Receiver<Option<Maps>>,
    journal: Arc<JournalFile>,
    shares: Arc<Mutex<Shares>>,
}

#[async_trait]
impl EgressPolicy for Lookups {
    fn applies_to(&self, client: &DnsClient) -> bool {
        self.with_policy(client, |_, _| ()).is_some()
    }

    async fn refuses(&self, client: &DnsClient, name: &[u8]) -> bool {
        self.objects(client, name, Mode::Enforce).await
    }

    async fn admit(&self, client: &DnsClient, name: &[u8], addresses: &[IpAddr]) -> bool {
        // An audit lists only names that exist, so not each try of a search domain.
        self.objects(client, name, Mode::Audit).await;
        let policy = self.with_policy(client, |entries, mode| (resolved::domains(entries), mode));
        let (domains, mode) = policy.unwrap_or((Domains::new(), Mode::Audit));
        let written = self.write(client, &text_of(name), addresses, &domains).await;
        let written = written.inspect_err(|error| tracing::debug!(%error, "noting a DNS answer"));
        written.unwrap_or(false) || domains.is_empty() || mode == Mode::Audit
    }
}

impl Lookups {
    pub fn new(
        views: watch::Receiver<Option<ReceivedView>>,
        maps: watch::Receiver<Option<Maps>>,
        journal: Arc<JournalFile>,
    ) -> Arc<Self> {
        Arc::new(Self { views, maps, journal, shares: Arc::default() })
    }

    /// Sweeps the maps now and then, first of all to read the shares back; runs until dropped.
    pub async fn sweep(self: Arc<Self>) {
        loop {
            let maps = self.maps.borrow().clone();
            let (mut shares, journal) =
                (Arc::clone(&self.shares).lock_owned().await, self.journal.read());
            let sweep = move |maps: Maps| {
                let callers = journal
                    .joined()
                    .filter_map(|(_, it)| caller(&maps, it.endpoint_index))
                    .collect();
                Shares::sweep(&maps, now_s(), &callers, &|it| connected(&maps, &journal, it))
                    .map(|it| *shares = it)
            };
            if let Ok(Some(Err(error))) = spawn_blocking(|| maps.map(sweep)).await {
                tracing::warn!(
                    %error,
                    "cannot remove old DNS answers from the network policy; trying again later"
                );
            }
            tokio::time::sleep(SWEEP_EVERY).await;
        }
    }

    fn with_policy<T>(
        &self,
        client: &DnsClient,
        read: impl FnOnce(&[Entry], Mode) -> T,
    ) -> Option<T> {
        let received = self.views.borrow();
        let options = assigned(&received.as_ref()?.view, &client.task)?.policy.options();
        Some(read(options.egress.as_ref()?, options.mode_of_egress()?))
    }

    /// Returns the maps, and the service of a task as they name it.
    fn caller(&self, client: &DnsClient) -> Option<(Maps, u64)> {
        let maps = self.maps.borrow().clone()?;
        caller(&maps, client.endpoint_index).map(|caller| (maps, caller))
    }

    /// True if a policy in this mode does not allow the look-up, which then counts as a flow.
    async fn objects(&self, client: &DnsClient, name: &[u8], mode: Mode) -> bool {
        let objects = self.with_policy(client, |entries, it| {
            it == mode && !allows_lookup(entries, &text_of(name))
        }) == Some(true);
        if objects && let Some((maps, caller)) = self.caller(client) {
            let (name, mut shares) = (text_of(name), self.shares.lock().await);
            let (callee, addr) = (hash(&name), resolved::key(caller, RESOLVER.into()).addr);
            let key = FlowKey {
                caller,
                callee,
                addr,
                port: 53.into(),
                proto: UDP,
                side: FLOW_EGRESS,
                pad: 0,
            };
            if flow_stats::count(
                &maps,
                &key,
                if mode == Mode::Audit { FLOW_AUDITED } else { FLOW_DENIED },
            )
            .is_ok()
            {
                shares.put_name(&maps, caller, &name);
            }
        }
        objects
    }

    /// Returns false if an address has found no room.
    async fn write(
        &self,
        client: &DnsClient,
        name: &str,
        addresses: &[IpAddr],
        domains: &Domains,
    ) -> Result<bool, MapError> {
        let Some((maps, caller)) = self.caller(client) else { return Ok(false) };
        let mut shares = self.shares.lock().await;
        let limit = shares.limit(&maps, !domains.is_empty());
        if limit > 0 && shares.count(caller) + addresses.len() > limit {
            // Other services need not wait for the list of sockets.
            drop(shares);
            let (of, journal, has_names) = (maps.clone(), self.journal.read(), !domains.is_empty());
            let list =
                move || if has_names { connected(&of, &journal, caller) } else { BTreeSet::new() };
            let Ok(open) = spawn_blocking(list).await else { return Ok(false) };
            shares = self.shares.lock().await;
            shares.shrink(&maps, caller, limit / 4 * 3, &open)?;
        }
        shares.put_name(&maps, caller, name);
        let mut all_fit = true;
        for &address in addresses {
            let party = Party::Destination {
                address,
                name: Some(name),
                is_of_node: is_of_node(&maps, address)?,
            };
            let edit = |old| Resolved {
                name: hash(name),
                used: now_s(),
                ..with_peers(old, &party.domains(), domains)
            };
            all_fit &= shares.put(&maps, resolved::key(caller, address), limit, edit)?;
        }
        Ok(all_fit)
    }
}

/// True for an address of this node or of another.
///
/// # Errors
/// A map could not be read.
pub fn is_of_node(maps: &Maps, address: IpAddr) -> Result<bool, MapError> {
    let own =
        if let IpAddr::V4(it) = address { maps.get::<LocalAddrs>(&Be32::new(it))? } else { None };
    Ok(own.is_some() || maps.get::<EgressRules>(&node_key(address))?.is_some())
}

fn caller(maps: &Maps, endpoint_index: u32) -> Option<u64> {
    Some(maps.get::<EpPolicies>(&endpoint_index).ok()??.identity.name)
}

/// Returns the peers of the TCP connections of a service's tasks on this node.
fn connected(maps: &Maps, journal: &EndpointJournal, service: u64) -> BTreeSet<IpAddr> {
    let own = journal
        .joined()
        .filter(|(_, it)| it.is_gateway() && caller(maps, it.endpoint_index) == Some(service));
    let lists =
        own.flat_map(|(_, it)| in_sandbox(it.sandbox.as_deref(), SockDiag::tcp_connections));
    lists.flatten().map(|connection| connection.peer.ip()).collect()
}

/// Returns a name with dots. Bytes that no entry has become `#`, so that a dot or star in a label matches nothing.
fn text_of(name: &[u8]) -> String {
    let shown = |it: &u8| {
        if it.is_ascii_alphanumeric() || b"-_".contains(it) { char::from(*it) } else { '#' }
    };
    Vec::from_iter(labels(name).map(|label| String::from_iter(label.iter().map(shown)))).join(".")
}
