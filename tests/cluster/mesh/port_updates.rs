//! Updates that change the published ports of a service.

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::lab::binaries;

use super::floating::{self, ADDRESS};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for};

/// Exit code of curl for a refused connection.
const REFUSED: i32 = 7;

pub(crate) fn lead_only_to_versions_that_ask_for_them(lab: &Lab) {
    lab.form();
    let options =
        "--replicas 3 --update-order start-first --update-monitor 1s --rollback-monitor 1s";
    floating::create(lab, ADDRESS, options);
    let entries = [address("node01"), ADDRESS];
    let loads = entries.map(|entry| {
        lab.await_page("client", &format!("http://{entry}:8080/"));
        Client::outside(lab, &format!("{entry}:8080")).load()
    });

    let ports = "--publish-rm 80 --publish-add 8080:3000 --publish-add 8081:80";
    update(lab, &format!("{ports} --env-add PORT=none"), "paused");
    for host in HOSTS {
        wait_for("the new port", || debug(lab, host, "ingress").contains("8081"));
        let verify = format!("{}/swarmnet debug verify", binaries().display());
        wait_for("maps that agree with the view", || lab.sh(host, &verify).ok());
        let url = format!("http://{host}:8081/");
        assert_eq!(lab.on("client", &["curl", "--silent", &url]).code, Some(REFUSED), "{url}");
    }
    assert_eq!(lab.curl("client", &format!("http://{ADDRESS}:8081/")), "");
    let trace = debug(lab, "master", "trace outside node01:8081");
    assert_contains(&trace, "of a version that publishes it");

    update(lab, "--publish-rm 80 --publish-add 8081:3000 --env-add PORT=3000", "completed");
    for entry in entries {
        lab.await_page("client", &format!("http://{entry}:8081/"));
    }
    update(lab, "--rollback", "rollback_completed");
    for load in loads {
        load.assert_no_failure("a failed update, a good one and a rollback");
    }
}

fn update(lab: &Lab, options: &str, state: &str) {
    lab.docker(&format!("service update --detach {options} web"));
    wait_for(state, || lab.update_state("web") == state);
}

fn debug(lab: &Lab, host: &str, words: &str) -> String {
    lab.sh(host, &format!("{}/swarmnet debug {words}", binaries().display())).text()
}
