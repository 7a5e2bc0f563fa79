//! The messages keep their form, because managers of two releases run together during an upgrade.

use openraft::EntryPayload;
use openraft::errors::Fatal;
use openraft::raft::{AppendEntriesRequest, AppendError, SnapshotResponse, VoteResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::messages::{
    Answer, AppendAnswer, Candidacy, PeerError, PieceError, PiecePosition, VoteMessage,
};
use super::snapshot::NamedMeta;
use super::storage_tests::log_id;
use super::types::{Entry, Membership, SnapshotMeta, TypeConfig, Vote};

fn vote() -> Vote {
    Vote::new_committed(3, 1)
}

fn vote_json() -> Value {
    json!({"leader_id": {"term": 3, "node_id": 1}, "committed": true})
}

fn log_id_json(index: u64) -> Value {
    json!({"leader_id": {"term": 3, "node_id": 1}, "index": index})
}

#[track_caller]
fn assert_form<T: Serialize + DeserializeOwned>(message: T, form: Value) {
    assert_eq!(serde_json::to_value(message).unwrap(), form);
    let decoded: T = serde_json::from_value(form.clone()).unwrap();
    assert_eq!(serde_json::to_value(decoded).unwrap(), form);
}

#[test]
fn entries_and_their_answers_keep_their_form() {
    let request = AppendEntriesRequest::<TypeConfig> {
        vote: vote(),
        prev_log_id: Some(log_id(3, 4)),
        entries: vec![Entry { log_id: log_id(3, 5), payload: EntryPayload::Blank }],
        leader_commit: Some(log_id(3, 4)),
    };
    let form = json!({
        "vote": vote_json(),
        "prev_log_id": log_id_json(4),
        "entries": [{"log_id": log_id_json(5), "payload": "Blank"}],
        "leader_commit": log_id_json(4),
    });
    assert_form(request, form);
    assert_form(Answer::Ok(AppendAnswer::Success), json!({"Ok": "Success"}));
    assert_form(Answer::Ok(AppendAnswer::Conflict), json!({"Ok": "Conflict"}));
    let higher = json!({"Ok": {"HigherVote": vote_json()}});
    assert_form(Answer::Ok(AppendAnswer::HigherVote(vote())), higher);
}

#[test]
fn an_answer_refers_to_the_entries_of_its_request() {
    let previous = log_id(3, 4);
    let last = Some(log_id(3, 9));
    assert_eq!(AppendAnswer::Success.result(Some(previous), last), Some(Ok(last)));
    let conflict = AppendError::Conflict { log_id: previous, hint: None };
    assert_eq!(AppendAnswer::Conflict.result(Some(previous), last), Some(Err(conflict)));
    assert_eq!(AppendAnswer::Conflict.result(None, last), None);
}

#[test]
fn votes_keep_their_form() {
    let last_log_id = Some(log_id(3, 4));
    let request = VoteMessage::Vote(Candidacy { vote: vote(), last_log_id });
    assert_form(request, json!({"Vote": {"vote": vote_json(), "last_log_id": log_id_json(4)}}));
    let answer = VoteResponse::<TypeConfig> { vote: vote(), vote_granted: true, last_log_id };
    let form = json!({"vote": vote_json(), "vote_granted": true, "last_log_id": log_id_json(4)});
    assert_form(answer, form);
}

#[test]
fn snapshots_keep_their_form_and_their_id() {
    let meta =
        SnapshotMeta { last_log_id: Some(log_id(3, 4)), last_membership: Membership::default() };
    let form = json!({
        "last_log_id": log_id_json(4),
        "last_membership": {"log_id": null, "membership": {"configs": [], "nodes": {}}},
        "snapshot_id": "T3-N1-4",
    });
    assert_form(NamedMeta::from(meta), form);
    assert_form(SnapshotResponse::<TypeConfig> { vote: vote() }, json!({"vote": vote_json()}));

    let position = |offset| PiecePosition { id: "T3-N1-4".to_owned(), offset };
    let mismatch = PieceError::SnapshotMismatch { expect: position(0), got: position(7) };
    let form = json!({"APIError": {"SnapshotMismatch": {
        "expect": {"id": "T3-N1-4", "offset": 0},
        "got": {"id": "T3-N1-4", "offset": 7},
    }}});
    assert_form(PeerError::Piece(mismatch), form);
}

#[test]
fn the_end_of_raft_is_sent_as_text() {
    assert_form(PeerError::from(Fatal::Stopped), json!({"Fatal": "raft stopped"}));
}
