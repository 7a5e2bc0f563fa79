//! A migration opens no port that the node's firewall has closed.

use swarmnet_tests::harness::engine::Engine;

use super::docker_swarm::{DockerSwarm, QUICK};
use crate::lab::{CLIENT, assert_contains, wait_for};

const STRANGER: &str = "10.20.20.51";

pub(crate) fn opens_no_closed_port(engine: Engine) {
    let swarm = &DockerSwarm::start(engine, "move-rules", &[]);
    let options = "--endpoint-mode dnsrr --network back --constraint node.hostname==node01 \
                   -p mode=host,published=5432,target=80";
    swarm.line("master", "docker network create -d overlay back");
    swarm.line("master", &format!("docker service create {QUICK} --name db {options} whoami"));
    swarm.line("client", &format!("ip addr add {STRANGER}/24 dev eth0"));
    let reaches =
        |from| swarm.0.sh("client", &format!("curl -sfm 2 --interface {from} node01:5432")).ok();
    wait_for("the open port", || reaches(STRANGER));
    let close = |to| {
        swarm.line(
            "node01",
            &format!("iptables -I DOCKER-USER -o {to} -p tcp --dport 80 ! -s {CLIENT} -j DROP"),
        )
    };
    close("docker_gwbridge");
    assert!(reaches(CLIENT) && !reaches(STRANGER));

    let refusal = swarm.try_line("node01", "swarmnet migrate");
    assert!(!refusal.ok(), "{}", refusal.text());
    assert_contains(&refusal.stdout, "the migration would open port 5432/tcp");
    assert_contains(&refusal.stdout, "Add it with the interface swn-host for clients");
    close("swn-host");
    checks_the_mesh_without_the_rules_of_the_engine(swarm);
    swarm.get_ready(&["node01", "node02"]);
    std::thread::scope(|scope| {
        let migration = scope.spawn(|| swarm.line("master", "swarmnet migrate --yes"));
        while !migration.is_finished() {
            assert!(!reaches(STRANGER), "during the migration");
        }
    });
    swarm.await_migrated();
    assert!(reaches(CLIENT) && !reaches(STRANGER));
    let serves = |host| swarm.0.sh("client", &format!("curl -sfm 2 {host}:8080")).ok();
    wait_for("the mesh port on the node without a rule for it", || serves("node01"));
    assert!(!serves("master") && !serves("node02"));
    the_way_back_names_the_ports_that_it_would_open(swarm);
    swarm.0.stop();
}

fn the_way_back_names_the_ports_that_it_would_open(swarm: &DockerSwarm) {
    let refusal = |host| {
        let ran = swarm.try_line(host, "swarmnet migrate --back --yes");
        assert!(!ran.ok(), "{}", ran.text());
        assert_contains(&ran.stderr, "swarmnet migrate --back --drop-restrictions");
        ran.stdout
    };
    assert_contains(&swarm.line("node01", "swarmnet migrate --back --check"), "✓");
    swarm.line("node01", "iptables -I INPUT -p tcp --dport 8080 -j DROP");
    assert_contains(&refusal("node01"), "✗ Docker Swarm would open port 8080/tcp of service web");

    let labels = format!(
        "--label-add swarmnet.publish.allow={CLIENT} --label-add swarmnet.policy.allow=none"
    );
    swarm.line("master", &format!("docker service update --detach {labels} db"));
    let of_another_node =
        "port 5432/tcp of service db: it ignores the label swarmnet.publish.allow";
    let said = refusal("master");
    assert_contains(&said, of_another_node);
    assert_contains(&said, "would not enforce the network policy of db");
    swarm.await_migrated();

    let said = swarm.line("master", "swarmnet migrate --back --yes --drop-restrictions");
    assert_contains(&said, of_another_node);
    assert_contains(&said, "restart the Docker Engine");
}

/// Engines from 29.8 on have no chain `DOCKER-INGRESS`, and on a kernel without IPVS no engine fills it.
fn checks_the_mesh_without_the_rules_of_the_engine(swarm: &DockerSwarm) {
    swarm.line("master", &format!("docker service create {QUICK} --name web -p 8080:80 whoami"));
    swarm.await_services(&["web 1/1"]);
    for host in ["master", "node02"] {
        let close = |to| {
            swarm
                .line(host, &format!("iptables -I DOCKER-USER -o {to} -p tcp --dport 8080 -j DROP"))
        };
        swarm.line(host, "iptables -t nat -F DOCKER-INGRESS || true");
        close("docker_gwbridge");
        wait_for("the blocker for the published port", || {
            let check = swarm.try_line(host, "swarmnet migrate --check");
            !check.ok() && check.stdout.contains("✗ the migration would open port 8080/tcp")
        });
        close("swn-host");
    }
}
