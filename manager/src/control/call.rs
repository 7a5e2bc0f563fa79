//! Carries out a call on the leader: decides on a snapshot, proposes the changes, and decides again
//! after a lost race. Calls that write the cluster object take turns instead of racing.

use std::time::Duration;

use swarmnet_model::{Call, CallError, IdSource, Reply, SentCall, Tables, Timestamp};
use tokio::time::timeout;

use super::{cluster, file_object, network, node, policy, pushed_tags, service, task, volume};
use crate::ids::OsIds;
use crate::raft::RaftGroup;
use crate::store::{CarriedOut, Change, ProposeError, Refused, Store};

/// Attempts before a call fails that loses each race against concurrent writes.
const ATTEMPTS: u32 = 3;
/// Longest wait for the end of a demotion before the node is removed; less than `CALL_TIMEOUT`.
const DEMOTION_WAIT: Duration = Duration::from_secs(10);

/// Changes that a call writes, and the reply to the caller after the write.
#[derive(Debug, PartialEq)]
pub(crate) struct CallDecision {
    pub(crate) changes: Vec<Change>,
    pub(super) reply: Reply,
}

impl CallDecision {
    pub(super) fn done(change: Change) -> Self {
        Self { changes: vec![change], reply: Reply::Done }
    }

    pub(super) fn created(change: Change, id: impl ToString) -> Self {
        Self { changes: vec![change], reply: Reply::Created(id.to_string()) }
    }
}

/// Carries out a call once, even if it is sent repeatedly; succeeds only on the leader.
///
/// After a refused write, the call is decided again on the newest snapshot: so a real conflict is
/// reported by the check itself, in the check's own words.
///
/// # Errors
/// The call does not fit the present state, or the write was not confirmed.
pub async fn call(
    store: &Store,
    sent: &SentCall,
    now: Timestamp,
    ids: &mut (dyn IdSource + Send),
) -> Result<Reply, CallError> {
    let mut attempt = 1;
    let mut turn = None;
    loop {
        let tables = store.snapshot();
        if let Some(reply) = replied(&tables, sent)? {
            return Ok(reply);
        }
        let CallDecision { changes, reply } = decide(&tables, &sent.call, now, ids)?;
        let writes_cluster =
            changes.iter().any(|change| matches!(change, Change::PutCluster { .. }));
        if writes_cluster && turn.is_none() {
            turn = Some(store.await_cluster_turn().await);
            // The calls ahead of this one may have outdated its decision.
            if store.snapshot().version != tables.version {
                continue;
            }
        }
        let again_since = sent.again_since;
        let carried_out = CarriedOut { id: sent.id.clone(), reply: reply.clone(), again_since };
        match store.propose_call(changes, carried_out).await {
            Ok(_) => return Ok(reply),
            Err(ProposeError::Refused(Refused::Repeated { reply })) => return Ok(reply),
            Err(ProposeError::Refused(_)) if attempt < ATTEMPTS => attempt += 1,
            Err(error) => return Err(error.into()),
        }
    }
}

/// Returns the reply of a repeated call that was already carried out.
///
/// # Errors
/// `deadline` if the record of calls no longer reaches back to the first attempt.
fn replied(tables: &Tables, sent: &SentCall) -> Result<Option<Reply>, CallError> {
    let reply = tables.calls.reply(&sent.id).cloned();
    let is_known = sent.again_since.is_none_or(|version| tables.calls.knows_since(version));
    if reply.is_some() || is_known { Ok(reply) } else { Err(CallError::deadline()) }
}

/// Carries out a call on the manager that leads.
///
/// # Errors
/// As [`call`](self::call); a demotion that would cost the quorum.
pub async fn lead(group: &RaftGroup, store: &Store, sent: &SentCall) -> Result<Reply, CallError> {
    group.catch_up().await.map_err(|_| CallError::no_leader())?;
    let tables = store.snapshot();
    if let Some(reply) = replied(&tables, sent)? {
        return Ok(reply);
    }
    node::check_quorum(&tables, &group.view(), &sent.call)?;
    if let Call::RemoveNode { id, .. } = &sent.call {
        let mut tables = store.watch();
        let worker = tables.wait_for(|tables| !node::is_being_demoted(tables, id));
        // After the timeout, the call itself reports the reason.
        drop(timeout(DEMOTION_WAIT, worker).await);
    }
    call(store, sent, store.now(), &mut OsIds).await
}

pub(super) fn decide(
    tables: &Tables,
    call: &Call,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<CallDecision, CallError> {
    let decision = match call {
        Call::UpdateCluster {
            version,
            spec,
            rotate_worker_token,
            rotate_manager_token,
            rotate_unlock_key,
            new_ca,
        } => {
            let rotate = cluster::KeyRotation {
                worker: *rotate_worker_token,
                manager: *rotate_manager_token,
                unlock_key: *rotate_unlock_key,
            };
            cluster::update(tables, *version, (spec, new_ca.as_ref()), rotate, (now, ids))
        }
        Call::CreateService { spec, registry_auth } => {
            service::create(tables, spec, registry_auth.as_ref(), now, ids)
        }
        Call::UpdateService { id, version, spec, registry_auth } => match spec {
            Some(spec) => service::update(tables, id, *version, spec, registry_auth, now),
            None => service::roll_back(tables, id, *version, now),
        },
        Call::RemoveService { id } => service::remove(tables, id),
        Call::StopTask { id } => task::stop(tables, id),
        Call::CreateNetwork { spec } => network::create(tables, spec, now, ids),
        Call::CreateNodeNetwork { spec } => network::create_on_nodes(tables, spec, now, ids),
        Call::SetNetworkPolicy { id, labels } => policy::set(tables, id, labels),
        Call::RemoveNetwork { id } => network::remove(tables, id),
        Call::CreateFileObject { spec } => file_object::create(tables, spec, now, ids),
        Call::UpdateFileObject { id, version, spec } => {
            file_object::update(tables, id, *version, spec)
        }
        Call::RemoveFileObject { id } => file_object::remove(tables, id),
        Call::UpdateNode { id, version, spec } => node::update(tables, id, *version, spec),
        Call::RemoveNode { id, force } => node::remove(tables, id, *force),
        Call::RecordPush(pushed) => pushed_tags::record(tables, pushed, now),
        Call::ReleaseTag { image } => pushed_tags::release(tables, image),
        Call::Volume(call) => volume::decide(tables, call, now, ids),
    };
    policy::admit(tables, decision?)
}

/// Returns the changes of a call, for scenarios and simulations.
///
/// # Errors
/// The refusal of the call.
#[cfg(any(test, feature = "testing"))]
pub fn changes_of(
    tables: &Tables,
    call: &Call,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<Vec<Change>, CallError> {
    decide(tables, call, now, ids).map(|decision| decision.changes)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use async_trait::async_trait;
    use swarmnet_model::{ServiceId, Version, VolumeCall};
    use tokio::sync::watch;

    use super::*;
    use crate::store::{Proposer, Transaction, apply};
    use crate::world::{START, StillClock, World, spec};

    fn create(name: &str) -> SentCall {
        let call = Call::CreateService { spec: Box::new(spec(name)), registry_auth: None };
        SentCall::new(call, &mut OsIds)
    }

    #[tokio::test]
    async fn a_created_service_is_in_the_store_when_the_call_returns() {
        let store = Store::in_memory(World::given("").tables, Arc::new(StillClock));
        let reply = call(&store, &create("web"), START, &mut OsIds).await.unwrap();
        let Reply::Created(id) = reply else { panic!("an id is expected") };
        let tables = store.snapshot();
        assert_eq!(tables.services.keys().next().unwrap().as_str(), id);
    }

    #[tokio::test]
    async fn a_call_that_is_sent_again_is_carried_out_once() {
        let store = Store::in_memory(World::given("").tables, Arc::new(StillClock));
        let mut sent = create("web");
        let reply = call(&store, &sent, START, &mut OsIds).await.unwrap();
        sent.again_since = Some(Version(0));
        assert_eq!(call(&store, &sent, START, &mut OsIds).await, Ok(reply.clone()));
        // The first attempt may still be under way when the call is decided again.
        let carried_out = CarriedOut { id: sent.id, reply: Reply::Done, again_since: None };
        let again = store
            .propose_call(
                vec![Change::RemoveService { id: ServiceId::from_text("web") }],
                carried_out,
            )
            .await;
        assert_eq!(again, Err(ProposeError::Refused(Refused::Repeated { reply })));
        assert_eq!(store.snapshot().services.len(), 1);
    }

    /// Lets other calls decide before a proposal is applied, as Raft does.
    struct Delayed(Arc<dyn Proposer>);

    #[async_trait]
    impl Proposer for Delayed {
        async fn propose(
            &self,
            transaction: Transaction,
            bytes: usize,
        ) -> Result<Version, ProposeError> {
            tokio::task::yield_now().await;
            self.0.propose(transaction, bytes).await
        }
    }

    #[tokio::test]
    async fn calls_that_write_the_cluster_object_do_not_refuse_each_other() {
        const CALLS: usize = 20;
        let store = Store::in_memory(World::given("").tables, Arc::new(StillClock));
        let store = store.through(|proposer| Arc::new(Delayed(proposer)));
        let report = async |number: usize| {
            let report = VolumeCall::Report { volume: number.to_string(), text: String::new() };
            call(&store, &SentCall::new(Call::Volume(report), &mut OsIds), START, &mut OsIds).await
        };
        for reply in futures::future::join_all((0..CALLS).map(report)).await {
            assert_eq!(reply, Ok(Reply::Done));
        }
        assert_eq!(store.snapshot().volume_records().events.len(), CALLS);
    }

    /// Loses every race at first: another caller creates the same name in between.
    struct Racing {
        tables: watch::Sender<Arc<Tables>>,
    }

    #[async_trait]
    impl Proposer for Racing {
        async fn propose(
            &self,
            transaction: Transaction,
            _: usize,
        ) -> Result<Version, ProposeError> {
            let index = self.tables.borrow().version.0 + 1;
            let theirs = Transaction::new(transaction.now, transaction.changes);
            let (tables, outcome) = apply(&self.tables.borrow(), index, &theirs);
            outcome.expect("the first proposal fits");
            self.tables.send_replace(Arc::new(tables));
            let (kind, id) = ("service".to_owned(), "web".to_owned());
            Err(ProposeError::Refused(Refused::Exists { kind, id }))
        }
    }

    #[tokio::test]
    async fn a_lost_race_is_told_in_the_words_of_the_check() {
        let (tables_tx, tables_rx) = watch::channel(Arc::new(World::given("").tables));
        let store =
            Store::new(tables_rx, Arc::new(Racing { tables: tables_tx }), Arc::new(StillClock));
        let error = call(&store, &create("web"), START, &mut OsIds).await.unwrap_err();
        assert_eq!(
            error.message,
            "name conflicts with an existing object: service web already exists"
        );
    }

    /// Refuses all writes.
    struct Closed;

    #[async_trait]
    impl Proposer for Closed {
        async fn propose(&self, _: Transaction, _: usize) -> Result<Version, ProposeError> {
            let (kind, id) = ("service".to_owned(), "web".to_owned());
            Err(ProposeError::Refused(Refused::Conflict { kind, id }))
        }
    }

    #[tokio::test]
    async fn a_race_that_is_lost_again_and_again_ends() {
        let (_tables_tx, tables_rx) = watch::channel(Arc::new(World::given("").tables));
        let store = Store::new(tables_rx, Arc::new(Closed), Arc::new(StillClock));
        let error = call(&store, &create("web"), START, &mut OsIds).await.unwrap_err();
        assert_eq!(error, CallError::out_of_sequence());
    }
}
