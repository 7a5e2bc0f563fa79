//! State directories of earlier versions, opened by a whole node. Their certificates end in March 2027: from then on,
//! this also shows a swarm that was switched off for longer than its certificates live.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use swarmnet_model::Tables;
use swarmnet_model::rules::service_images::pushed_tag;

use super::*;

/// Number of folders in `manager/fixtures/node`.
const FORMATS: usize = 8;

/// Copies a state directory; git keeps no modes.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    fs::set_permissions(to, Permissions::from_mode(0o700)).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let copied = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &copied);
        } else {
            fs::copy(entry.path(), &copied).unwrap();
            fs::set_permissions(copied, Permissions::from_mode(0o600)).unwrap();
        }
    }
}

/// Gives a stored node an address of this machine.
fn move_to_loopback(state: &Path, port: u16) {
    let path = state.join("node.json");
    let text = fs::read_to_string(&path).unwrap();
    let mut file: serde_json::Value = serde_json::from_str(&text).unwrap();
    let addr = format!("127.0.0.1:{port}");
    file["listen"] = addr.clone().into();
    file["advertise"] = addr.clone().into();
    file["managers"] = vec![addr].into();
    if let Some(place) = file.get_mut("place") {
        place.take();
    }
    fs::write(path, file.to_string()).unwrap();
}

/// Returns the names of the services in a folder of the fixtures.
fn services_of(format: usize) -> Vec<&'static str> {
    let added: [&[&str]; FORMATS] = [
        &["glob", "shop_api", "shop_db", "shop_web", "web"],
        &[],
        &["x-failing", "x-nightly", "x-six"],
        &["y-api", "y-db", "y-edge", "y-other"],
        &["z-kept", "z-moved"],
        &["z-env"],
        &["z-pushed"],
        &["z-limited", "z-served"],
    ];
    let mut names = added[..format].concat();
    names.sort_unstable();
    names
}

/// Checks the objects that `manager/fixtures/README.md` lists for a folder.
fn assert_whole(format: usize, tables: &Tables) {
    let services: BTreeMap<_, _> =
        tables.kept_services().map(|service| (service.spec.name.as_str(), service)).collect();
    assert_eq!(Vec::from_iter(services.keys().copied()), services_of(format));
    let labels = tables.nodes.values().map(|node| node.spec.labels.get("rack"));
    assert_eq!((tables.nodes.len(), labels.flatten().count()), (3, 1));
    assert_eq!(tables.file_objects.len(), usize::from(format >= 2));
    if format >= 3 {
        let vault = tables.networks.values().find(|network| network.spec.name == "vault");
        assert!(vault.unwrap().encrypted);
        let attempts = Vec::from_iter(tables.tasks.of(&services["x-failing"].id));
        assert_eq!(attempts.len(), 3);
        assert!(attempts.iter().all(|task| !task.is_live()));
    }
    let cluster = tables.cluster.as_ref().unwrap();
    assert_eq!(cluster.uses_policy, format >= 4);
    let has_outdated_copy = cluster.volumes.outdated.iter().any(|copy| copy.volume == "moved");
    assert_eq!(has_outdated_copy, format >= 5);
    assert_eq!(pushed_tag(tables, "pushed:1").is_some(), format >= 7);
    if format >= 8 {
        let served = services["z-served"].previous_spec.as_ref().unwrap();
        assert_eq!(served.task.container.env, ["V=good"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_swarm_that_an_earlier_version_has_made_opens_whole() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../manager/fixtures/node");
    assert_eq!(fs::read_dir(&stored).unwrap().count(), FORMATS);
    for format in 1..=FORMATS {
        println!("opening node/{format}");
        let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
        let state = dir.path().join("state");
        copy(&stored.join(format.to_string()), &state);
        move_to_loopback(&state, port);
        let mut left = (dir, port);
        // The second start reads what the first has written.
        for _ in 0..2 {
            let node = TestNode::start_in(left.0, left.1).await;
            eventually("it leads", async || node.control.read().await.is_ok()).await;
            assert_whole(format, &node.control.read().await.unwrap());
            left = node.stop().await;
        }
    }
}
