//! Encrypted networks as users meet them. The lab's hosts share this machine's kernel: without
//! WireGuard, tasks wait and every command says why; with it, they run.

use swarmnet_agent::netlink::wireguard::Wireguard;

use crate::lab::{HOSTS, Lab, assert_contains, binaries, wait_for};

const STACK: &str = r#"
version: "3.8"
services:
  web:
    image: whoami
    networks: [private]
    ports: ["8094:80"]
networks:
  private:
    attachable: true
    driver_opts:
      encrypted: ""
"#;
const REASON: &str = "its kernel has no WireGuard";

pub(crate) fn a_stack_runs_encrypted_or_says_why_not(lab: &Lab) {
    lab.form();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("stack.yml");
    std::fs::write(&file, STACK).unwrap();
    lab.docker(&format!("stack deploy -c {} safe", file.display()));
    assert_contains(&lab.docker("network inspect safe_private"), r#""encrypted": """#);
    if Wireguard::open().is_ok() {
        for host in HOSTS {
            wait_for(host, || lab.sh("client", &format!("curl -sm 2 http://{host}:8094")).ok());
        }
    } else {
        every_command_names_the_reason(lab);
    }
    lab.create("--name clear --publish 8095:80 whoami");
    wait_for("a clear service answers", || lab.sh("client", "curl -sm 2 http://node01:8095").ok());
    lab.docker("stack rm safe");
    wait_for("no finding", || !swarmnet(lab, "status").contains("encrypt"));
    for host in HOSTS {
        wait_for("no tunnel", || !lab.ok(host, &["ip", "netns"]).contains("swarmnet\n"));
    }
}

fn swarmnet(lab: &Lab, command: &str) -> String {
    lab.on("node01", &[binaries().join("swarmnet").to_str().unwrap(), command]).text()
}

fn every_command_names_the_reason(lab: &Lab) {
    let error = || lab.task_errors("safe_web");
    let text = format!(
        "no suitable node (no WireGuard on 3 nodes): no encryption ({REASON}) on master, node01, node02"
    );
    wait_for("the task's reason", || error().contains(&text));
    let cannot = format!("this node cannot encrypt: {REASON}");
    assert_contains(&swarmnet(lab, "status"), &cannot);
    assert_contains(&swarmnet(lab, "check-config"), "! the kernel has no WireGuard");
    assert_contains(&lab.refused("node01", "run --network safe_private busybox true"), &cannot);
    let body = r#"{"Name": "second", "Driver": "overlay", "Options": {"encrypted": "false"}}"#;
    let (status, answer) = lab.post("/networks/create", body);
    assert_eq!(status, 201);
    assert_contains(&answer, &format!("node02 ({REASON}) cannot encrypt and will not run"));
    lab.docker("network rm second");
    let bridge = lab.refused("master", "network create -d bridge --scope swarm -o encrypted x");
    assert_contains(&bridge, "encrypted networks of drivers other than overlay are not supported");
}
