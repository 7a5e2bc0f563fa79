//! Forwards queries outside the zone to upstreams and passes their replies on.
//!
//! Equal questions share one query and a cached answer. `failover` chooses the upstream whose
//! answer counts.

mod cache;
mod exchange;
mod failover;
mod liveness;
mod local;
mod pending;
pub(super) mod question;
mod reply;
mod upstream_answer;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::counters::Counters;
use super::message::{Query, Rcode};
use super::name_server::NameServer;
use super::resolv_conf::{ENGINE_RESOLVER, HostUpstreams, UpstreamFiles, is_upstream};
use super::zone::Upstreams;
use crate::dns::answer::empty;
use cache::Cache;
use liveness::Liveness;
use local::{Ports, engines_ports};
use pending::{PendingQuestions, SharedAnswer};
use question::{Content, Question, Route, is_engine};
pub(super) use reply::AdditionalAddresses;
use upstream_answer::UpstreamAnswer;

/// Forwarding half of the resolver.
pub(super) struct Forwarder {
    host: HostUpstreams,
    upstream_ports: Ports,
    shared: Arc<State>,
    counters: Arc<Counters>,
}

struct State {
    liveness: Arc<Liveness>,
    cache: Mutex<Cache>,
    pending: Mutex<PendingQuestions>,
}

impl Forwarder {
    pub(super) fn new(files: UpstreamFiles, upstream_port: u16, counters: Arc<Counters>) -> Self {
        let shared =
            State { liveness: Arc::default(), cache: Mutex::default(), pending: Mutex::default() };
        let upstream_ports = Ports { udp: upstream_port, tcp: upstream_port };
        Self { host: HostUpstreams::new(files), upstream_ports, shared: Arc::new(shared), counters }
    }

    /// Writes and returns the upstreams' answer, or a failure if none answers. `dns_client` is the index of an
    /// attachment.
    pub(super) async fn reply(
        &self,
        query: &Query,
        dns_client: u32,
        upstreams: &Upstreams,
        additional: AdditionalAddresses,
        out: &mut Vec<u8>,
    ) -> Option<Arc<UpstreamAnswer>> {
        let Some((servers, sandbox, ports)) = self.whom(upstreams).await else {
            empty(query, Rcode::NoSuchName, out);
            return None;
        };
        let is_of_task =
            matches!(upstreams, Upstreams::Engines { container, .. } if container.is_task);
        let content = Content {
            name: query.name().into(),
            kind: query.kind,
            edns: query.edns.map(|edns| edns.dnssec_ok),
            authentic_data: query.authentic_data(),
            checking_disabled: query.checking_disabled(),
            recursion_desired: !is_of_task || !is_engine(&servers),
        };
        let route = Route { sandbox, ports, transport: query.transport };
        let found = self.find(Arc::new(Question { content, servers, route }), dns_client).await;
        if let Some(found) = &found {
            reply::write(query, found, additional, out);
        } else {
            empty(query, Rcode::Failed, out);
        }
        found
    }

    /// Returns the servers to ask, the namespace to ask from and the ports; `None` if the question
    /// must not leave the node.
    async fn whom(
        &self,
        upstreams: &Upstreams,
    ) -> Option<(Arc<[NameServer]>, Option<PathBuf>, Ports)> {
        let mut upstreams = upstreams;
        if let Upstreams::Engines { container, others } = upstreams {
            if let Some(ports) = engines_ports(container).await {
                return Some((
                    [NameServer::from(ENGINE_RESOLVER)].into(),
                    Some(container.sandbox.clone()),
                    ports,
                ));
            }
            upstreams = others;
        }
        match upstreams {
            Upstreams::Nobody | Upstreams::Engines { .. } => None,
            Upstreams::Host => Some((self.host.servers(), None, self.upstream_ports)),
            Upstreams::Own { servers, sandbox } => {
                let others = servers.iter().copied().filter(|addr| is_upstream(*addr));
                Some((others.map(NameServer::from).collect(), sandbox.clone(), self.upstream_ports))
            }
        }
    }

    async fn find(&self, question: Arc<Question>, dns_client: u32) -> Option<Arc<UpstreamAnswer>> {
        if let Some(found) = self.shared.cache().get(&question, Instant::now()) {
            return Some(found);
        }
        self.ask_once(question, dns_client)?.await
    }

    /// Joins an equal question that is under way, or starts a new one; `None` if no server is
    /// known, or the DNS client has too many questions.
    fn ask_once(&self, question: Arc<Question>, dns_client: u32) -> Option<SharedAnswer> {
        let mut pending = self.shared.pending();
        if let Some(answer) = pending.join(&question) {
            return Some(answer);
        }
        if question.servers.is_empty() {
            return None;
        }
        if !pending.make_room(dns_client) {
            self.counters.over_limit.add(1);
            return None;
        }
        let liveness = Arc::clone(&self.shared.liveness);
        // A weak reference, because the state holds this question: a strong one would be a cycle.
        let state = Arc::downgrade(&self.shared);
        let asked = Arc::clone(&question);
        let answer = async move {
            let outcome = failover::ask(&asked, &liveness).await;
            // A later upstream's answer would hide the first one's names after its recovery. The
            // engine's answers are about containers, which come and go at any moment.
            let is_cacheable = outcome.as_ref().is_some_and(|outcome| outcome.is_from_first)
                && !is_engine(&asked.servers);
            let found = outcome.map(|outcome| Arc::new(outcome.answer));
            if let Some(state) = state.upgrade() {
                if let Some(found) = found.as_ref().filter(|_| is_cacheable) {
                    state.cache().put(&asked, found);
                }
                state.pending().remove(&asked);
            }
            found
        };
        Some(pending.add(question, dns_client, answer))
    }
}

impl State {
    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pending(&self) -> MutexGuard<'_, PendingQuestions> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
