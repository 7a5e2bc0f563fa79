//! Round-trip time and retransmissions in `swarmnet flows`.

use swarmnet_model::diagnostics::flows::Flows;
use swarmnet_tests::harness::clients::Client;

use crate::lab::{Lab, assert_contains, binaries, wait_for};

pub(crate) fn show_the_lossy_pair(lab: &Lab) {
    lab.docker("network create --driver overlay inner");
    for (name, host) in [("app", "node01"), ("cache", "master"), ("db", "node02")] {
        lab.create(&format!(
            "--name {name} --network inner --constraint node.hostname=={host} whoami"
        ));
    }
    let connect =
        |name| Client::in_task(lab, "node01", "app", &format!("{}:80", lab.vip(name))).connect(2);
    let mut open = ["cache", "db"].map(connect);
    lab.lab_ok(&["loss", "node01", "node02", "10"]);
    for _ in 0..100 {
        open.iter_mut().flatten().for_each(|it| drop(it.request().unwrap()));
    }
    let flows = |options: &str| {
        lab.sh("master", &format!("{}/swarmnet flows {options}", binaries().display())).stdout
    };
    let pairs = || serde_json::from_str::<Flows>(&flows("-o json")).unwrap().open;
    println!("{}", flows(""));
    let [cache, db] = pairs().try_into().unwrap();
    for (it, callee) in [(&cache, "cache"), (&db, "db")] {
        assert_eq!((&*it.caller, &*it.callee, it.port, it.connections), ("app", callee, 80, 2));
        assert!(it.rtt_us > 0 && it.segments >= 400, "{it:?}");
    }
    assert!(db.retransmissions > 10 + cache.retransmissions * 3, "{db:?} {cache:?}");
    assert_contains(
        &flows("--to cache"),
        &format!(" ms  {} of {}", cache.retransmissions, cache.segments),
    );
    drop(open);
    wait_for("no open connection", || pairs().is_empty());
}
