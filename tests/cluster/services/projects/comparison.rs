//! The same changes to a stack and to a project under `docker compose up`, in an order that `SEED` selects.
//!
//! After each deploy, both must show the same facts, unless a note has announced the difference. The mounts then
//! get a new marker and the records of the jobs are emptied, so that a difference counts only in its own step.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::{DEPLOY, Project, has_note, store};
use crate::lab::{Lab, assert_contains, until, wait_for};

/// Leaves the swarm and runs Compose, so that both sides have their own images and volumes.
const COMPOSE_HOST: &str = "node02";
/// Pushes the images, so that a local tag of either side moves only with a pull.
const BUILD_HOST: &str = "node01";
const COMPOSE: &str = "DOCKER_HOST=unix:///run/lab-engine.sock docker compose";
const FILE: &str = r#"
x-server: &server
  command: httpd -f -h /etc
  stop_signal: KILL
  environment: {GREETING: "${GREETING:-hello}"}
  deploy: {update_config: {monitor: 1s}}
services:
  db:
    <<: *server
    image: registry:5000/store:live
    networks: [back]
    volumes: ["named:/named", "./bound:/bound", "/anonymous"]
    tmpfs: [/memory]
  web:
    <<: *server
    build: web
    networks: [default, back]
    ports: ["8080:80"]
    volumes: ["runs:/runs"]
    depends_on:
      migrate: {condition: service_completed_successfully}
      seed: {condition: service_completed_successfully}
  extra: {<<: *server, image: "registry:5000/store:live"}
  migrate:
    image: busybox
    command: sh -c 'test ! -e /migrations/broken && ls /migrations >>/runs/migrate'
    volumes: ["./migrations:/migrations:ro", "runs:/runs"]
  seed:
    image: busybox
    command: sh -c 'echo ran >>/runs/seed'
    volumes: ["runs:/runs"]
networks: {back: {internal: true}}
volumes: {named: {}, runs: {}}
"#;
/// Every name that a long-running service has at some time.
const SERVERS: [&str; 4] = ["db", "renamed", "web", "extra"];
const MOUNTS: &str = "/named /bound /anonymous /declared /memory";
/// Prints the facts of a container as `SUBJECT=VALUE`.
const PROBE: &str = r#"
echo "image=$(cat /version)"
echo "variable=$GREETING"
for mount in $MOUNTS; do test -d $mount && echo "$mount=$(cat $mount/marker)"; done
for job in migrate seed; do test -d /runs && echo "$job=$(xargs </runs/$job)"; done
for server in $SERVERS; do
    timeout 2 wget -qO /dev/null http://$server/hostname && echo "reaches $server=yes" &
done
wait"#;
/// Two probes that find nothing would agree, so the first deploy must show these facts.
const FIRST_FACTS: [(&str, &str, Option<&str>); 8] = [
    ("db", "image", Some("1")),
    ("db", "/declared", Some("")),
    ("web", "migrate", Some("first")),
    ("web", "seed", Some("ran")),
    ("web", "reaches db", Some("yes")),
    ("extra", "reaches web", Some("yes")),
    ("extra", "reaches db", None),
    ("client", "reaches web", Some("yes")),
];

/// Values by service and subject.
type Facts = BTreeMap<(&'static str, String), String>;

#[derive(Clone, Copy, Debug)]
enum Step {
    EditVariable,
    MoveTag,
    AddMigration,
    RenameService,
    RemoveService,
    BreakAndRepairBuild,
    DownAndUp,
    ChangeNetwork,
    ChangeVolume,
    FailTwiceAndRollBack,
    Crash,
    DeployTwiceAtOnce,
}

const STEPS: [Step; 12] = [
    Step::EditVariable,
    Step::MoveTag,
    Step::AddMigration,
    Step::RenameService,
    Step::RemoveService,
    Step::BreakAndRepairBuild,
    Step::DownAndUp,
    Step::ChangeNetwork,
    Step::ChangeVolume,
    Step::FailTwiceAndRollBack,
    Step::Crash,
    Step::DeployTwiceAtOnce,
];

pub(crate) fn matches_compose_up(lab: &Lab) {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut steps = STEPS;
    steps.shuffle(&mut StdRng::seed_from_u64(seed));
    println!("SEED={seed}: {steps:?}");

    let mut pair = Pair::new(lab);
    let facts = pair.deploy("");
    for (service, subject, expected) in FIRST_FACTS {
        let found = facts.get(&(service, subject.to_owned()));
        assert_eq!(found.map(String::as_str), expected, "{service} {subject} in {facts:?}");
    }
    for step in steps {
        println!("{step:?}");
        pair.take(step);
    }
}

/// The project under Compose, or as a stack.
struct Side<'l> {
    project: Project<'l>,
    container_of: fn(&str) -> String,
}

impl Side<'_> {
    /// A service without a running container has no facts.
    fn facts(&self) -> Facts {
        let script = format!("MOUNTS=\"{MOUNTS}\" SERVERS=\"{}\"{PROBE}", SERVERS.join(" "));
        let mut facts = Facts::new();
        for service in SERVERS {
            let ran = self.project.try_run(&self.command_in(service, &script));
            for (subject, value) in ran.stdout.lines().filter_map(|line| line.split_once('=')) {
                facts.insert((service, subject.to_owned()), value.to_owned());
            }
        }
        let url = format!("{}:8080/hostname", self.project.host);
        if !self.project.lab.curl("client", &url).is_empty() {
            facts.insert(("client", "reaches web".to_owned()), "yes".to_owned());
        }
        facts
    }

    fn prepare_next_step(&self, database: &str, marker: u32) {
        let mark = format!("set -e; for mount in {MOUNTS}; do echo {marker} >$mount/marker; done");
        self.project.run(&self.command_in(database, &mark));
        self.project.run(&self.command_in("web", ": >/runs/migrate; : >/runs/seed"));
    }

    fn command_in(&self, service: &str, script: &str) -> String {
        format!("docker exec {} sh -c '{script}'", (self.container_of)(service))
    }
}

struct Pair<'l> {
    compose: Side<'l>,
    stack: Side<'l>,
    /// Present name of the service with the mounts.
    database: &'static str,
    /// What was last written into the mounts.
    marker: u32,
    /// Output of the last `swarmnet compose deploy`.
    output: String,
}

impl<'l> Pair<'l> {
    fn new(lab: &'l Lab) -> Self {
        lab.ok(COMPOSE_HOST, &["docker", "swarm", "leave"]);
        lab.docker(&format!("node rm --force {COMPOSE_HOST}"));
        store::publish_image(lab, BUILD_HOST, "1");
        let compose = Side {
            project: Project::at(lab, COMPOSE_HOST, "/run/shop"),
            container_of: |service| format!("shop-{service}-1"),
        };
        let stack = Side {
            project: Project::new(lab),
            container_of: |service| format!("shop_{service}.1"),
        };
        for project in [&compose.project, &stack.project] {
            project.run("mkdir web migrations; touch migrations/first; echo 1 >web/version");
            project.write("web/Dockerfile", "FROM busybox\nCOPY version /version\n");
            project.write("compose.yaml", FILE);
        }
        Self { compose, stack, database: "db", marker: 0, output: String::new() }
    }

    fn take(&mut self, step: Step) {
        let mut options = "";
        match step {
            Step::EditVariable => self.run_on_both("echo GREETING=welcome >.env"),
            Step::MoveTag => {
                store::publish_image(self.stack.project.lab, BUILD_HOST, "2");
                self.deploy("");
                self.run_on_both(&format!("docker compose pull {}", self.database));
            }
            Step::AddMigration => self.run_on_both("touch migrations/second"),
            Step::RenameService => {
                self.run_on_both("sed -i 's/^  db:/  renamed:/' compose.yaml");
                // Compose would start a second writer on the same data.
                self.stack.project.assert_deploy_is_refused("--remove-orphans");
                self.database = "renamed";
                options = "--remove-orphans";
            }
            Step::RemoveService => {
                self.run_on_both("sed -i '/^  extra:/d' compose.yaml");
                self.deploy("");
                assert!(has_note(&self.output, "extra", "orphan"), "{}", self.output);
                options = "--remove-orphans";
            }
            Step::BreakAndRepairBuild => {
                self.run_on_both("rm web/version");
                self.compose.project.refusal(&format!("{COMPOSE} up -d --build"));
                self.output = self.stack.project.refusal(&format!("{DEPLOY} --build"));
                self.compare();
                self.run_on_both("echo 2 >web/version");
                options = "--build";
            }
            Step::DownAndUp => {
                self.compose.project.run(&format!("{COMPOSE} down"));
                self.stack.project.remove_stack();
                wait_for("a stack that no longer answers", || self.stack.facts().is_empty());
            }
            Step::ChangeNetwork => {
                self.assert_edit_is_refused(
                    "s/internal: true/&, attachable: true/",
                    "networks.back",
                );
                // The refusal advises another name.
                self.run_on_both(r"sed -i 's/\bback\b/inner/; s/internal: true/&, attachable: true/' compose.yaml");
            }
            Step::ChangeVolume => {
                let edit = "s/named: {}/named: {driver_opts: {type: tmpfs, device: tmpfs}}/";
                self.assert_edit_is_refused(edit, "volumes.named");
            }
            Step::FailTwiceAndRollBack => self.fail_twice_and_roll_back(),
            Step::Crash => self.crash(self.database),
            Step::DeployTwiceAtOnce => {
                self.run_on_both("echo GREETING=together >.env");
                let project = &self.stack.project;
                thread::scope(|scope| {
                    scope.spawn(|| project.run(DEPLOY));
                    project.run(DEPLOY);
                });
                // Both deploys have run the jobs.
                self.stack.prepare_next_step(self.database, self.marker);
                self.compose.project.run(&format!("{COMPOSE} up -d"));
                self.compose.prepare_next_step(self.database, self.marker);
            }
        }
        self.deploy(options);
    }

    /// Compose ignores such a change, or asks. The stack must not pretend to have it.
    fn assert_edit_is_refused(&self, edit: &str, path: &str) {
        self.stack.project.run(&format!("sed -i.before '{edit}' compose.yaml"));
        self.stack.project.assert_deploy_is_refused(path);
        self.stack.project.run("mv compose.yaml.before compose.yaml");
    }

    /// Compose has no rollback, so its side stays at the version to which the stack must return.
    fn fail_twice_and_roll_back(&mut self) {
        let project = &self.stack.project;
        let served = self.stack.facts().remove(&("web", "variable".to_owned()));
        project.run("touch migrations/broken; cp compose.yaml compose.yaml.before");
        for release in ["first", "second"] {
            project.run(&format!("sed 's/^    build: web/&\\n    hostname: {release}/' compose.yaml.before >compose.yaml"));
            project.refusal(DEPLOY);
        }
        project.run("docker service rollback --quiet shop_web");
        let hostname = project.run(&self.stack.command_in("web", "hostname"));
        assert!(!["first", "second"].contains(&hostname.trim()), "{hostname}");
        assert_eq!(self.stack.facts().remove(&("web", "variable".to_owned())), served);
        project.run("rm migrations/broken; mv compose.yaml.before compose.yaml");
        self.stack.prepare_next_step(self.database, self.marker);
    }

    /// The swarm restarts the service by itself, and Compose with its next `up`.
    fn crash(&self, service: &str) {
        let container = |side: &Side<'_>| {
            let inspect =
                format!("docker inspect --format {{{{.Id}}}} {}", (side.container_of)(service));
            side.project.try_run(&inspect).stdout
        };
        let before = container(&self.stack);
        self.compose.project.run(&format!("docker kill {}", container(&self.compose).trim()));
        self.stack.project.run(&format!("docker kill {}", before.trim()));
        wait_for("a new container", || {
            ![before.as_str(), "", "\n"].contains(&&*container(&self.stack))
        });
    }

    fn run_on_both(&self, line: &str) {
        self.compose.project.run(line);
        self.stack.project.run(line);
    }

    /// Deploys and compares both sides; returns the facts of the stack.
    fn deploy(&mut self, options: &str) -> Facts {
        self.compose.project.run(&format!("{COMPOSE} up -d {options}"));
        self.output = self.stack.project.run(&format!("{DEPLOY} {options}"));
        assert_contains(&self.output, "✓ stack shop is running");
        self.compare()
    }

    fn compare(&mut self) -> Facts {
        let mut facts = Facts::new();
        let mut differences = Vec::new();
        let agrees = until(|| {
            facts = self.stack.facts();
            differences = self.unannounced_differences(&self.compose.facts(), &facts);
            differences.is_empty()
        });
        assert!(agrees, "{}\nafter this deploy:\n{}", differences.join("\n"), self.output);
        self.marker += 1;
        self.compose.prepare_next_step(self.database, self.marker);
        self.stack.prepare_next_step(self.database, self.marker);
        facts
    }

    fn unannounced_differences(&self, compose: &Facts, stack: &Facts) -> Vec<String> {
        let mut differences = Vec::new();
        for key in BTreeSet::from_iter(compose.keys().chain(stack.keys())) {
            let (service, subject) = key;
            let expected = compose.get(key).map(String::as_str);
            let found = stack.get(key).map(String::as_str);
            let is_accepted = match (subject.as_str(), expected, found) {
                ("seed", Some("ran"), Some("")) => {
                    has_note(&self.output, "seed", "does not run again")
                }
                // This note explains data that only the stack has kept, but never a loss.
                ("/anonymous" | "/declared", Some(""), Some(marker))
                    if marker == self.marker.to_string() =>
                {
                    let note = format!("the data of {subject} is kept in the volume");
                    has_note(&self.output, service, &note)
                }
                _ => expected == found,
            };
            if !is_accepted {
                differences
                    .push(format!("{service} {subject}: Compose {expected:?}, stack {found:?}"));
            }
        }
        differences
    }
}
