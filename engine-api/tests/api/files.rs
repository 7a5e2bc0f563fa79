//! Secrets and configs: what clients send and read.

use std::sync::Arc;

use serde_json::json;
use swarmnet_model::{Call, FileObject, FileObjectId, FileObjectKind, FileTarget, Reply, Tables};

use crate::Bed;
use crate::control::now;

/// Carries out a call about a secret or config as managers do, without their checks.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other call reaches this")]
pub(crate) fn carry_out(tables: &mut Tables, call: Call) -> Reply {
    match call {
        Call::CreateFileObject { spec } => {
            let id = FileObjectId::from_text(format!("{}-{}", spec.kind.as_str(), spec.name));
            let object = FileObject {
                id: id.clone(),
                version: tables.version,
                created_at: now(),
                updated_at: now(),
                kind: spec.kind,
                name: spec.name,
                labels: spec.labels.into(),
                revisions: [(1, spec.data.unwrap())].into(),
            };
            tables.file_objects.insert(Arc::new(object));
            Reply::Created(id.to_string())
        }
        Call::UpdateFileObject { id, spec, .. } => {
            let mut object = FileObject::clone(&tables.file_objects[&id]);
            object.labels = spec.labels.into();
            object.revisions.extend(spec.data.map(|data| (2, data)));
            tables.file_objects.insert(Arc::new(object));
            Reply::Done
        }
        Call::RemoveFileObject { id } => {
            tables.file_objects.remove(&id);
            Reply::Done
        }
        other => panic!("not about a secret or config: {other:?}"),
    }
}

#[tokio::test]
async fn secrets_and_configs_are_shown_as_docker_shows_them_and_secrets_never_tell() {
    let bed = Bed::manager();
    let spec = |name: &str| json!({"Name": name, "Labels": {"a": "b"}, "Data": "aGkK"});
    for kind in ["secret", "config"] {
        let made = bed.client.post(&format!("/v1.41/{kind}s/create"), &spec("db")).await;
        assert_eq!((made.status.as_u16(), made.json()), (201, json!({"ID": format!("{kind}-db")})));
        let mut shown = bed.client.get(&format!("/v1.41/{kind}s/db")).await.json();
        let mut wanted = spec("db");
        if kind == "secret" {
            wanted.as_object_mut().unwrap().remove("Data");
        }
        assert_eq!(shown["Spec"].take(), wanted);
        assert_eq!(
            shown,
            json!({
                "ID": format!("{kind}-db"), "Version": {"Index": if kind == "secret" { 11 } else { 13 }},
                "CreatedAt": now().to_string(), "UpdatedAt": now().to_string(),
                "Spec": null, "Revision": 1,
            })
        );
        let changed = bed.client.post(&format!("/{kind}s/db/update?version=11"), &spec("db")).await;
        assert_eq!((changed.status.as_u16(), changed.body.len()), (200, 0));
        let list = |filters: &str| format!("/{kind}s?filters={}", crate::swarm::encode(filters));
        for (filters, count) in [
            (r#"{"name":["d"]}"#, 1),
            (r#"{"name":["x"],"id":["secret-","config-"]}"#, 1),
            (r#"{"name":["x"]}"#, 0),
            (r#"{"label":["a=b"]}"#, 1),
            (r#"{"label":["a=c"],"name":["db"]}"#, 0),
        ] {
            let found = bed.client.get(&list(filters)).await.json();
            assert_eq!(found.as_array().unwrap().len(), count, "{filters}");
        }
    }
    let no_version = bed.client.post("/secrets/db/update", &spec("db")).await;
    assert_eq!(no_version.refusal(), (400, "invalid secret version".to_owned()));
    let service = json!({"Name": "web", "TaskTemplate": {"ContainerSpec": {
        "Image": "nginx",
        "Labels": {"swarmnet.config.db": "1"},
        "Secrets": [{
            "SecretID": "secret-db", "SecretName": "db",
            "File": {"Name": "pw", "UID": "7", "GID": "0", "Mode": 288},
        }],
        "Configs": [{
            "ConfigID": "config-db", "ConfigName": "db",
            "File": {"Name": "/db", "UID": "0", "GID": "0", "Mode": 292},
        }],
    }}});
    bed.client.post("/services/create", &service).await;
    let shown = bed.client.get("/services/web").await.json();
    let container = &shown["Spec"]["TaskTemplate"]["ContainerSpec"];
    assert_eq!(container["Secrets"], service["TaskTemplate"]["ContainerSpec"]["Secrets"]);
    assert_eq!(container.get("Labels"), None, "that one is ours");
    let calls = bed.control.calls.lock().unwrap().clone();
    let Some(Call::CreateService { spec, .. }) = calls.last() else { panic!("{calls:?}") };
    let files = &spec.task.container.files;
    let target = FileTarget { name: "pw".to_owned(), uid: 7, gid: 0, mode: 0o440 };
    assert_eq!((files[0].kind, &files[0].target), (FileObjectKind::Secret, &Some(target)));
    for kind in ["secret", "config"] {
        let removed = bed.client.delete(&format!("/{kind}s/db")).await;
        assert_eq!(removed.status.as_u16(), 204);
        let gone = bed.client.get(&format!("/{kind}s/db")).await;
        assert_eq!(gone.refusal(), (404, format!("{kind} db not found")));
    }
    bed.stop().await;
}
