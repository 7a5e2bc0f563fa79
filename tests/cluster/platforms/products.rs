//! What Portainer, CapRover, Dokploy, swarm-cronjob and pipelines need, beyond the differential test.

use swarmnet_model::volume_move::CopyReference;

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, binaries, wait_for};

/// Makes the files of Docker's guide "Protect the Docker daemon socket" in the present folder.
pub(crate) const CERTIFICATES: &str = r#"
new() { name=$1; shift; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=$name -keyout $name.key -out $name.pem "$@"; }
signed() { new "$@" -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE; }
new ca; new stranger
signed server -addext subjectAltName=IP:10.20.20.100 -addext extendedKeyUsage=serverAuth
signed cert -addext extendedKeyUsage=clientAuth; cp cert.key key.pem"#;

pub(crate) fn swarmnet(lab: &Lab, host: &str, command: &str) -> String {
    lab.sh(host, &format!("{} {command}", binaries().join("swarmnet").display())).text()
}

/// The engine has port 2376 at first, and hands it over.
pub(crate) fn the_swarm_answers_by_tcp(lab: &Lab) {
    let folder = tempfile::tempdir().unwrap();
    let files = folder.path().display();
    lab.ok("master", &["sh", "-ec", &format!("cd {files}; {CERTIFICATES}")]);
    let restart_engine = |settings: &str| {
        lab.ok("master", &["sh", "-c", "echo \"$0\" >/etc/docker/lab.json", settings]);
        lab.lab_ok(&["stop", "master", "engine"]);
        lab.lab_ok(&["start", "master", "engine"]);
    };
    let tls = [("tlscacert", "ca.pem"), ("tlscert", "server.pem"), ("tlskey", "server.key")];
    let of_engine = tls.map(|(key, file)| format!(r#""{key}": "{files}/{file}""#)).join(", ");
    restart_engine(&format!(
        r#"{{"hosts": ["tcp://0.0.0.0:2376"], "tlsverify": true, {of_engine}}}"#
    ));
    for command in ["check-config", "status"] {
        assert_contains(&swarmnet(lab, "master", command), r#"set tls-addr = "0.0.0.0:2376""#);
    }
    assert_contains(
        &swarmnet(lab, "client", "daemon --tls-addr :2376"),
        "tls-addr needs tlscacert",
    );
    let options = tls.map(|(key, file)| format!("{key} = \"{files}/{file}\"\n")).concat();
    lab.set_options("master", &format!("{options}tls-addr = \":2376\""));
    wait_for("a finding", || {
        swarmnet(lab, "master", "status").contains("cannot serve the API at tls-addr")
    });
    restart_engine("{}");

    let variables = format!(
        "no_proxy=* DOCKER_HOST=tcp://10.20.20.100:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={files}"
    );
    let remote =
        |line: &str| lab.sh("client", &format!("cd {files}; export {variables}; {line}")).text();
    wait_for("the swarm at the port", || remote("docker node ls").contains("Leader"));
    remote(&format!(
        "docker service create -q --name far --constraint node.hostname==node01 {SLEEPER}"
    ));
    assert_eq!(remote("head -c 3000000 /dev/zero | docker exec -i far.1 wc -c").trim(), "3000000");
    let ping = |options: &str| {
        remote(&format!("curl -s --cacert ca.pem {options} https://10.20.20.100:2376/_ping"))
    };
    for (name, answer) in [("cert", "OK"), ("ca", "OK"), ("stranger", ""), ("server", "")] {
        assert_eq!(ping(&format!("--cert {name}.pem --key {name}.key")), answer, "{name}");
    }
    assert_eq!(ping(""), "", "without a certificate");
    assert!(!remote("curl -s http://10.20.20.100:2376/_ping").contains("OK"));
    assert!(!swarmnet(lab, "master", "status").contains("2376"));

    lab.set_options("master", "remote-containers = false");
    assert_eq!(ping("--cert cert.pem --key cert.key"), "", "off unless configured");
    wait_for("a leader", || lab.ready_nodes() == HOSTS.len());
    let (status, answer) = lab.api("master", "GET /containers/far.1/archive?path=/etc/hosts", "");
    assert!(status == 404 && answer.contains("remote-containers"), "{status} {answer}");
    only_own_volumes_are_accessible(lab);
}

fn only_own_volumes_are_accessible(lab: &Lab) {
    for host in ["master", "node01"] {
        lab.ok(host, &["sh", "-c", "docker run --rm -v data:/data busybox touch /data/row"]);
    }
    for command in [
        "swarmnet volume export data --from node01 >/dev/null",
        "tar -c -C /etc hosts | swarmnet volume import other node01",
        "swarmnet volume move --from node01 data master",
        "swarmnet volume move --from master data node02",
        "swarmnet image push busybox",
    ] {
        let ran = lab.sh("master", command);
        assert!(
            !ran.ok() && ran.text().contains("remote-containers is false"),
            "{command}: {}",
            ran.text()
        );
    }
    let copy = CopyReference { volume: "data".to_owned(), node: "node01".to_owned() };
    let (status, answer) = lab.post("/swarm/volumes/prune", &serde_json::to_string(&copy).unwrap());
    assert!(status == 403 && answer.contains("remote-containers"), "{status} {answer}");
    assert_contains(
        &lab.sh("master", "swarmnet volume export data --from master | tar -t").stdout,
        "row",
    );
}

pub(crate) fn a_swarm_at_the_loopback_address_reaches_its_ports(lab: &Lab) {
    lab.docker("swarm leave --force");
    lab.docker("swarm init --advertise-addr 127.0.0.1");
    lab.create("--name web -p 8080:80 -p mode=host,published=8081,target=80 whoami");
    assert_contains(&swarmnet(lab, "master", "status --wait 10"), "✓ no faults");
    for url in ["127.0.0.1:8080", "127.0.0.1:8081", "10.20.20.100:8080", "10.20.20.100:8081"] {
        assert_contains(&lab.curl("master", url), "Hostname");
    }
}

pub(crate) fn a_task_finds_its_peers_before_it_listens(lab: &Lab) {
    lab.docker("network create -d overlay agents");
    let script = "for try in 1 2 3 4 5 6 7; do nslookup -type=a tasks.agent | grep -q ^Name: && \
                  exec httpd -f -p 9001; sleep 1; done; exit 1";
    let options = "--name agent --network agents -p 9001:9001 --restart-condition none";
    assert!(
        lab.sh("master", &format!("docker service create -d {options} busybox sh -c '{script}'"))
            .ok()
    );
    let count = |state| lab.tasks_in_state("agent", state);
    wait_for("the end of the start", || count("running") + count("failed") > 0);
    assert!(count("running") > 0, "{}", lab.task_errors("agent"));
}

pub(crate) fn a_forced_update_runs_a_short_job_everywhere(lab: &Lab) {
    lab.create("--detach --name job --mode global --restart-condition none busybox true");
    let runs = || lab.tasks_in_state("job", "complete");
    wait_for("the first run", || runs() == HOSTS.len());
    lab.docker("service update --detach --force job");
    let state = || lab.update_state("job");
    wait_for("the end of the update", || ["completed", "paused"].contains(&state().as_str()));
    assert_eq!(state(), "completed");
    wait_for("the second run", || runs() == 2 * HOSTS.len());
}

pub(crate) fn check_config_names_unfit_hosts(lab: &Lab) {
    let check = |before: &str| {
        lab.sh(
            "node01",
            &format!("{before} {} check-config", binaries().join("swarmnet").display()),
        )
        .text()
    };
    assert_contains(&check(""), "loads all eBPF programs and carries VXLAN packets\n");
    assert_contains(
        &check("SWARMNET_TEST_SHORT_TUNNEL_KEY=1"),
        "packets, from the source address of the route",
    );
    assert_contains(&check("PATH=/absent"), "✗ the egress rules for containers cannot be written");
    assert_contains(&check("unshare -Urnm"), "use a virtual machine");
}

pub(crate) fn a_task_is_connected_by_hand(lab: &Lab) {
    lab.docker("network create -d overlay --attachable added");
    lab.create("--name app --network added --constraint node.role==worker whoami");
    lab.create("--name proxy -p 8080:80 --constraint node.role==manager whoami");
    let task = lab.docker("ps -q --filter name=proxy").trim().to_owned();
    let reaches_app =
        || lab.sh("master", &format!("docker exec {task} timeout 3 wget -qO- http://app")).ok();
    lab.docker(&format!("network connect added {task}"));
    wait_for("the VIP by its name", reaches_app);
    lab.restart_daemon("master");
    wait_for("the same after a restart", || lab.ready_nodes() == HOSTS.len() && reaches_app());
    lab.docker(&format!("network disconnect added {task}"));
    assert_contains(&lab.curl("client", "http://master:8080"), "Hostname");
    lab.docker(&format!("network connect added {task}"));
    lab.converge("service update --force proxy");
    lab.docker("service rm app");
    wait_for("the address has ended with its task", || {
        lab.sh("master", "docker network rm added").ok()
    });
}

/// Programs of the host listen at that address alone, to be closed to the outside.
pub(crate) fn host_gateway_is_the_engines(lab: &Lab) {
    lab.docker("network create -d overlay apps");
    let options = "--network apps --host host:host-gateway --constraint node.role==manager";
    lab.create(&format!("--name app {options} whoami"));
    let task = lab.docker("ps -q --filter name=app");
    let line = "grep -w host /etc/hosts";
    assert_eq!(
        lab.docker(&format!("exec {} {line}", task.trim())),
        lab.docker(&format!("run --rm --add-host host:host-gateway busybox {line}"))
    );
}

pub(crate) fn checks_of_a_host_overlap_and_leave_nothing(lab: &Lab) {
    let checks = "swarmnet check-config & swarmnet check-config; wait";
    let reports = lab.sh("node01", checks).stdout;
    assert_eq!(reports.matches("loads all eBPF programs").count(), 2, "{reports}");
    lab.sh("node01", "timeout --signal KILL 1 swarmnet check-config");
    assert!(!lab.ok("node01", &["ls", "/sys/fs/bpf"]).contains("check"));
}
