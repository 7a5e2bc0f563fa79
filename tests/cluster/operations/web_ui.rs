//! The web UI of the swarm in a real browser. `tests/browser/small_swarm.rs` has what it must show.

use swarmnet_tests::harness::clients;

use crate::lab::{HOSTS, Lab, Ran, binaries};
use crate::network::policy::caller_of;

const ADDRESS: &str = "10.20.20.100:8443";

pub(crate) fn shows_the_swarm(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay --label swarmnet.policy.isolate=services apart");
    lab.create(
        "--name web --network apart --replicas 2 --publish 8090:80 \
         --label swarmnet.publish.floating=10.20.20.200 \
         --label swarmnet.publish.floating.constraints=node.hostname==node01 whoami",
    );
    lab.create(&format!("--name intruder --network apart {}", caller_of(&lab.vip("web"))));
    lab.docker("service create --detach --name broken --constraint node.labels.no==such whoami");
    // It outlives its start, so that it does not look like a server that has gone into the background.
    lab.docker("service create --detach --name once --restart-condition none busybox sleep 6");
    let asks = |password: &str| {
        let curl = format!("curl -sk -o /dev/null -w %{{http_code}} {password} https://{ADDRESS}");
        let status = |path: &str| lab.sh("node01", &format!("{curl}{path}")).stdout;
        [status("/ui/"), status("/ui/events"), status("/v1.41/containers/json")]
    };
    assert_eq!(asks(""), ["401"; 3]);
    assert_eq!(asks("-u x:guessed"), ["401"; 3]);

    let visits = "while curl -s -m 1 -o /dev/null http://10.20.20.110:8090/; do sleep 0.2; done";
    let mut client = lab.spawn("node02", &["timeout", "300", "sh", "-c", visits]);
    let host = HOSTS.into_iter().find(|host| lab.docker("service ps web").contains(host)).unwrap();
    let _open =
        clients::Client::in_task(lab, host, "web", &format!("{}:80", lab.vip("web"))).connect(1);
    let read = run_browser(lab, &["small-swarm"]);
    println!("{}", read.text().trim());
    client.kill().unwrap();
    client.wait().unwrap();
    assert!(read.ok(), "the page does not show what it should");
    lab.docker("service rm web broken intruder once");
}

/// Runs the program of `tests/browser` on the manager's host.
pub(crate) fn run_browser(lab: &Lab, words: &[&str]) -> Ran {
    let program = binaries().join("swarmnet-browser");
    assert!(program.exists(), "{} is missing; make case builds it", program.display());
    lab.on("master", &[&[program.to_str().unwrap()], words].concat())
}
