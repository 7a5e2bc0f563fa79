//! The forms that this version writes, and the other forms that it reads. A text that has been stored stays readable.

use std::fmt::Debug;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_model::cluster::volumes::LostVolume;
use swarmnet_model::feature::Level;
use swarmnet_model::network::private_ports::PrivatePort;
use swarmnet_model::service::served::{Served, ServedVersions};
use swarmnet_model::task::image_content::{ContentIds, ImageContent, ReportedImage};
use swarmnet_model::task::slot_history::{Attempt, Outcome, SlotHistory, UsedImages};
use swarmnet_model::testing::labels;
use swarmnet_model::{
    Cluster, MoveId, MovePhase, NetworkId, NodeId, NodeReason, NodeStatus, SecretText, SlotFacts,
    SlotRecord, TaskId, TaskReason, TaskStatus, Timestamp, Version, VolumeMove,
};
use swarmnet_proto::document::{decode_whole, encode};

use super::stored_objects::{cluster, description, node, node_status, service, task, task_status};
use crate::discovery::registry_logins::with_origin;
use crate::store::Change;
use crate::world::port;

/// Returns the stored form of an object, which must decode to the same object.
fn stored<T: Serialize + DeserializeOwned + PartialEq + Debug>(object: &T) -> Value {
    assert_eq!(decode_whole::<T>(&encode(object)).unwrap(), *object);
    serde_json::to_value(object).unwrap()
}

/// Decodes the stored form of an object after an edit.
fn read_edited<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    object: &T,
    edit: impl FnOnce(&mut Value),
) -> T {
    let mut document = stored(object);
    edit(&mut document);
    decode_whole(&encode(&document)).unwrap()
}

/// Returns the extensions of an object. They must also be read from the place to which `put` moves each of them.
fn extensions<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    object: &T,
    put: fn(&mut Value, &str, &str),
) -> Value {
    let extensions = stored(object)["extensions"].take();
    let read = read_edited(object, |document| {
        document.as_object_mut().unwrap().remove("extensions");
        for (name, value) in extensions.as_object().unwrap() {
            put(document, name, value.as_str().unwrap());
        }
    });
    assert_eq!(read, *object);
    extensions
}

fn in_service_labels(task: &mut Value, name: &str, value: &str) {
    task["service_labels"][format!("swarmnet.extension.{name}")] = json!(value);
}

fn in_labels(object: &mut Value, name: &str, value: &str) {
    object["spec"]["labels"][format!("swarmnet.extension.{name}")] = json!(value);
}

fn in_plugins(description: &mut Value, name: &str, value: &str) {
    let plugin = json!(["Extension", format!("{name}={value}")]);
    description["plugins"].as_array_mut().unwrap().push(plugin);
}

fn in_revisions(service: &mut Value, name: &str, value: &str) {
    service["revisions"]["previous"][format!("swarmnet.extension.{name}={value}")] = json!(0);
}

#[test]
fn facts_of_a_slot_are_labels_and_extensions() {
    let (mut task, mut record, node) = (task(), SlotRecord::default(), NodeId::from_text("n1"));
    record.add_restart(Timestamp(1), 3);
    record.add_restart(Timestamp(2), 3);
    record.add_failure(&node, Timestamp(2));
    task.service_labels.clear();
    task.slot_facts = SlotFacts {
        images: Default::default(),
        history: None,
        record: Some(record),
        last_node: Some(node),
        replaces: Some(TaskId::from_text("t1")),
        logical_time: Some(Timestamp(7)),
    };
    task.extensions.insert("tide".into(), "low".into());
    let labels = json!({
        "swarmnet.slot": "1@1 1@2 1@2@n1", "swarmnet.slot.node": "n1", "swarmnet.slot.replaces": "t1",
    });
    assert_eq!(stored(&task)["service_labels"], labels);
    assert_eq!(extensions(&task, in_service_labels), json!({"logical-time": "7", "tide": "low"}));
}

#[test]
fn records_about_volumes_are_an_extension_of_the_swarm() {
    let (mut cluster, nodes) = (cluster(), ["n1", "n2"].map(NodeId::from_text));
    cluster.spec.labels.clear();
    cluster.volumes.outdate("a", nodes.each_ref(), Timestamp(1));
    cluster.volumes.lost.push(LostVolume { volume: "b".into(), hostname: "h".into() });
    let ([from, to], id, volumes) = (nodes, MoveId::from_text("m"), ["c".into()].into());
    cluster.volumes.moves.push(VolumeMove {
        id,
        volumes,
        from,
        to,
        phase: MovePhase::Stopped,
        renewed_at: Timestamp(2),
    });
    let text = concat!(
        r#"{"moves":[{"id":"m","volumes":["c"],"from":"n1","to":"n2","phase":"stopped","renewed_at":2}],"#,
        r#""outdated":[{"volume":"a","node":"n1","successor":"n2","since":1}],"lost":[{"volume":"b","hostname":"h"}]}"#
    );
    assert_eq!(extensions(&cluster, in_labels), json!({"volumes": text}));
}

#[test]
fn switching_nodes_are_an_extension_of_the_swarm() {
    let mut cluster = cluster();
    cluster.spec.labels.clear();
    cluster.switching_nodes = None;
    assert_eq!(stored(&cluster).get("extensions"), None, "the form of an upgraded swarm");
    // An empty list must not be read as none, which would allow clear text between all nodes.
    for (nodes, text) in [(&[][..], "[]"), (&["n1", "n2"][..], r#"["n1","n2"]"#)] {
        cluster.switching_nodes = Some(nodes.iter().copied().map(NodeId::from_text).collect());
        assert_eq!(extensions(&cluster, in_labels), json!({"switching-nodes": text}));
    }
}

#[test]
fn encrypted_peers_are_an_extension_of_a_description() {
    let mut description = description();
    description.plugins.clear();
    description.encrypted_peers = ["n1", "n2"].map(NodeId::from_text).into();
    assert_eq!(extensions(&description, in_plugins), json!({"encrypted-peers": r#"["n1","n2"]"#}));
}

#[test]
fn a_label_of_the_user_with_this_name_is_no_record() {
    let mut task = task();
    task.service_labels = labels(&[("swarmnet.slot", "first")]);
    assert_eq!(stored(&task)["service_labels"], json!({"swarmnet.slot": "first"}));
}

#[test]
fn facts_of_a_node_are_extensions() {
    let (mut node, mut description) = (node(), description());
    node.spec.labels.clear();
    node.volume_uses = [("a".into(), Timestamp(1)), ("b".into(), Timestamp(2))].into();
    node.extensions.insert("tide".into(), "low".into());
    node.lost_labels = [("db".into(), "true".into())].into();
    let facts = json!({"volume-uses": "a@1/b@2", "lost-labels": r#"{"db":"true"}"#, "tide": "low"});
    assert_eq!(extensions(&node, in_labels), facts);

    (description.plugins, description.engine_version, description.level) =
        (Vec::new(), None, Some(Level(7)));
    description.volumes.empty = ["a".into()].into();
    description.volumes.shared = ["b".into(), "c".into()].into();
    description.extensions.insert("tide".into(), "a=b".into());
    let facts = json!({"empty-volumes": "a", "level": "7", "shared-volumes": "b/c", "tide": "a=b"});
    assert_eq!(extensions(&description, in_plugins), facts);
    let read = read_edited(&description, |document| document["engine_version"] = json!(""));
    assert_eq!(read.engine_version, None);
}

#[test]
fn the_origin_of_a_login_is_a_member_of_its_credentials() {
    for end in ["", "\n"] {
        let given = SecretText::new(URL_SAFE.encode(r#"{"password": "}"}"#.to_owned() + end));
        let login = with_origin(&given, "r.example/web", Timestamp(5));
        assert_eq!(login.credentials, given);
        let json = r#"{"password": "}","swarmnet":{"registry":"r.example","given_at":5}}"#;
        assert_eq!(stored(&login), URL_SAFE.encode(json.to_owned() + end));
    }
}

#[test]
fn known_texts_have_their_reasons() {
    for (message, err, reason) in [
        ("task rejected by constraint enforcer", "", Some(TaskReason::Enforced)),
        ("started", "the Docker Engine or its host was stopped", Some(TaskReason::Interrupted)),
        ("started", "the Docker Engine does not answer", Some(TaskReason::EngineAway)),
        ("started", "dockerexec: unhealthy container", Some(TaskReason::Unhealthy)),
        ("preparing", "No such image: web", Some(TaskReason::ImageUnavailable)),
        ("", "no suitable node (local volume a is on n1: full)", Some(TaskReason::WaitsForVolume)),
        ("", "no suitable node", Some(TaskReason::NoSuitableNode)),
        ("", "waits for service manifest-api", Some(TaskReason::WaitsForService)),
        ("started [code-of-2030]", "task: non-zero exit (1)", None),
    ] {
        let status =
            TaskStatus { message: message.into(), err: Some(err.into()), reason, ..task_status() };
        assert_eq!(stored(&status)["message"], message);
    }
    for (message, reason) in [
        ("node left the swarm", NodeReason::Left),
        ("it has not moved over from Docker Swarm yet", NodeReason::Moving),
        ("it was left out of the move from Docker Swarm", NodeReason::LeftOut),
    ] {
        let status = NodeStatus { message: message.into(), reason: Some(reason), ..node_status() };
        assert_eq!(stored(&status)["message"], message);
    }
}

#[test]
fn a_reason_outlives_other_words() {
    let status = task_status().with_error(TaskReason::Interrupted, "in other words");
    assert_eq!(stored(&status)["message"], "message [interrupted]");
    let status = NodeStatus { reason: Some(NodeReason::Left), ..node_status() };
    assert_eq!(stored(&status)["message"], "message [left]");
}

#[test]
fn network_policy_is_stored_only_once_it_is_used() {
    assert_eq!(stored(&cluster()).get("uses_policy"), None);
    assert_eq!(stored(&Cluster { uses_policy: true, ..cluster() })["uses_policy"], true);
    let change = Change::SetNetworkLabels {
        id: NetworkId::from_text("n"),
        expected: Version(3),
        labels: labels(&[("a", "b")]),
    };
    assert_eq!(
        stored(&change),
        json!({"SetNetworkLabels": {"id": "n", "expected": 3, "labels": {"a": "b"}}})
    );
}

#[test]
fn a_repeated_spec_is_an_entry_among_the_previous_revisions() {
    let mut repeated = service();
    repeated.is_spec_repeated = true;
    let mut expected = stored(&service());
    expected["revisions"]["previous"]["swarmnet.spec-repeated"] = json!(0);
    assert_eq!(stored(&repeated), expected);
}

const IMAGE_CONTENT: &str = concat!(
    r#"{"pushed":{"a:1":{"amd64":"c"}},"#,
    r#""reported":[{"architecture":"arm64","digest":"d","nodes":["n1"]}],"is_restored":true}"#
);

fn image_content() -> ImageContent {
    let contents = ContentIds::from([("amd64".to_owned(), "c".to_owned())]);
    let nodes = [NodeId::from_text("n1")].into();
    ImageContent {
        pushed: [("a:1".to_owned(), contents)].into(),
        reported: vec![ReportedImage { architecture: "arm64".into(), digest: "d".into(), nodes }],
        is_restored: true,
    }
}

#[test]
fn images_of_a_service_are_an_entry_among_the_previous_revisions() {
    let mut recorded = service();
    recorded.images.current = image_content();
    let entry = format!(r#"swarmnet.images={{"current":{IMAGE_CONTENT},"previous":{{}}}}"#);
    let mut expected = stored(&service());
    expected["revisions"]["previous"][entry.as_str()] = json!(0);
    assert_eq!(stored(&recorded), expected);
}

#[test]
fn images_of_a_task_are_an_extension() {
    let mut task = task();
    task.slot_facts.images = image_content();
    assert_eq!(extensions(&task, in_service_labels), json!({"images": IMAGE_CONTENT}));
    let with_copy = read_edited(&task, |task| in_service_labels(task, "rollback-digest", "d"));
    assert_eq!(with_copy, task);
}

#[test]
fn the_digest_of_a_rollback_is_read_as_a_report_for_all_nodes() {
    let task = read_edited(&task(), |task| in_service_labels(task, "rollback-digest", "d"));
    let report = task.slot_facts.images.report_for(&NodeId::from_text("n1"), "amd64").unwrap();
    assert_eq!(report.digest, "d");
    assert!(report.nodes.is_empty(), "no node has run it");
    assert_eq!(stored(&task)["extensions"].get("rollback-digest"), None);
}

#[test]
fn the_history_of_a_slot_is_an_extension_of_its_task() {
    let attempt = Attempt {
        task: TaskId::from_text("t1"),
        logical_time: Timestamp(1),
        began_at: Timestamp(2),
        ran_at: Some(Timestamp(3)),
        outcome: Outcome::Failed,
        outcome_at: Timestamp(4),
        updated_at: Timestamp(5),
    };
    let digests = vec![(NodeId::from_text("n1"), "d".to_owned())];
    let mut task = task();
    task.service_labels.clear();
    task.slot_facts.history = Some(SlotHistory {
        attempt: Some(attempt),
        ran_since: Some(Timestamp(6)),
        has_served: true,
        is_restart: true,
        allows_stand_in: true,
        failed_successors: 2,
        images: Some(UsedImages { pushed: image_content().pushed, digests }),
    });
    let text = concat!(
        r#"{"attempt":{"task":"t1","logical_time":1,"began_at":2,"ran_at":3,"outcome":"failed","outcome_at":4,"#,
        r#""updated_at":5},"ran_since":6,"has_served":true,"is_restart":true,"allows_stand_in":true,"failed_successors":2,"#,
        r#""images":{"pushed":{"a:1":{"amd64":"c"}},"digests":[["n1","d"]]}}"#
    );
    assert_eq!(extensions(&task, in_service_labels), json!({"slot-history": text}));
}

#[test]
fn served_versions_are_an_extension_of_their_service() {
    let mut recorded = service();
    recorded.served = ServedVersions {
        current: Served::Never,
        previous: Served::Since(Timestamp(1)),
        rolled_back_iteration: Some(2),
    };
    recorded.extensions.insert("tide".into(), "a=b".into());
    let served = r#"{"current":"never","previous":{"since":1},"rolled_back_iteration":2}"#;
    assert_eq!(extensions(&recorded, in_revisions), json!({"served": served, "tide": "a=b"}));
}

#[test]
fn earlier_replicas_are_an_extension_of_their_service() {
    let mut recorded = service();
    recorded.had_several_replicas = true;
    assert_eq!(extensions(&recorded, in_revisions), json!({"had-several-replicas": "true"}));
}

#[test]
fn private_ports_are_an_extension_of_their_service() {
    let mut recorded = service();
    recorded.private_ports.insert(PrivatePort::of(&port("15432:5432")));
    let text = r#"[{"protocol":"Tcp","target_port":5432,"published_port":15432}]"#;
    assert_eq!(extensions(&recorded, in_revisions), json!({"private-ports": text}));
}

/// Reads an object with further fields, and checks that it can be stored again without them.
fn with_plain_fields<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    object: &T,
    fields: &Value,
) -> T {
    let fields = fields.as_object().unwrap();
    let read =
        read_edited(object, |document| document.as_object_mut().unwrap().extend(fields.clone()));
    let document = stored(&read);
    assert!(fields.keys().all(|name| document.get(name).is_none()), "{document}");
    read
}

#[test]
fn folded_fields_are_also_read_under_their_own_names() {
    let events = json!([{"time": 1, "volume": "a", "text": "t"}]);
    let tags = json!({"a:1": {"contents": {"amd64": "c"}, "pushed_at": 1}});
    let cluster =
        with_plain_fields(&cluster(), &json!({"volumes": {"events": events}, "pushed_tags": tags}));
    assert_eq!(json!(cluster.volumes.events), events);
    assert_eq!(json!(cluster.pushed_tags), tags);

    let node =
        with_plain_fields(&node(), &json!({"volume_uses": {"a": 1}, "lost_labels": {"b": "c"}}));
    assert_eq!(node.volume_uses["a"], Timestamp(1));
    assert_eq!(node.lost_labels["b"], "c");

    let fields = json!({
        "level": 40, "volumes": {"local": ["a"], "shared": ["b"]}, "devices": {"/dev/x": true},
        "host_network": {"has_handed_over": true},
    });
    let description = with_plain_fields(&description(), &fields);
    assert_eq!(description.level, Some(Level(40)));
    assert!(description.volumes.local.contains("a") && description.volumes.shared.contains("b"));
    assert!(description.devices["/dev/x"] && description.host_network.unwrap().has_handed_over);

    let fields = json!({
        "is_spec_repeated": true, "served": {"current": "failed"}, "constraints_before_move": ["a"],
        "images": {"current": image_content(), "previous": {}},
    });
    let service = with_plain_fields(&service(), &fields);
    assert!(service.is_spec_repeated);
    assert_eq!(service.served.current, Served::Failed);
    assert_eq!(service.constraints_before_move, ["a"]);
    assert_eq!(service.images.current, image_content());

    let facts = json!({"logical_time": 7, "record": {"restarts": [{"count": 2, "last": 1}]}});
    let task = with_plain_fields(&task(), &json!({"slot_facts": facts}));
    assert_eq!(task.logical_time(), Timestamp(7));
    assert_eq!(task.slot_facts.record.unwrap().restarts(Duration::ZERO, Timestamp(1)), 2);

    let digest = format!("sha256:{}", "a".repeat(64));
    let status =
        with_plain_fields(&task_status(), &json!({"reason": "node-lost", "image_digest": digest}));
    assert_eq!(status.reason, Some(TaskReason::NodeLost));
    assert_eq!(status.image_digest, Some(digest));
    let status = with_plain_fields(&node_status(), &json!({"reason": "left-out"}));
    assert_eq!(status.reason, Some(NodeReason::LeftOut));
}
