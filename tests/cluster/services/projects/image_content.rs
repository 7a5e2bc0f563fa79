//! The content of running containers, for each source of an image, image store and event.
//!
//! One case has the lab's store on all nodes, and one mixes both stores. In each, one service for each source goes through all events of [`TABLE`].

use std::collections::BTreeMap;

use serde_json::json;

use super::Project;
use super::images::{all_tasks, await_state, build_version, engine, prune, shell, use_other_store};
use crate::lab::{HOSTS, Lab};

/// Each of these nodes runs one replica of each service.
const WORKERS: [&str; 2] = ["node01", "node02"];
const REGISTRY_ROUTE: &str = "unreachable 10.20.20.5/32";
/// More than the task history limit.
const CRASHES: usize = 2;
/// Version whose containers exit at once.
const BROKEN: &str = "broken";
const PROGRAM: &str = "grep -qv broken /version && exec sleep 100000";
const CREATE_OPTIONS: &str = "--replicas 2 --replicas-max-per-node 1 --constraint node.hostname!=master \
    --stop-signal KILL --restart-delay 100ms --update-parallelism 0 --rollback-parallelism 0 --rollback-monitor 1s";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    Tag,
    Digest,
    Pushed,
    /// Pushed, while the registry has another image under the same tag.
    PushedOverRegistry,
    Compose,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Update,
    ForcedUpdate,
    LateRollback,
    AutomaticRollback,
    NewNode,
    PrunedNode,
    RegistryDown,
    NewLeader,
}

/// Compose is last because its deploy waits. The other services update meanwhile.
const SOURCES: [Source; 5] =
    [Source::Tag, Source::Digest, Source::Pushed, Source::PushedOverRegistry, Source::Compose];
const EVENTS: [Event; 8] = [
    Event::Update,
    Event::ForcedUpdate,
    Event::LateRollback,
    Event::AutomaticRollback,
    Event::NewNode,
    Event::PrunedNode,
    Event::RegistryDown,
    Event::NewLeader,
];

/// A version for each of [`SOURCES`].
type Versions<'v> = [&'v str; SOURCES.len()];

/// The events in their order, with the versions that must run afterwards.
const TABLE: &[(Event, Versions<'static>)] = &[
    (Event::Update, ["2", "2", "2", "2", "2"]),
    (Event::ForcedUpdate, ["3", "2", "3", "3", "2"]),
    (Event::RegistryDown, ["3", "2", "3", "3", "2"]),
    (Event::LateRollback, ["5", "5", "5", "5", "5"]),
    (Event::NewNode, ["5", "5", "5", "5", "5"]),
    (Event::PrunedNode, ["5", "5", "5", "5", "5"]),
    (Event::AutomaticRollback, ["5", "5", "5", "5", "5"]),
    (Event::NewLeader, ["5", "5", "5", "5", "5"]),
];

impl Source {
    fn service(self) -> &'static str {
        match self {
            Self::Tag => "tag",
            Self::Digest => "digest",
            Self::Pushed => "pushed",
            Self::PushedOverRegistry => "both",
            Self::Compose => "shop_app",
        }
    }

    fn tag(self) -> &'static str {
        match self {
            Self::Tag => "registry:5000/tag:live",
            Self::Digest => "registry:5000/digest:live",
            Self::Pushed => "pushed:live",
            Self::PushedOverRegistry => "registry:5000/both:live",
            Self::Compose => "shop-app",
        }
    }

    /// Returns the text of `/version`. It differs between sources, so that no service supplies another's image.
    fn content(self, version: &str) -> String {
        format!("{}-{version}", self.service())
    }
}

pub(crate) fn in_equal_stores(lab: &Lab) {
    run_table(lab);
}

pub(crate) fn in_mixed_stores(lab: &Lab) {
    use_other_store(lab, "node02");
    run_table(lab);
}

fn run_table(lab: &Lab) {
    // A row has every source, and every store runs all rows. So a row for each event covers all pairs.
    for event in EVENTS {
        assert!(TABLE.iter().any(|row| row.0 == event), "the table lacks the pairs of {event:?}");
    }
    set_up(lab);
    let mut services = Services { lab, project: Project::new(lab), checked: Vec::new() };
    services.project.write("Dockerfile", "FROM busybox\nCOPY version /version\n");
    services.deploy("1");
    for (event, versions) in TABLE {
        println!("{event:?}");
        services.go_through(*event, *versions);
    }
}

fn set_up(lab: &Lab) {
    lab.form();
    await_state(lab, "three ready nodes", || lab.ready_nodes() == HOSTS.len());
    lab.docker("swarm update --task-history-limit 1");
    let tag = Source::PushedOverRegistry.tag();
    build_version(lab, tag, "registry");
    lab.docker(&format!("push {tag}"));
}

/// Returns the monitor period and the failure action of an update to a version.
fn update_policy(version: &str) -> (&'static str, &'static str) {
    if version == BROKEN { ("60s", "rollback") } else { ("1s", "continue") }
}

fn compose_file(version: &str) -> String {
    let (monitor, action) = update_policy(version);
    let app = json!({
        "image": Source::Compose.tag(),
        "build": ".",
        "command": ["sh", "-c", PROGRAM],
        "stop_signal": "SIGKILL",
        "deploy": {
            "replicas": WORKERS.len(),
            "placement": {"constraints": ["node.hostname!=master"], "max_replicas_per_node": 1},
            "restart_policy": {"condition": "any", "delay": "100ms"},
            "update_config": {"parallelism": 0, "order": "stop-first", "monitor": monitor, "failure_action": action},
            "rollback_config": {"parallelism": 0, "order": "stop-first", "monitor": "1s"},
        },
    });
    json!({"services": {"app": app}}).to_string()
}

fn service_names() -> String {
    SOURCES.map(Source::service).join(" ")
}

/// One service for each source.
struct Services<'l> {
    lab: &'l Lab,
    project: Project<'l>,
    /// Ids of the containers whose content has been checked.
    checked: Vec<String>,
}

impl Services<'_> {
    fn go_through(&mut self, event: Event, versions: Versions<'_>) {
        let mut hosts: &[&str] = &WORKERS;
        match event {
            Event::Update => self.start_deploy("2"),
            Event::ForcedUpdate => {
                for source in SOURCES {
                    self.publish(source, "3");
                }
                self.project.run("docker compose build");
                self.command_all("update --force");
            }
            Event::RegistryDown => {
                self.deploy("4");
                self.change_registry_route("add");
                self.command_all("rollback");
            }
            Event::LateRollback => self.roll_back_late_and_scale(versions),
            Event::NewNode => {
                shell(self.lab, "node02", "docker swarm leave");
                self.lab.docker("node rm --force node02");
                prune(self.lab, "node02");
                self.lab.join("node02");
                hosts = &["node02"];
            }
            Event::PrunedNode => {
                self.lab.docker("node update --availability drain node01");
                // The only remaining copies are then on another worker.
                prune(self.lab, "master");
                prune(self.lab, "node01");
                self.lab.docker("node update --availability active node01");
                hosts = &["node01"];
            }
            Event::AutomaticRollback => {
                self.start_deploy(BROKEN);
                await_state(self.lab, "the automatic rollbacks", || {
                    self.update_states().matches("rollback_completed").count() == SOURCES.len()
                });
            }
            Event::NewLeader => {
                self.deploy("7");
                self.change_leader();
                self.command_all("rollback");
            }
        }
        self.check(&format!("{event:?}"), hosts, versions);
        if event == Event::RegistryDown {
            self.change_registry_route("del");
        }
    }

    fn roll_back_late_and_scale(&mut self, versions: Versions<'_>) {
        let list_tasks = format!("service ps --quiet {}", service_names());
        self.deploy("5");
        let old_tasks = self.lab.docker(&list_tasks);
        self.deploy("6");
        for _ in 0..CRASHES {
            for host in WORKERS {
                let ids: Vec<String> = self.containers(host).into_values().collect();
                engine(self.lab, host, &format!("kill {}", ids.join(" ")));
            }
            self.check("a crash", &WORKERS, ["6"; SOURCES.len()]);
        }
        await_state(self.lab, "a history without the previous version", || {
            !self.lab.docker(&list_tasks).lines().any(|task| old_tasks.contains(task))
        });
        self.command_all("rollback");
        self.check("the rollback before the scale", &WORKERS, versions);
        self.command_all("update --replicas 0");
        await_state(self.lab, "no containers", || {
            WORKERS.iter().all(|host| self.containers(host).is_empty())
        });
        self.command_all(&format!("update --replicas {}", WORKERS.len()));
    }

    fn change_registry_route(&self, verb: &str) {
        for host in HOSTS {
            shell(self.lab, host, &format!("ip route {verb} {REGISTRY_ROUTE}"));
        }
    }

    fn change_leader(&self) {
        let lab = self.lab;
        let has_followers = |host: &str| lab.followers_at(host) == WORKERS.len();
        lab.docker("node promote node01 node02");
        await_state(lab, "three managers", || HOSTS.into_iter().all(has_followers));
        lab.lab_ok(&["stop", "master", "daemon"]);
        await_state(lab, "another leader", || {
            lab.leader_at("node01").is_some_and(|leader| leader != "master")
        });
        lab.lab_ok(&["start", "master", "daemon"]);
        await_state(lab, "the former leader", || has_followers("master"));
    }

    /// Makes a version available, and returns its name for a spec. For Compose, only writes the project.
    fn publish(&self, source: Source, version: &str) -> String {
        let tag = source.tag();
        let content = source.content(version);
        match source {
            Source::Tag | Source::Digest => {
                build_version(self.lab, tag, &content);
                let printed = self.lab.docker(&format!("push {tag}"));
                if source == Source::Digest {
                    let digest =
                        printed.split_whitespace().rfind(|word| word.starts_with("sha256:"));
                    return format!("{tag}@{}", digest.expect("a push prints the digest"));
                }
            }
            Source::Pushed | Source::PushedOverRegistry => {
                build_version(self.lab, tag, &content);
                shell(self.lab, "master", &format!("swarmnet image push {tag}"));
            }
            Source::Compose => {
                self.project.write("version", &format!("{content}\n"));
                self.project.write("compose.yaml", &compose_file(version));
            }
        }
        tag.to_owned()
    }

    fn deploy(&mut self, version: &str) {
        self.start_deploy(version);
        self.check("a deploy", &WORKERS, [version; SOURCES.len()]);
    }

    fn start_deploy(&self, version: &str) {
        let (monitor, action) = update_policy(version);
        for source in SOURCES {
            let image = self.publish(source, version);
            if source == Source::Compose {
                let ran = self.project.try_run("swarmnet compose deploy --build --timeout 90s");
                let expected = if version == BROKEN { "rollback_completed" } else { "is running" };
                assert!(ran.text().contains(expected), "{}\n{}", ran.text(), all_tasks(self.lab));
                continue;
            }
            let name = source.service();
            let resolution = if source == Source::Tag { "--no-resolve-image" } else { "" };
            let options = format!(
                "--detach {resolution} --update-monitor {monitor} --update-failure-action {action}"
            );
            let command = if self.checked.is_empty() {
                format!("create {options} {CREATE_OPTIONS} --name {name} {image} sh -c '{PROGRAM}'")
            } else {
                format!("update {options} --env-add RELEASE={version} --image {image} {name}")
            };
            shell(self.lab, "master", &format!("docker service {command}"));
        }
    }

    fn command_all(&self, command: &str) {
        for source in SOURCES {
            self.lab.docker(&format!("service {command} --detach {}", source.service()));
        }
    }

    fn update_states(&self) -> String {
        let template = "{{if .UpdateStatus}}{{.UpdateStatus.State}}{{end}}";
        let line = format!("docker service inspect --format '{template}' {}", service_names());
        shell(self.lab, "master", &line)
    }

    /// Returns the ids of a host's running containers, by service.
    fn containers(&self, host: &str) -> BTreeMap<String, String> {
        let entry = |line: &str| {
            let (id, name) = line.split_once(',')?;
            Some((name.split_once('.')?.0.to_owned(), id.to_owned()))
        };
        engine(self.lab, host, "ps --format {{.ID}},{{.Names}}").lines().filter_map(entry).collect()
    }

    /// Waits for a new container of each service on these hosts. The first one must have the right content.
    fn check(&mut self, step: &str, hosts: &[&str], versions: Versions<'_>) {
        println!("  after {step}: expecting {versions:?} on {hosts:?}");
        for host in hosts {
            let mut containers = BTreeMap::new();
            await_state(self.lab, &format!("new containers on {host} after {step}"), || {
                containers = self.containers(host);
                containers.retain(|_, id| !self.checked.contains(id));
                containers.len() == SOURCES.len()
            });
            for (source, version) in SOURCES.into_iter().zip(versions) {
                let id = &containers[source.service()];
                let found = self.lab.on(host, &["docker", "exec", id, "cat", "/version"]).text();
                let expected = source.content(version);
                assert_eq!(found.trim(), expected, "{host} after {step}\n{}", all_tasks(self.lab));
            }
            self.checked.extend(containers.into_values());
        }
        await_state(self.lab, &format!("finished updates after {step}"), || {
            self.update_states().split_whitespace().all(|state| state.ends_with("completed"))
        });
    }
}
