//! The guide to disaster recovery, with PostgreSQL and a client that never stops writing.

use std::collections::BTreeSet;
use std::fs;

use tempfile::TempDir;

use super::tasks::{await_on, sh};
use crate::console;
use crate::lab::{Lab, address, wait_for};

const STACK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/postgres.yml");
const PUBLISHED: &str = "version: '3.8'\nservices: {db: {ports: ['5432:5432']}}\n";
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
    let client = Client::start(lab);
    client.survive("A node is lost", || {
        lab.lab_ok(&["kill", "node01", "host"]);
    });
    client.survive("The whole swarm is lost", || {
        for host in ["master", "node02"] {
            sh(lab, host, "docker swarm leave --force");
        }
        let erase = "docker ps -aq | xargs -r docker rm -f; docker volume rm --force shop_data";
        wait_for("the loss of the volume", || lab.sh("node02", erase).ok());
    });
    lab.docker("rm --force --volumes client");
}

impl<'a> Client<'a> {
    /// Starts the database on node01, and the client on the manager.
    fn start(lab: &'a Lab) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().display().to_string();
        fs::write(folder.path().join("published.yml"), PUBLISHED).unwrap();
        fs::write(folder.path().join("client.sh"), CLIENT).unwrap();
        lab.lab_ok(&["image", "postgres"]);
        sh(lab, "master", "echo secret | docker secret create postgres_password -");
        lab.docker("node update --availability pause node02");
        lab.docker(&format!("stack deploy -c {STACK} -c {path}/published.yml shop"));
        await_on(lab, "shop_db", "node01");
        lab.docker("node update --availability active node02");
        lab.docker(&format!(
            "run --detach --name client --network host --volume {path}:/record -e PGHOST={} \
             -e PGUSER=postgres -e PGPASSWORD=secret postgres:15 sh /record/client.sh",
            address("master")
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
