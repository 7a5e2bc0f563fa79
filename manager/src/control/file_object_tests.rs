//! Tests of the changes and refusals of calls about secrets and configs.

use std::collections::BTreeMap;

use swarmnet_model::SecretBytes;
use swarmnet_model::labels::IMMUTABLE;

use super::*;
use crate::world::{START, World};

fn spec(kind: FileObjectKind, name: &str, data: &[u8]) -> FileObjectSpec {
    let bytes = SecretBytes::new(data.to_vec());
    FileObjectSpec {
        kind,
        name: name.to_owned(),
        labels: BTreeMap::new(),
        data: Some(FileData { bytes, is_template: false }),
    }
}

fn made(world: &World, spec: &FileObjectSpec) -> Result<CallDecision, CallError> {
    create(&world.tables, spec, START, &mut || 1)
}

fn refusal(outcome: Result<CallDecision, CallError>) -> String {
    outcome.unwrap_err().to_string()
}

/// Updates the config `app` at its present version.
fn changed(
    world: &World,
    edit: impl FnOnce(&mut FileObjectSpec),
) -> Result<CallDecision, CallError> {
    let object = world.tables.file_objects.values().next().unwrap();
    let mut wanted = spec(object.kind, &object.name, object.newest().unwrap().1.bytes.expose());
    edit(&mut wanted);
    update(&world.tables, &object.id, object.version, &wanted)
}

const INVALID: &str = "rpc error: code = InvalidArgument desc = ";

#[test]
fn names_and_sizes_are_dockers() {
    let world = World::given("config app");
    let verdict = |kind, name: &str, size| refusal(made(&world, &spec(kind, name, &vec![0; size])));
    for (kind, name, size, text) in [
        (
            FileObjectKind::Secret,
            "s",
            512_000,
            "secret data must be larger than 0 and less than 512000 bytes",
        ),
        (
            FileObjectKind::Config,
            "c",
            1_024_000,
            "config data must be larger than 0 and less than 1024000 bytes",
        ),
        (
            FileObjectKind::Secret,
            "s",
            0,
            "secret data must be larger than 0 and less than 512000 bytes",
        ),
        (FileObjectKind::Secret, "", 1, "name must be provided"),
        (FileObjectKind::Secret, "a/b", 1, "invalid name, only 64 [a-zA-Z0-9-_.] characters"),
    ] {
        assert!(verdict(kind, name, size).starts_with(&format!("{INVALID}{text}")), "{text}");
    }
    assert_eq!(
        verdict(FileObjectKind::Config, "app", 1),
        "rpc error: code = AlreadyExists desc = config app already exists"
    );
    let largest = |kind, size| made(&world, &spec(kind, "app2", &vec![0; size])).is_ok();
    assert!(largest(FileObjectKind::Secret, 511_999) && largest(FileObjectKind::Config, 1_023_999));
    assert!(made(&world, &spec(FileObjectKind::Secret, "app", b"x")).is_ok(), "another kind");
}

#[test]
fn together_they_have_a_bound() {
    let mut world = World::given("");
    let mut fits = 0;
    loop {
        let name = format!("c{fits}");
        let wanted = spec(FileObjectKind::Config, &name, &vec![0; CONFIG_BYTES_BOUND - 1]);
        match create(&world.tables, &wanted, START, &mut || fits) {
            Ok(decision) => world.write(decision.changes),
            Err(error) => {
                assert!(error.message.contains("remove some first"), "{}", error.message);
                break;
            }
        }
        fits += 1;
    }
    assert_eq!(fits, 262);
}

#[test]
fn data_may_change_unless_a_label_forbids_it() {
    let mut world = World::given("config app");
    let same = changed(&world, |_| {}).unwrap();
    let [Change::UpdateFileObject { data: None, .. }] = same.changes.as_slice() else {
        panic!("equal data are no change: {same:?}");
    };
    let other = |spec: &mut FileObjectSpec| {
        *spec = self::spec(FileObjectKind::Config, "app", b"other");
        spec.labels.insert(IMMUTABLE.name.to_owned(), "true".to_owned());
    };
    world.write(changed(&world, other).unwrap().changes);
    let object = world.tables.file_objects.values().next().unwrap();
    assert_eq!(object.revisions.keys().collect::<Vec<_>>(), [&2], "nobody uses the first");
    let only_labels = format!("{INVALID}only updates to Labels are allowed");
    let third = |spec: &mut FileObjectSpec| {
        *spec = self::spec(FileObjectKind::Config, "app", b"third");
    };
    assert_eq!(refusal(changed(&world, third)), only_labels);
    assert_eq!(refusal(changed(&world, |spec| spec.name.push('2'))), only_labels);
    assert!(changed(&world, |spec| spec.data = None).is_ok(), "labels alone");
    assert!(changed(&world, |spec| spec.name.clear()).is_ok(), "clients may leave out the name");
    let stale = update(&world.tables, &object.id, Version(0), &spec(object.kind, "app", b"x"));
    assert_eq!(stale.unwrap_err(), CallError::out_of_sequence());
}

#[test]
fn a_secret_in_use_cannot_be_removed() {
    let mut world = World::given(
        "config app
         service web config=app
         service api config=app
         service old config=app removed",
    );
    let removed = |world: &World| remove(&world.tables, &FileObjectId::from_text("app"));
    let in_use = format!("{INVALID}config 'app' is in use by the following ");
    assert_eq!(refusal(removed(&world)), format!("{in_use}services: api, web"));
    world.edit("api", |service| service.spec.task.container.files.clear());
    assert_eq!(refusal(removed(&world)), format!("{in_use}service: web"));
    world.edit("web", |service| service.pending_delete = true);
    world.write(removed(&world).unwrap().changes);
    assert!(world.tables.file_objects.is_empty());
}
