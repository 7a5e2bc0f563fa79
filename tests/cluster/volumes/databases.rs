//! Debian's PostgreSQL, etcd and Redis Cluster from `examples/`, under a client that records each acknowledged write.

use std::collections::BTreeSet;
use std::fs;

use tempfile::TempDir;

use super::tasks::{running, sh};
use crate::lab::{Lab, assert_contains, until, wait_for};
use crate::support::console;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");

/// A database of the stack `shop`. The commands are for a shell in the client, whose image is that of the database.
struct Database {
    image: &'static str,
    file: &'static str,
    replicas: usize,
    /// Repeated until it succeeds.
    set_up: &'static str,
    /// Writes `$key`, and succeeds if the database has acknowledged that.
    write: &'static str,
    /// Prints all keys.
    read: &'static str,
    /// Comes before the service is scaled.
    before_scaling: &'static str,
    scales: &'static [usize],
}

const POSTGRES: Database = Database {
    image: "postgres:15",
    file: "postgres.yml",
    replicas: 1,
    set_up: "psql -c 'CREATE TABLE IF NOT EXISTS orders (key text)'",
    write: r#"psql -c "INSERT INTO orders VALUES ('$key')""#,
    read: "psql -Atc 'SELECT key FROM orders'",
    before_scaling: "true",
    scales: &[0, 1],
};

const ETCD: Database = Database {
    image: "etcd:3",
    file: "etcd.yml",
    replicas: 3,
    set_up: "etcdctl put ready yes",
    write: "etcdctl put $key value",
    read: "etcdctl get --keys-only --from-key ''",
    before_scaling: "all=$(etcdctl member list) && { ! id=$(echo \"$all\" | grep etcd3) || etcdctl member remove ${id%%,*}; }",
    scales: &[2],
};

const REDIS: Database = Database {
    image: "redis:7",
    file: "redis-cluster.yml",
    replicas: 3,
    set_up: "redis-cli --cluster-yes --cluster create $(getent hosts tasks.db | sed 's/ .*/:6379/')",
    write: "timeout 3 redis-cli -c -h db set $key value | grep -qx OK",
    read: "for member in $(getent hosts tasks.db | sed 's/ .*//'); do redis-cli -h $member --scan; done",
    before_scaling: "true",
    scales: &[4, 3],
};

const CLIENT_ENV: &str = "-e PGHOST=db -e PGUSER=postgres -e PGPASSWORD=secret -e PGCONNECT_TIMEOUT=3 -e ETCDCTL_ENDPOINTS=db:2379";

struct Year<'a> {
    lab: &'a Lab,
    database: &'a Database,
    /// Folder with the client's record, which outlives the client.
    folder: TempDir,
}

pub(crate) fn postgres_keeps_every_row(lab: &Lab) {
    Year::begin(lab, &POSTGRES).pass();
}

pub(crate) fn etcd_keeps_every_key(lab: &Lab) {
    Year::begin(lab, &ETCD).pass();
}

pub(crate) fn redis_cluster_keeps_every_key(lab: &Lab) {
    Year::begin(lab, &REDIS).pass();
}

pub(crate) fn follow_the_page_to_a_new_node(lab: &Lab) {
    lab.docker("node update --availability pause node02");
    let year = Year::begin(lab, &POSTGRES);
    lab.docker("node update --availability active node02");
    console::follow(lab, "docs/guides/replace-node.md");
    year.check("the page");
}

pub(crate) fn return_from_restic_and_tar(lab: &Lab) {
    const EXPORT: &str = "swarmnet volume export --stop shop_data";
    const RESTIC: &str = "RESTIC_PASSWORD=secret restic --no-cache --repo repository";
    let year = Year::begin(lab, &POSTGRES);
    let run = |line: &str| {
        let script = format!("set -o pipefail; cd {} && {line}", year.folder.path().display());
        lab.ok("master", &["bash", "-c", &script])
    };
    run(&format!("{EXPORT} >whole.tar"));
    year.check("an export");
    let programs = [
        (
            format!("{RESTIC} init && {EXPORT} >last.tar && {RESTIC} backup last.tar"),
            format!("{RESTIC} dump latest /last.tar"),
        ),
        (format!("mkdir files && {EXPORT} | tar -xp -C files"), "tar -c -C files .".to_owned()),
    ];
    for (store, load) in programs {
        lab.docker("service scale --detach shop_db=0");
        run(&store);
        for host in ["node01", "node02"] {
            wait_for("the loss of the volume", || {
                lab.sh(host, "docker volume rm --force shop_data").ok()
            });
        }
        run("! head -c 2000000 whole.tar | swarmnet volume import shop_data node02");
        assert_eq!(sh(lab, "node02", "docker volume ls --quiet --filter name=shop_data"), "");
        run(&format!("{load} | swarmnet volume import shop_data node02"));
        run("! swarmnet volume import shop_data node02 <whole.tar");
        lab.docker("service scale --detach shop_db=1");
        year.check(&load);
    }
}

impl<'a> Year<'a> {
    fn begin(lab: &'a Lab, database: &'a Database) -> Self {
        let (Database { image, file, write, .. }, folder) =
            (database, tempfile::tempdir().unwrap());
        lab.lab_ok(&["database", image.split(':').next().unwrap()]);
        sh(lab, "master", "echo secret | docker secret create postgres_password -");
        lab.docker(&format!("stack deploy -c {EXAMPLES}/{file} shop"));
        let script = format!(
            "while sleep 0.2; do key=$(cat /proc/sys/kernel/random/uuid); [ -e /record/go ] && {write} && echo $key >>/record/keys; done"
        );
        fs::write(folder.path().join("client.sh"), script).unwrap();
        lab.create(&format!(
            "--name client --network shop_default --constraint node.role==manager --stop-signal KILL {CLIENT_ENV} \
             --mount type=bind,source={},target=/record {image} sh /record/client.sh",
            folder.path().display()
        ));
        let year = Self { lab, database, folder };
        year.await_tasks(database.replicas);
        year.repeat(database.set_up);
        fs::write(year.folder.path().join("go"), "").unwrap();
        year.check("the start");
        year
    }

    fn pass(&self) {
        self.update();
        let node = running(self.lab, "shop_db")[0].split(' ').nth(1).unwrap().to_owned();
        self.drain(&node);
        self.cut_power(&node);
        self.replace(&node);
        self.restore_after_a_move(&node);
        self.scale_down();
    }

    fn update(&self) {
        let told = self.lab.sh(
            "master",
            "docker service update --detach --force --update-order start-first shop_db",
        );
        assert_contains(&told.text(), "stop-first instead of start-first");
        wait_for("the end of the update", || self.lab.update_state("shop_db") == "completed");
        self.lab.docker("service update --detach --update-order stop-first shop_db");
        self.check("an update");
    }

    fn drain(&self, node: &str) {
        self.lab.docker(&format!("node update --availability drain {node}"));
        wait_for("the task waits", || {
            self.lab
                .sh("master", "swarmnet status")
                .text()
                .contains("task shop_db.1 waits for its data")
        });
        self.lab.docker(&format!("node update --availability active {node}"));
        self.await_tasks(self.database.replicas);
        self.check("a drain");
    }

    fn cut_power(&self, node: &str) {
        self.lab.lab_ok(&["kill", node, "host"]);
        wait_for("the node is down", || self.lab.nodes_in_state("down") > 0);
        self.lab.lab_ok(&["start", node, "host"]);
        self.await_tasks(self.database.replicas);
        self.check("a power cut");
    }

    fn replace(&self, node: &str) {
        println!("{}", sh(self.lab, "master", &format!("swarmnet volume move --from {node}")));
        self.lab.ok(node, &["docker", "swarm", "leave"]);
        self.lab.docker(&format!("node rm --force {node}"));
        sh(
            self.lab,
            node,
            "docker ps -aq | xargs -r docker rm -f; docker volume ls -q | xargs -r docker volume rm",
        );
        self.lab.join(node);
        self.check("the replacement of a node");
    }

    /// The backup names another node for the volume than the one that has written it last.
    fn restore_after_a_move(&self, node: &str) {
        let (lab, file) = (self.lab, self.folder.path().join("backup").display().to_string());
        wait_for("three ready nodes", || lab.ready_nodes() == 3);
        let told = sh(lab, "master", &format!("swarmnet backup {file}"));
        let key = told.split_whitespace().find(|word| word.starts_with("SWNKEY-")).unwrap();
        sh(
            lab,
            "master",
            &format!(
                "swarmnet volume move $(swarmnet volume ls | awk 'NR == 2 {{ print $1 }}') {node}"
            ),
        );
        self.check("a move");
        let on_manager =
            sh(lab, "master", r#"swarmnet volume ls | awk '$2 == "master" { print $1 }'"#);
        sh(
            lab,
            "master",
            &format!("docker swarm leave --force && echo {key} | swarmnet restore {file}"),
        );
        // The restoring host cannot tell whether its own volumes have moved since the backup.
        for volume in on_manager.lines() {
            let accept = format!("swarmnet volume accept {volume} master");
            wait_for("the manager's new node", || lab.sh("master", &accept).ok());
        }
        wait_for("the task runs on its newest copy", || {
            running(lab, "shop_db").contains(&format!("shop_db.1 {node}"))
        });
        self.check("a restore");
    }

    fn scale_down(&self) {
        self.repeat(self.database.before_scaling);
        for replicas in self.database.scales {
            self.lab.docker(&format!("service scale --detach shop_db={replicas}"));
            self.await_tasks(*replicas);
        }
        self.check("a scale-down");
    }

    /// Waits until exactly the lowest slots run.
    fn await_tasks(&self, count: usize) {
        let slots = || {
            Vec::from_iter(
                running(self.lab, "shop_db")
                    .iter()
                    .map(|it| it.split(' ').next().unwrap().to_owned()),
            )
        };
        let wanted = Vec::from_iter((1..=count).map(|slot| format!("shop_db.{slot}")));
        assert!(
            until(|| slots() == wanted),
            "{}",
            self.lab.docker("service ps --no-trunc shop_db")
        );
    }

    /// Repeats a line in the client until it succeeds, and returns its output.
    fn repeat(&self, line: &str) -> String {
        let (mut printed, words) =
            (String::new(), ["docker", "exec", "client.1", "sh", "-c", line]);
        let succeeds = until(|| {
            let ran = self.lab.on("master", &words);
            printed = ran.text();
            ran.ok()
        });
        assert!(succeeds, "{line}: {printed}");
        printed
    }

    fn acknowledged(&self) -> BTreeSet<String> {
        fs::read_to_string(self.folder.path().join("keys"))
            .unwrap_or_default()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// Waits for further writes, and looks for every key that was ever acknowledged.
    fn check(&self, after: &str) {
        let (lab, before) = (self.lab, self.acknowledged().len());
        let goes_on = until(|| self.acknowledged().len() >= before + 10);
        assert!(goes_on, "no writes after {after}:\n{}", lab.sh("master", "swarmnet status; docker service ps --no-trunc shop_db; docker service logs -n 8 client").text());
        let (acknowledged, mut missing) = (self.acknowledged(), 0);
        // A member that is still starting has not told its keys yet.
        let is_whole = until(|| {
            let stored = self.repeat(self.database.read);
            missing = acknowledged.iter().filter(|key| !stored.contains(*key)).count();
            missing == 0
        });
        assert!(is_whole, "{missing} of {} keys are lost after {after}", acknowledged.len());
        println!("  after {after}: all {} keys", acknowledged.len());
    }
}
