//! Callers of a manager's socket that run in containers, such as socket proxies.

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};

const SECRET: &str = "hunter2";
const REMEDY: &str = "remote-containers = true";
const FAR_SECRET: &str = "/containers/far.1/archive?path=/run/secrets/key";
/// Name, options and port of each proxy. The second differs from the host only by its mounts and its cgroup.
const PROXIES: [(&str, &str, &str); 2] = [
    ("isolated", "--publish 127.0.0.1:12375:12375", "12375"),
    ("unisolated", "--pid host --network host --ipc host --uts host --cgroupns host", "12376"),
];

fn start_proxy(lab: &Lab, name: &str, options: &str, port: &str) {
    let configuration = format!(
        "user root; daemon off; pid /run/proxy.pid; error_log /dev/stderr; events {{ }} \
         http {{ access_log off; server {{ listen {port}; \
         location / {{ proxy_http_version 1.1; proxy_pass http://unix:/docker.sock; }} }} }}"
    );
    let run = format!(
        "docker run --detach --name {name} {options} -v /run/swarmnet/docker.sock:/docker.sock \
         --env CONFIGURATION='{configuration}' nginx \
         sh -c 'echo \"$CONFIGURATION\" >/tmp/proxy.conf; exec nginx -c /tmp/proxy.conf'"
    );
    lab.ok("master", &["sh", "-c", &run]);
    wait_for("the proxy", || through(lab, port, "/_ping", "") == "OK 200");
}

/// Returns the body and the status of a request through a proxy; `options` are those of curl.
fn through(lab: &Lab, port: &str, path: &str, options: &str) -> String {
    let curl = "curl --silent --noproxy '*' --max-time 20 --write-out ' %{http_code}'";
    lab.sh("master", &format!("{curl} {options} 'http://127.0.0.1:{port}{path}' | tr -d '\\000'"))
        .stdout
}

#[track_caller]
fn assert_refused(answer: &str, status: &str) {
    assert!(answer.ends_with(status) && answer.contains(REMEDY), "{answer}");
}

fn reaches_only_the_manager(lab: &Lab, port: &str) {
    let get = |path: &str| through(lab, port, path, "");
    let post = |path: &str, body: &str| through(lab, port, path, &format!("--json '{body}'"));
    assert_contains(&get("/containers/near.1/archive?path=/run/secrets/key"), SECRET);
    assert_refused(&get(FAR_SECRET), "404");
    for verb in ["stop", "kill"] {
        assert_refused(&post(&format!("/containers/far.1/{verb}"), "{}"), "404");
    }
    let id = lab.docker("inspect --format {{.Id}} far.1");
    assert_refused(&get(&format!("/containers/{}/json", id.trim())), "404");
    for path in ["/swarm/stats", "/swarm/flows", "/ui/services/far/evidence"] {
        assert_refused(&get(path), "403");
    }
    for (path, body) in [
        ("/swarm/backup", "{}"),
        ("/swarm/bundle", "{}"),
        ("/swarm/capture", r#"{"target":"far"}"#),
        ("/swarm/port/connect", r#"{"target":"far","port":80}"#),
        ("/swarm/volumes/prune", r#"{"Volume":"data","Node":"node01"}"#),
    ] {
        assert_refused(&post(path, body), "403");
    }
    // A pipeline in a container can deploy, but a read-only proxy gives no inventory.
    let inventory = "/swarm/projects/shop/inventory";
    assert!(post(inventory, "{}").ends_with("200"));
    assert!(get(inventory).ends_with("404"));
    assert!(get("/services/far/logs?stdout=1").ends_with("200"));
}

pub(crate) fn in_containers_reach_only_their_node(lab: &Lab) {
    lab.ok("master", &["sh", "-c", &format!("echo {SECRET} | docker secret create key -")]);
    for (service, host) in [("far", "node01"), ("near", "master")] {
        let place = format!("--constraint node.hostname=={host}");
        lab.create(&format!("--name {service} --secret key {place} {SLEEPER}"));
    }
    for (name, options, port) in PROXIES {
        start_proxy(lab, name, options, port);
        reaches_only_the_manager(lab, port);
    }

    // Snaps and systemd units have such namespaces.
    for wrapper in ["", "unshare --mount --net --ipc --uts --cgroup"] {
        let read = format!("{wrapper} docker exec far.1 cat /run/secrets/key");
        assert_contains(&lab.sh("master", &read).text(), SECRET);
    }

    lab.set_options("master", REMEDY);
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
    for (_, _, port) in PROXIES {
        wait_for("the secret", || through(lab, port, FAR_SECRET, "").contains(SECRET));
    }
}
