//! The manual's commands for backups and restores, run as cron runs them, and disturbed.
//!
//! A disturbed run must fail, and leave the last backups and the live database as they were.

use std::fs;
use std::path::Path;
use std::process::Child;

use tempfile::TempDir;

use super::snapshots::forget_a_move;
use super::tasks::{await_on, sh};
use crate::lab::{Lab, Ran, address, assert_contains, until, wait_for};
use crate::support::console;

const DATABASE_GUIDE: &str = "docs/guides/database.md";
const RECOVERY_GUIDE: &str = "docs/guides/recover.md";
const STACK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/postgres.yml");
const KEY_FILE: &str = "/etc/swarmnet/backup.key";
const SOCKETS: &str = "/run/swarmnet/docker.sock /run/docker.sock";
const BACKUPS: &str = "shop.dump roles.sql shop_data.tar";
/// Its dump of about 10 MB is larger than all buffers on its way.
const FILL: &str =
    "CREATE TABLE orders AS SELECT id, md5(id::text) FROM generate_series(1, 500000) id;
    ALTER TABLE orders ADD PRIMARY KEY (id); CREATE TABLE payments AS SELECT 1 AS id";
const SUMMARY: &str = "SELECT (SELECT count(*) FROM orders), (SELECT count(*) FROM payments),
    (SELECT count(*) FROM pg_indexes WHERE tablename = 'orders')";
/// With this queue on its sender, a transfer takes ten seconds or more.
const SLOW_LINK: &str = "tbf rate 8mbit burst 64kb latency 50ms";
/// Counts only TCP, because `swarmnet status` tests the paths with megabytes of UDP.
const COUNTER: &str = "add table ip recipes; add chain ip recipes sent { type filter hook output priority 0; }; \
    add rule ip recipes sent oifname eth0 ip protocol tcp counter";
/// Bytes after which a transfer has certainly begun.
const UNDER_WAY_BYTES: u64 = 700_000;
/// Bytes that a host sends in half a second without any transfer.
const IDLE_BYTES_MAX: u64 = 20_000;

/// The crontab of the manager, with its working directory.
struct Cron<'a> {
    lab: &'a Lab,
    folder: TempDir,
    variables: String,
}

#[derive(Clone, Copy, Debug)]
enum Interruption {
    /// All processes of the run are killed.
    Kill,
    /// The daemon of the database's node restarts.
    DaemonRestart,
}

pub(crate) fn for_dumps_survive_failures(lab: &Lab) {
    let cron = Cron::with_a_database(lab);
    let dump = console::command(DATABASE_GUIDE, "pg_dump ");
    let roles = console::command(DATABASE_GUIDE, "pg_dumpall ");
    let restore = console::command(DATABASE_GUIDE, "--single-transaction");
    cron.succeeds(&roles);
    cron.succeeds_twice_at_once(&dump);
    let saved = cron.add_a_row();

    cron.changes_nothing(|| {
        cron.fail_without_a_daemon("master", &[&dump, &roles, &restore]);
        cron.fail_without_a_daemon("node01", &[&dump, &roles, &restore]);
        cron.fails_to_write(&dump, 1);
        cron.fails_to_write(&roles, 0);
        let truncated = restore.replace("shop.dump", "truncated");
        cron.fails(&format!("head -c -100 shop.dump >truncated; {truncated}"));
    });
    // The manager sends the dump back to have it checked.
    for (recipe, sender) in [(&dump, "node01"), (&dump, "master"), (&restore, "master")] {
        cron.survives_interruptions(recipe, sender);
    }
    cron.succeeds(&restore);
    assert_eq!(cron.summary(), saved);
    cron.fail_while_the_data_is_in_doubt(&[&dump, &roles]);
}

pub(crate) fn for_volumes_survive_failures(lab: &Lab) {
    let cron = Cron::with_a_database(lab);
    let export = console::command(DATABASE_GUIDE, "volume export");
    assert_eq!(console::command(RECOVERY_GUIDE, "volume export"), export);
    let import = console::command(DATABASE_GUIDE, "<shop_data.tar");
    let to_restic = console::command(DATABASE_GUIDE, "restic backup");
    let from_restic = console::command(DATABASE_GUIDE, "restic dump");
    cron.succeeds_twice_at_once(&export);
    cron.succeeds(&format!("touch {BACKUPS} && {to_restic}"));
    let saved = cron.add_a_row();

    cron.changes_nothing(|| {
        cron.fail_without_a_daemon("master", &[&export, &import, &from_restic]);
        cron.fails_to_write(&to_restic, 0);
        cron.fails(&from_restic.replace(" | ", " | head -c 5000000 | "));
    });
    cron.survives_interruptions(&export, "node01");
    cron.survives_interruptions(&import, "master");
    cron.succeeds(&from_restic);
    assert_eq!(cron.summary(), saved);
    cron.survives_interruptions(&undo_of_the_import(lab), "master");

    let from_directory = console::command("docs/guides/deploy-compose.md", "volume import");
    cron.succeeds("mkdir data && touch data/note");
    cron.fails_to_write(&from_directory, 1);
    cron.fail_without_a_daemon("master", &[&from_directory]);
    assert_eq!(sh(lab, "master", "docker volume ls --quiet --filter name=notes_data"), "");
    cron.fail_while_the_data_is_in_doubt(&[&export]);
}

pub(crate) fn keep_a_swarm_backup_with_its_key(lab: &Lab) {
    let cron = Cron::new(lab);
    let backup = console::command(RECOVERY_GUIDE, "swarmnet backup");
    let restore = console::command(RECOVERY_GUIDE, "swarmnet restore");
    // The daemon is asked only after the backup has been decrypted.
    let assert_opens = || assert_contains(&cron.run(&restore).stderr, "already part of a swarm");
    let sealed = || fs::read(cron.folder.path().join("swarm.backup")).unwrap();
    let keys = || sh(lab, "master", &format!("cat {KEY_FILE}")).into_bytes();
    cron.succeeds_twice_at_once(&backup);
    let first = [sealed(), keys()];

    lab.docker("swarm ca --rotate --quiet");
    cron.fail_without_a_daemon("master", &[&backup]);
    cron.fails_to_write(&backup, 0);
    assert_eq!([sealed(), keys()], first);
    // One block has room for the new key, so this run stops between the two files.
    cron.fails_to_write(&backup, 1);
    assert_eq!(sealed(), first[0]);
    assert_ne!(keys(), first[1]);
    assert_opens();

    cron.succeeds_twice_at_once(&backup);
    assert_ne!(sealed(), first[0]);
    assert_opens();
    let from_pipe =
        cron.run(&format!("cat /dev/zero | swarmnet restore /dev/fd/3 3<&0 <{KEY_FILE}"));
    assert_contains(&from_pipe.stderr, "this is not a swarm backup");

    let last = [sealed(), keys()];
    lab.docker("swarm leave --force");
    lab.docker(&format!("swarm init --advertise-addr {}", address("master")));
    assert_contains(&cron.run(&backup).stderr, "the backup of another swarm");
    assert_eq!([sealed(), keys()], last);
    lab.docker("swarm leave --force");
    cron.succeeds(&restore);
    wait_for("a backup of the restored swarm", || cron.run(&backup).ok());
}

/// Returns the manual's command that brings back the data which an import has replaced.
fn undo_of_the_import(lab: &Lab) -> String {
    let page = console::read("docs/concepts/volumes.md");
    let line = page.lines().find(|line| line.starts_with("swarmnet volume export --from")).unwrap();
    let replaced = sh(lab, "node01", "docker volume ls --quiet --filter name=swarmnet-replaced");
    line.replace("VOLUME.swarmnet-replaced-ID", &replaced)
        .replace("VOLUME", "shop_data")
        .replace("NODE", "node01")
}

/// Creates a repository in a folder, and returns the variables that the guide expects.
pub(crate) fn init_restic(lab: &Lab, folder: &Path) -> String {
    fs::write(folder.join("password"), "secret").unwrap();
    let variables = format!(
        "RESTIC_REPOSITORY={0}/repository RESTIC_PASSWORD_FILE={0}/password RESTIC_CACHE_DIR={0}/cache",
        folder.display()
    );
    sh(lab, "master", &format!("{variables} restic init"));
    variables
}

impl<'a> Cron<'a> {
    fn new(lab: &'a Lab) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let variables = init_restic(lab, folder.path());
        Self { lab, folder, variables }
    }

    /// Also starts the guide's database on node01, and fills it.
    fn with_a_database(lab: &'a Lab) -> Self {
        let cron = Self::new(lab);
        lab.lab_ok(&["image", "postgres"]);
        sh(lab, "master", "echo secret | docker secret create postgres_password -");
        lab.docker("node update --availability pause node02");
        lab.docker(&format!("stack deploy -c {STACK} shop"));
        await_on(lab, "shop_db", "node01");
        lab.docker("node update --availability active node02");
        cron.query("postgres", "CREATE DATABASE shop");
        cron.query("shop", FILL);
        cron
    }

    /// Returns a script that runs a recipe with cron's environment, in a process group whose ID is in the file `group`.
    fn script(&self, recipe: &str) -> String {
        format!(
            r#"cd {} && exec setsid --wait env -i PATH="$PATH" {} sh -c 'echo $$ >group; exec sh -c "$0"' '{}' </dev/null"#,
            self.folder.path().display(),
            self.variables,
            recipe.replace('\'', r"'\''")
        )
    }

    fn run(&self, recipe: &str) -> Ran {
        self.lab.sh("master", &self.script(recipe))
    }

    fn spawn(&self, recipe: &str) -> Child {
        self.lab.spawn("master", &["sh", "-c", &self.script(recipe)])
    }

    #[track_caller]
    fn succeeds(&self, recipe: &str) {
        let ran = self.run(recipe);
        assert!(ran.ok(), "{recipe}: {}", ran.text());
    }

    fn succeeds_twice_at_once(&self, recipe: &str) {
        for run in [self.spawn(recipe), self.spawn(recipe)] {
            let output = run.wait_with_output().unwrap();
            assert!(output.status.success(), "{recipe}: {output:?}");
        }
    }

    #[track_caller]
    fn fails(&self, recipe: &str) {
        let ran = self.run(recipe);
        assert!(!ran.ok(), "{recipe} succeeds: {}", ran.text());
        println!("  fails with: {}", ran.text().lines().last().unwrap_or_default());
    }

    /// Ends a run at the first write that takes a file beyond so many blocks of 512 bytes.
    fn fails_to_write(&self, recipe: &str, blocks: u32) {
        self.fails(&format!("ulimit -c 0; ulimit -f {blocks}; {recipe}"));
    }

    fn fail_without_a_daemon(&self, host: &str, recipes: &[&str]) {
        // The lab keeps the sockets open, on which clients would wait for the next daemon.
        self.lab.lab_ok(&["stop", host, "daemon"]);
        sh(self.lab, host, &format!("for path in {SOCKETS}; do mv $path $path.stopped; done"));
        for recipe in recipes {
            self.fails(recipe);
        }
        sh(self.lab, host, &format!("for path in {SOCKETS}; do mv $path.stopped $path; done"));
        self.lab.lab_ok(&["start", host, "daemon"]);
        wait_for("three ready nodes", || self.lab.ready_nodes() == 3);
    }

    /// Interrupts a recipe in each way, while `sender` is in the middle of its transfer.
    fn survives_interruptions(&self, recipe: &str, sender: &str) {
        for interruption in [Interruption::Kill, Interruption::DaemonRestart] {
            println!("  {interruption:?} while {sender} sends: {recipe}");
            self.changes_nothing(|| self.interrupt(recipe, sender, interruption));
        }
    }

    fn interrupt(&self, recipe: &str, sender: &str, interruption: Interruption) {
        let lab = self.lab;
        let sent = || -> u64 {
            let bytes = r"nft list table ip recipes | sed -n 's/.* bytes //p'";
            sh(lab, sender, bytes).parse().unwrap()
        };
        lab.ok(sender, &["nft", COUNTER]);
        // Buffers may still hold the transfer of the previous run.
        wait_for("an idle link", || {
            let before = sent();
            sh(lab, sender, "sleep 0.5");
            sent() < before + IDLE_BYTES_MAX
        });
        sh(lab, sender, &format!("tc qdisc add dev eth0 root {SLOW_LINK}"));
        let before = sent();
        let mut run = self.spawn(recipe);
        wait_for("the transfer", || {
            sent() > before + UNDER_WAY_BYTES || run.try_wait().unwrap().is_some()
        });
        let has_ended = run.try_wait().unwrap().is_some();
        assert!(!has_ended, "{recipe} has ended too early: {:?}", run.wait_with_output());
        match interruption {
            Interruption::Kill => {
                let group = fs::read_to_string(self.folder.path().join("group")).unwrap();
                sh(lab, "master", &format!("kill -s KILL -- -{}", group.trim()));
            }
            Interruption::DaemonRestart => lab.restart_daemon("node01"),
        }
        sh(lab, sender, "tc qdisc del dev eth0 root && nft delete table ip recipes");
        wait_for("the end of the run", || run.try_wait().unwrap().is_some());
        let output = run.wait_with_output().unwrap();
        assert!(!output.status.success(), "{recipe} succeeds: {output:?}");
    }

    /// Leaves the swarm unsure whether the database has its newest data.
    fn fail_while_the_data_is_in_doubt(&self, recipes: &[&str]) {
        let archive = self.folder.path().join("state.tar").display().to_string();
        forget_a_move(self.lab, "shop_data", "shop_db", &archive);
        wait_for("the fault", || {
            self.run("swarmnet status").text().contains("volume-data-missing")
        });
        wait_for("the database", || self.run("docker exec shop_db.1 pg_isready").ok());
        self.changes_nothing(|| recipes.iter().for_each(|recipe| self.fails(recipe)));
    }

    #[track_caller]
    fn changes_nothing(&self, runs: impl FnOnce()) {
        let state = || (self.run(&format!("cksum {BACKUPS}")).text(), self.summary());
        let before = state();
        runs();
        assert_eq!(state(), before);
    }

    /// Makes the database differ from its backups, and returns its summary from before.
    fn add_a_row(&self) -> String {
        let before = self.summary();
        self.query("shop", "INSERT INTO payments VALUES (2)");
        before
    }

    fn summary(&self) -> String {
        self.query("shop", SUMMARY)
    }

    /// Repeats a query until the database answers.
    fn query(&self, database: &str, sql: &str) -> String {
        let psql = ["docker", "exec", "shop_db.1", "psql", "-U", "postgres", database, "-Atc", sql];
        let mut printed = String::new();
        let succeeds = until(|| {
            let ran = self.lab.on("master", &psql);
            printed = ran.text();
            ran.ok()
        });
        assert!(succeeds, "{sql}: {printed}");
        printed
    }
}
