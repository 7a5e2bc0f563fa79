//! Migration of a swarm with every kind of object, and the way back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use serde_json::{Value, json};
use swarmnet_tests::harness::engine::Engine;

use super::docker_swarm::{DockerSwarm, QUICK};
use crate::lab::{HOSTS, SLEEPER, address, assert_contains, wait_for};
use crate::support::console;

const DEPLOY: &str = concat!(
    "docker stack deploy --resolve-image never --compose-file ",
    env!("CARGO_MANIFEST_DIR"),
    "/cluster/migration/shop.yml shop"
);
const SERVICES: [&str; 8] = [
    "db 1/1",
    "shop_web 3/3",
    "shop_peers 3/3",
    "shop_client 1/1",
    "slow 1/1",
    "on-host 1/1",
    "private 1/1",
    "migrate 0/1 (1/1 completed)",
];
/// Second address of node02, for `--data-path-addr`.
const DATA_PATH: &str = "10.20.20.121";
/// `{"username":"u","password":"p"}` as a header.
const LOGIN: &str = "eyJ1c2VybmFtZSI6InUiLCJwYXNzd29yZCI6InAifQ==";

pub(crate) fn migrate_and_return(engine: Engine) {
    let swarm = &DockerSwarm::start(engine, "move", &[]);
    rejoin_with_data_path(swarm);
    swarm.get_ready(&["node01", "node02"]);
    fill(swarm);
    let before = inspections(swarm);
    let token = swarm.line("master", "docker swarm join-token -q worker");
    assert_contains(
        &swarm.line("master", "swarmnet migrate --check"),
        "db keeps data in the volume data on node01",
    );
    let declined = swarm.try_line("master", "echo n | swarmnet migrate");
    assert_contains(&declined.text(), "the answer was not yes");
    let began = Instant::now();
    assert_contains(&swarm.line("master", "echo y | swarmnet migrate"), "its services run");
    println!("{} migrated in {:.1} s", swarm.0.name(), began.elapsed().as_secs_f32());
    swarm.await_migrated();
    swarm.await_services(&SERVICES);
    let after = inspections(swarm);
    let keys: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let changed = keys.into_iter().filter(|key| before.get(*key) != after.get(*key));
    let changed: Vec<_> = changed
        .map(|key| format!("{key}:\n{}\n{}", json!(before.get(key)), json!(after.get(key))))
        .collect();
    assert!(changed.is_empty(), "{}", changed.join("\n"));
    data_are_kept(swarm);
    networks_work(swarm);
    ipv6_network_works(swarm);
    specs_go_on(swarm);
    swarm.go_back();
    swarm.await_docker_swarm();
    swarm.await_services(&SERVICES);
    swarm.await_database("node01");
    swarm.line("node01", "docker start plain");
    // The caller is no task. Docker Swarm 28 starts a task's container again if its network was removed meanwhile,
    // and a late exit event of the first start then takes away the container's network and files.
    let fetch =
        "docker run --rm --network shop_front busybox timeout 5 wget -qO - http://10.77.0.200/";
    wait_for("plain is back", || swarm.try_line("node02", fetch).ok());
    assert_eq!(swarm.line("master", "docker swarm join-token -q worker"), token);
    swarm.0.stop();
}

/// Types `docs/getting-started/migrate.md` in the Docker swarm that the page describes.
pub(crate) fn follows_the_page(engine: Engine) {
    let swarm = &DockerSwarm::start(engine, "move-page", &[]);
    swarm.create_database("node01");
    swarm.line("master", &format!("docker service create {QUICK} --name web nginx"));
    swarm.await_services(&["web 1/1"]);
    console::follow(&swarm.0, "docs/getting-started/migrate.md");
    swarm.0.stop();
}

fn rejoin_with_data_path(swarm: &DockerSwarm) {
    let token = swarm.line("master", "docker swarm join-token -q worker");
    swarm.line("master", "docker node rm --force node02");
    let addresses = format!("--advertise-addr 10.20.20.120 --data-path-addr {DATA_PATH}");
    let join = format!("docker swarm join --token {} {addresses} master:2377", token.trim());
    // Docker's overlay needs the route: other nodes drop its packets from another source.
    let route = format!("ip route add {} dev eth0 src {DATA_PATH}", address("node01"));
    let second_address = format!("ip addr add {DATA_PATH}/24 dev eth0; {route}");
    swarm.line("node02", &format!("{second_address}; docker swarm leave --force; {join}"));
}

fn fill(swarm: &DockerSwarm) {
    swarm.create_database("node01");
    let on_node02 = "--constraint node.hostname==node02 --mount source=log,target=/log";
    let private = json!({"Name": "private", "TaskTemplate": {"ContainerSpec": {"Image": "whoami"}, "Resources": {}, "Placement": {}}});
    for line in [
        // The database's objects then come from a snapshot, the later ones from the log.
        "docker swarm update --snapshot-interval 10 --task-history-limit 3",
        "docker node update --label-add rack=r2 node02",
        DEPLOY,
        "docker swarm update --snapshot-interval 10000",
        "docker network create --scope swarm --driver bridge local",
        "docker network create --driver overlay --ipv6 --subnet 10.78.0.0/24 --subnet fd78::/64 --gateway fd78::1 both",
        // Docker Engine 28 accepts such a network, but never allocates it.
        "case $(docker version -f {{.Server.Version}}) in 28.*) docker network rm both; esac",
        &format!("docker service create {QUICK} --name on-host --network host {SLEEPER}"),
        &format!(
            "docker service create {QUICK} --name migrate --mode replicated-job {on_node02} busybox sh -c 'echo migrated >>/log/lines'"
        ),
        // Needs more than the usual grace period.
        &format!(
            "docker service create --detach --no-resolve-image --name slow --stop-grace-period 1m {on_node02} busybox \
             sh -c 'trap \"test -e /log/slept || sleep 12; touch /log/slept; echo flushed >>/log/lines; exit\" TERM; sleep 100000 & wait'"
        ),
        &format!(
            "curl -sf --unix-socket /run/docker.sock -H 'X-Registry-Auth: {LOGIN}' --json '{private}' http://d/services/create"
        ),
        "docker service update --detach --no-resolve-image --label-add step=2 private",
    ] {
        swarm.line("master", line);
    }
    swarm.await_services(&SERVICES);
    wait_for("the update has ended", || swarm.try_line("master", "swarmnet migrate --check").ok());
    swarm.line("node01", "docker run -d --name plain --network shop_front --ip 10.77.0.200 --network-alias old whoami");
    swarm.line("node01", "docker create --name resting --network shop_front whoami");
    let by_id = "--network $(docker network inspect -f {{.Id}} shop_front)";
    swarm.line("node01", &format!("docker run -d --name by-id {by_id} whoami"));
    swarm.line(
        "node01",
        "docker run -d --name added whoami; docker network connect shop_front added",
    );
}

/// Returns the parts of all objects that a migration keeps, each with its object and path.
fn inspections(swarm: &DockerSwarm) -> BTreeMap<String, Value> {
    let get = |path: &str| {
        swarm.line("master", &format!("curl -sf --unix-socket /run/docker.sock 'http://d/{path}'"))
    };
    // The only id that changes.
    let host =
        serde_json::from_str::<Value>(&get("networks/host?scope=swarm")).unwrap()["Id"].to_string();
    let kinds: [(&str, &[&str]); 5] = [
        ("services", &["/Spec", "/PreviousSpec", "/Endpoint/Ports", "/Endpoint/VirtualIPs"]),
        ("nodes", &["/Spec", "/Description/Hostname"]),
        ("secrets", &["/Spec"]),
        ("configs", &["/Spec"]),
        (
            "networks",
            &["/Name", "/Driver", "/Internal", "/Attachable", "/Labels/zone", "/IPAM/Config"],
        ),
    ];
    let mut all = BTreeMap::new();
    for (kind, paths) in kinds {
        let objects: Vec<Value> =
            serde_json::from_str(&get(kind).replace(&host, "\"host\"")).unwrap();
        for object in objects.iter().filter(|object| object["Scope"] != "local") {
            let id = object.get("ID").unwrap_or(&object["Id"]);
            let part =
                |path: &&str| Some((format!("{kind} {id} {path}"), plain(object.pointer(path)?)));
            all.extend(paths.iter().filter_map(part));
        }
    }
    // Docker lists a VIP without an address for the network `host`.
    all.retain(|_, part| *part != json!([{"NetworkID": "host"}]));
    all.insert(
        "keys".to_owned(),
        json!(swarm.line("master", "docker swarm join-token manager; docker swarm ca")),
    );
    all
}

/// Returns a value without members that are null, and with subnets in order.
fn plain(value: &Value) -> Value {
    if let Some(members) = value.as_object() {
        members
            .iter()
            .filter(|(_, it)| !it.is_null())
            .map(|(key, it)| (key.clone(), plain(it)))
            .collect()
    } else if let Some(elements) = value.as_array() {
        let mut elements: Vec<_> = elements.iter().map(plain).collect();
        elements.sort_by_key(|element| element["Subnet"].to_string());
        elements.into()
    } else {
        value.clone()
    }
}

fn data_are_kept(swarm: &DockerSwarm) {
    swarm.await_database("node01");
    assert_eq!(swarm.inside("node02", "shop_client", "cat /page").unwrap(), "master\n");
    assert_eq!(swarm.inside("node02", "slow", "cat /log/lines").unwrap(), "migrated\nflushed\n");
    assert_contains(&swarm.0.post("/swarm/backup", "").1, LOGIN);
    for host in HOSTS {
        assert!(
            !swarm.try_line(host, "grep -rqa -e hunter2 -e aHVudGVyMg /var/lib/swarmnet").ok(),
            "a secret is on disk"
        );
    }
}

fn networks_work(swarm: &DockerSwarm) {
    assert_contains(&swarm.line("master", "swarmnet debug overlay"), DATA_PATH);
    for name in ["www", "shop_peers", "old", "10.77.0.200"] {
        let fetch = format!("timeout 5 wget -qO - http://{name}/");
        wait_for(name, || swarm.inside("node02", "shop_client", &fetch).is_some());
    }
    for host in HOSTS {
        let url = format!("http://{}:8080/", address(host));
        assert_contains(&swarm.0.curl("client", &url), "Hostname");
    }
    swarm.line(
        "node01",
        "docker network prune -f; docker restart plain by-id; docker start resting",
    );
    swarm.line("node01", "docker run -d --name new --network shop_front whoami");
    let listed = swarm.line("node01", "docker network ls -f name=shop_front --format {{.Driver}}");
    assert_eq!(listed, "overlay\n", "no placeholder is shown");
    for name in ["old", "resting", "by-id", "added", "new"] {
        let fetch = format!("timeout 5 wget -qO - http://{name}/");
        wait_for(name, || swarm.inside("node02", "shop_client", &fetch).is_some());
    }
    swarm.line("master", "swarmnet status --wait 60");
    swarm.line("node01", "docker rm -f new by-id");
    let placeholders =
        ["engine", "node01", "--", "network", "ls", "-qf", "label=swarmnet.network=placeholder"];
    wait_for("only the placeholder in use is left", || {
        swarm.0.lab_ok(&placeholders).lines().count() == 1
    });
}

fn ipv6_network_works(swarm: &DockerSwarm) {
    if swarm.line("master", "docker version -f {{.Server.Version}}").starts_with("28.") {
        println!("Docker Engine 28 has no network with IPv6 to migrate");
        return;
    }
    let create =
        format!("docker service create {QUICK} --network both --constraint node.hostname==");
    swarm.line("master", &format!("{create}node01 --name six whoami --ipv6"));
    swarm.line("master", &format!("{create}node02 --name caller busybox sleep 100000"));
    let fetch =
        "sh -c 'a=$(nslookup -type=aaaa six | grep -o fd78:.*); timeout 5 wget -qO - http://[$a]/'";
    wait_for("an answer by IPv6", || {
        swarm.inside("node02", "caller", fetch).is_some_and(|page| page.contains("fd78:"))
    });
}

fn specs_go_on(swarm: &DockerSwarm) {
    let tasks = || swarm.line("master", "docker stack ps -q shop | sort");
    let before = tasks();
    swarm.line("master", DEPLOY);
    swarm.line("master", "docker service rollback --quiet private");
    assert_eq!(swarm.json("docker service inspect -f '{{json .Spec.Labels}}' private"), json!({}));
    assert_eq!(tasks(), before, "the old stack file changes nothing");
}
