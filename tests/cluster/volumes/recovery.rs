//! The guide to disaster recovery, with PostgreSQL and a client that never stops writing.

use std::collections::BTreeSet;
use std::fs;

use tempfile::TempDir;

use super::tasks::{await_on, sh};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for};
use crate::support::console;

const STACK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/postgres.yml");
const GUIDE: &str = "docs/guides/recover.md";
const SWARM_IS_LOST: &str = "The whole swarm is lost";
const OVERRIDES: &str = "version: '3.8'
services:
  db:
    ports: ['5432:5432']
    deploy: {placement: {constraints: [node.labels.db == true]}}
";
/// Addresses that the hosts have before they are replaced by hosts with the usual ones.
const EARLIER_ADDRESSES: [(&str, &str); 2] =
    [("master", "10.20.20.101"), ("node02", "10.20.20.121")];
/// Records a line for each attempt: the key, or nothing. It creates its table, so an empty database would serve it.
const CLIENT: &str = r#"while sleep 0.1; do
    key=$(cat /proc/sys/kernel/random/uuid)
    timeout 3 psql -c "CREATE TABLE IF NOT EXISTS orders (key text); INSERT INTO orders VALUES ('$key')" || key=
    echo "$key" >>/record/attempts
done"#;
/// Number of acknowledged writes that show a working database.
const WRITES: usize = 5;

/// A standalone container, which outlives the swarm.
struct Client<'a> {
    lab: &'a Lab,
    folder: TempDir,
}

pub(crate) fn follow_the_guide(lab: &Lab) {
    let client = Client::start(lab, "node01");
    client.survive("A node is lost", || {
        lab.lab_ok(&["kill", "node01", "host"]);
        refuse_an_early_removal(lab);
    });
    client.survive(SWARM_IS_LOST, || lose_the_swarm(lab));
    lab.docker("rm --force --volumes client");
}

pub(crate) fn follow_the_guide_to_new_addresses(lab: &Lab) {
    for host in HOSTS.into_iter().rev() {
        sh(lab, host, "docker swarm leave --force");
    }
    for (host, earlier) in EARLIER_ADDRESSES {
        change_address(lab, host, [address(host), earlier]);
    }
    let [(_, manager), _] = EARLIER_ADDRESSES;
    lab.docker(&format!("swarm init --advertise-addr {manager}"));
    let token = lab.docker("swarm join-token --quiet worker");
    sh(lab, "node02", &format!("docker swarm join --token {} {manager}:2377", token.trim()));
    wait_for("two ready nodes", || lab.ready_nodes() == 2);

    let client = Client::start(lab, "node02");
    client.survive(SWARM_IS_LOST, || {
        lose_the_swarm(lab);
        for (host, earlier) in EARLIER_ADDRESSES {
            change_address(lab, host, [earlier, address(host)]);
        }
    });
    let nodes = sh(lab, "master", "docker node ls --format '{{.Hostname}} {{.Status}}'");
    assert_eq!(nodes, "master Ready\nnode02 Ready");
    let status = sh(lab, "master", "swarmnet status");
    assert!(!status.contains("node-labels-lost"), "{status}");
    lab.docker("rm --force --volumes client");
}

/// Runs the guide's command to remove the lost node while the database waits for its data.
fn refuse_an_early_removal(lab: &Lab) {
    wait_for("the task waits", || {
        lab.sh("master", "swarmnet status").stdout.contains("waits for its data")
    });
    let removal = console::command(GUIDE, "docker node rm --force node01");
    let ran = lab.sh("master", &removal.replace("timeout 120", "timeout 2"));
    assert!(!ran.ok(), "{}", ran.text());
    assert_contains(&lab.docker("node ls"), "Down");
    assert_eq!(sh(lab, "node02", "docker volume ls --quiet --filter name=shop_data"), "");
}

fn lose_the_swarm(lab: &Lab) {
    for host in ["master", "node02"] {
        sh(lab, host, "docker swarm leave --force");
    }
    let erase = "docker ps -aq | xargs -r docker rm -f; docker volume rm --force shop_data";
    wait_for("the loss of the volume", || lab.sh("node02", erase).ok());
}

fn change_address(lab: &Lab, host: &str, [from, to]: [&str; 2]) {
    let line = format!(
        "ip address del {from}/24 dev eth0 && ip address add {to}/24 dev eth0 && \
         ip route replace default via 10.20.20.1 dev eth0"
    );
    sh(lab, host, &line);
}

impl<'a> Client<'a> {
    /// Starts the database on a node, and the client on the manager.
    fn start(lab: &'a Lab, node: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().display().to_string();
        fs::write(folder.path().join("overrides.yml"), OVERRIDES).unwrap();
        fs::write(folder.path().join("client.sh"), CLIENT).unwrap();
        lab.lab_ok(&["image", "postgres"]);
        sh(lab, "master", "echo secret | docker secret create postgres_password -");
        lab.docker(&format!("node update --label-add db=true {node}"));
        lab.docker(&format!("stack deploy -c {STACK} -c {path}/overrides.yml shop"));
        await_on(lab, "shop_db", node);
        lab.docker(&format!(
            "run --detach --name client --network host --volume {path}:/record -e PGHOST=127.0.0.1 \
             -e PGUSER=postgres -e PGPASSWORD=secret postgres:15 sh /record/client.sh"
        ));
        Self { lab, folder }
    }

    /// Makes the backups, causes a loss, follows a section of the guide, and compares the rows.
    fn survive(&self, section: &str, cause_loss: impl FnOnce()) {
        let backups = tempfile::tempdir().unwrap();
        let follow = |heading: &str| {
            console::follow_section(self.lab, "docs/guides/recover.md", heading, backups.path());
        };
        self.await_writes();
        let mut expected = self.stored();
        follow("Make the backups");
        cause_loss();
        // The lost database may have acknowledged the attempt that is in progress.
        let first_after_loss = self.attempts().len() + 1;
        follow(section);
        self.await_writes();
        expected.extend(self.acknowledged_from(first_after_loss));
        let missing = &expected - &self.stored();
        assert!(missing.is_empty(), "{section}: of {} rows, {missing:?} are lost", expected.len());
    }

    fn attempts(&self) -> Vec<String> {
        let record = fs::read_to_string(self.folder.path().join("attempts")).unwrap_or_default();
        record.lines().map(str::to_owned).collect()
    }

    fn acknowledged_from(&self, attempt: usize) -> Vec<String> {
        self.attempts().into_iter().skip(attempt).filter(|key| !key.is_empty()).collect()
    }

    fn await_writes(&self) {
        let next = self.attempts().len();
        wait_for("acknowledged writes", || self.acknowledged_from(next).len() >= WRITES);
    }

    fn stored(&self) -> BTreeSet<String> {
        let keys = sh(self.lab, "master", "docker exec client psql -Atc 'SELECT key FROM orders'");
        keys.lines().map(str::to_owned).collect()
    }
}
