//! Traffic with the outside in `swarmnet flows`.

use swarmnet_model::diagnostics::flows::{Flow, Flows};

use super::swarmnet;
use crate::lab::{Lab, assert_contains, wait_for};

const FILE_BYTES: u64 = 20_000_000;

/// A task downloads from another node's published port, which is egress for one and a client for the other.
pub(crate) fn a_download_counts_at_both_ends(lab: &Lab) {
    lab.docker("network create --driver overlay loads");
    lab.create(
        "--name files --publish 8147:80 --constraint node.hostname==master --stop-signal KILL busybox httpd -f -h /etc",
    );
    let fill =
        format!("docker exec files.1 sh -c 'busybox head -c {FILE_BYTES} /dev/zero > /etc/file'");
    assert!(lab.sh("master", &fill).ok());
    lab.create(
        "--name loader --network loads --constraint node.hostname==node01 --stop-signal KILL busybox sleep 1000",
    );
    let download = "docker exec loader.1 wget -q -O /dev/null http://10.20.20.100:8147/file";
    wait_for("the download", || lab.sh("master", download).ok());
    for filter in ["--from loader --to 10.20.20.100", "--from 10.20.20.110 --to files"] {
        let text = swarmnet(lab, &format!("flows -o json {filter} 2>/dev/null"));
        let flows: Vec<Flow> = serde_json::from_str::<Flows>(&text).expect(&text).flows;
        let bytes: u64 = flows.iter().map(|flow| flow.bytes).sum();
        assert!(bytes.abs_diff(FILE_BYTES) < FILE_BYTES / 4, "{filter}: {text}");
    }
    assert_contains(&swarmnet(lab, "policy suggest files"), "swarmnet.policy.allow: \"none\"");
    assert_contains(&swarmnet(lab, "flows --from loader.1"), "use --from loader");
    lab.docker("service rm files loader");
    wait_for("the network is free", || lab.sh("master", "docker network rm loads").ok());
}
