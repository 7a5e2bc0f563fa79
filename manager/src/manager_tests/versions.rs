//! Tests of managers with different versions: an older manager refuses unknown fields, and reports that.

use serde_json::{Value, json};
use swarmnet_model::NodeDescription;
use swarmnet_model::feature::{Level, TooOld};
use swarmnet_proto::document;
use swarmnet_proto::v1::dispatcher_client::DispatcherClient;
use swarmnet_proto::v1::{ControlRequest, JoinRaftRequest, SessionMessage, SessionRequest};
use tonic::{Status, Streaming};

use super::*;

const TOO_OLD: Level = Level(Level::MINIMUM.0 - 1);

/// Opens a session as a program with this level, once the leader serves sessions.
async fn session(
    tls: &TlsContext,
    leader: &Host,
    level: Option<Level>,
) -> Result<Streaming<SessionMessage>, Status> {
    let description = NodeDescription { level, ..NodeDescription::default() };
    let request = SessionRequest {
        description: document::encode(&description),
        advertise_addr: "127.0.0.77".to_owned(),
        writers: Vec::new(),
    };
    let mut client = DispatcherClient::new(tls.channel(&leader.addr));
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match client.session(request.clone()).await {
            Err(status)
                if status.code() == tonic::Code::Unavailable && Instant::now() < deadline =>
            {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            answer => return answer.map(tonic::Response::into_inner),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_too_old_gets_no_session_until_it_is_upgraded() {
    let cluster = cluster();
    let mut host = Host::found(&cluster).await;
    host.manager().store().propose(vec![node("w1", Role::Worker, None)]).await.unwrap();
    let worker = identity(&cluster, "w1", Role::Worker);
    // The second attempt at a level meets its own stored description.
    for level in [None, Some(TOO_OLD), Some(TOO_OLD)] {
        let refusal = session(&worker, &host, level).await.unwrap_err();
        assert_eq!(refusal.message(), TooOld.to_string());
        let tables = host.manager().read().await.unwrap();
        let stored = &tables.nodes[&NodeId::from_text("w1")];
        assert_eq!((stored.check_level(), stored.status.state), (Err(TooOld), NodeState::Down));
    }
    let mut messages = session(&worker, &host, Some(Level::MINIMUM)).await.unwrap();
    assert!(!messages.message().await.unwrap().unwrap().view_update.is_empty());
    host.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manager_that_is_too_old_does_not_enter_raft() {
    let cluster = cluster();
    let mut host = Host::found(&cluster).await;
    let managers = ["m2", "m3"].map(|id| node(id, Role::Manager, None));
    host.manager().store().propose(managers.to_vec()).await.unwrap();
    let join = async |tls: &TlsContext, level: Option<Level>| {
        let request = JoinRaftRequest {
            addr: "127.0.0.77:1".to_owned(),
            lost_raft_id: 0,
            level: level.map(|level| level.0),
        };
        ControlClient::new(tls.channel(&host.addr)).join_raft(request).await
    };

    let silent = identity(&cluster, "m2", Role::Manager);
    assert_eq!(join(&silent, None).await.unwrap_err().code(), tonic::Code::Unavailable);
    session(&silent, &host, Some(TOO_OLD)).await.unwrap_err();
    assert_eq!(join(&silent, None).await.unwrap_err().message(), TooOld.to_string());
    let tables = host.manager().read().await.unwrap();
    assert_eq!(tables.nodes[&NodeId::from_text("m2")].manager, None);

    // An upgraded manager starts before its agent can replace the description.
    let upgraded = identity(&cluster, "m3", Role::Manager);
    session(&upgraded, &host, Some(TOO_OLD)).await.unwrap_err();
    join(&upgraded, Some(Level::current())).await.unwrap();

    // The previous release sends no level.
    let _session = session(&silent, &host, Some(Level::MINIMUM)).await.unwrap();
    join(&silent, None).await.unwrap();
    host.kill().await;
}

/// Adds a field to a message, like a newer version.
fn newer(words: &impl serde::Serialize) -> Value {
    let mut newer = serde_json::to_value(words).unwrap();
    let first = newer.as_object_mut().unwrap().values_mut().next().unwrap();
    first["wish_of_2030"] = json!({"rain": false});
    newer
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_manager_takes_nothing_that_it_would_lose() {
    let cluster = cluster();
    let mut host = Host::found(&cluster).await;

    let call = Call::CreateService { spec: Box::new(service("web", 1)), registry_auth: None };
    let mut leader = ControlClient::new(host.tls.channel(&host.addr));
    let request = ControlRequest { call: document::encode(&newer(&call)), ..Default::default() };
    let answer = leader.call(request).await.unwrap().into_inner();
    let refused: Result<Reply, CallError> = document::decode("result", &answer.result).unwrap();
    let refused = refused.unwrap_err();
    assert_eq!(refused.code, Code::FailedPrecondition);
    assert_eq!(
        refused.message,
        "the leading manager runs an older swarmnet than this one and cannot do that: upgrade it first \
         (this version does not know wish_of_2030)"
    );
    assert!(host.manager().store().snapshot().services.is_empty());

    let change = node("w1", Role::Worker, None);
    let entry = json!({
        "log_id": {"leader_id": {"term": 9, "node_id": 1}, "index": 99},
        "payload": {"Normal": {"now": 1, "changes": [newer(&change)]}},
    });
    let vote = json!({"leader_id": {"term": 9, "node_id": 1}, "committed": true});
    let message =
        json!({"vote": vote, "prev_log_id": null, "entries": [entry], "leader_commit": null});
    let payload = document::encode(&json!({"to": 1, "message": message}));
    let mut follower = RaftClient::new(host.tls.channel(&host.addr));
    let answers = follower.replicate(tokio_stream::once(RaftMessage { payload })).await;
    let refusal = answers.unwrap().into_inner().message().await.unwrap_err();
    assert_eq!(refusal.code(), tonic::Code::InvalidArgument);
    assert!(refusal.message().starts_with("an older swarmnet runs there"), "{refusal}");
    assert!(refusal.message().ends_with("wish_of_2030"), "{refusal}");

    // The snapshot is refused before Raft gets it, because Raft would stop at an unreadable snapshot.
    let last = json!({"leader_id": {"term": 9, "node_id": 1}, "index": 99});
    let members = json!({"log_id": null, "membership": {"configs": [], "nodes": {}}});
    let meta = json!({"last_log_id": last, "last_membership": members, "snapshot_id": "9-1-99"});
    let head = json!({"to": 1, "vote": vote, "meta": meta, "offset": 0, "done": true});
    let head = document::encode(&head);
    let mut tables = serde_json::to_value(swarmnet_model::Tables::default()).unwrap();
    tables["wishes_of_2030"] = json!({});
    let length = u32::try_from(head.len()).unwrap().to_le_bytes();
    let payload = [&length[..], &head, &document::encode(&tables)].concat();
    let refusal = follower.install_snapshot(RaftMessage { payload }).await.unwrap_err();
    assert!(refusal.message().starts_with("an older swarmnet runs there"), "{refusal}");
    let create = Call::CreateService { spec: Box::new(service("web", 1)), registry_auth: None };
    host.manager().call(create).await.unwrap();
    host.kill().await;
}

#[test]
fn a_feature_waits_for_all_managers() {
    let require = |given: &str| {
        let tables = crate::world::World::given(given).tables;
        tables.require(swarmnet_model::Feature::RecordMigration).map_err(|error| error.message)
    };
    assert_eq!(require("node a manager\nnode worker level=38"), Ok(()));
    assert_eq!(
        require("node a manager\nnode b manager down level=38").unwrap_err(),
        "migrated records need swarmnet 0.6 or later on every manager: upgrade b"
    );
}
