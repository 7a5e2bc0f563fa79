//! Takes the steps of scenarios on one swarm, and reads the states of their services.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Child;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;

use super::scenario::{AFFECTED_NODE, Ending, Scenario, Step};
use super::state::{ServiceState, TaskState, release, zone};
use crate::differential::swarm::Swarm;
use crate::lab::{HOSTS, wait_for};

const PROGRAM: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/differential/combinations/task.sh");
const CHECKED_IMAGE: &str = "registry:5000/checked";
const IMAGE_HEALTH_CHECK: &str =
    "HEALTHCHECK --start-interval=1s --start-period=1h --interval=1h CMD true";

/// A docker command on the manager, which is killed when it is dropped.
struct Client(Child);

impl Client {
    fn start(swarm: &Swarm, arguments: &str) -> Self {
        let line = format!("unset DOCKER_HOST; exec docker {arguments}");
        Self(swarm.0.spawn("master", &["sh", "-c", &line]))
    }

    fn set_suspended(&self, is_suspended: bool) {
        let signal = if is_suspended { Signal::SIGSTOP } else { Signal::SIGCONT };
        kill(Pid::from_raw(self.0.id().try_into().unwrap()), signal).unwrap();
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

pub(super) struct Driver<'a> {
    swarm: &'a Swarm,
    /// Has the events, and a directory for each service. All hosts see it.
    records: TempDir,
    hosts_by_node: BTreeMap<String, String>,
    /// Ids of the images, which nodes do not pull again.
    plain_image: String,
    checked_image: String,
    /// The last command for each service, with the version of the service before it.
    commands: BTreeMap<String, (Client, Value)>,
    _events: Client,
}

impl<'a> Driver<'a> {
    pub(super) fn new(swarm: &'a Swarm) -> Self {
        let records = tempfile::tempdir().unwrap();
        let file = records.path().join("events");
        let listen = format!("events --filter type=service --format json >{}", file.display());
        let events = Client::start(swarm, &listen);
        let build = swarm.sh(&format!(
            "docker commit --change '{IMAGE_HEALTH_CHECK}' $(docker create busybox true) {CHECKED_IMAGE} \
             && docker push {CHECKED_IMAGE}"
        ));
        assert!(build.ok(), "{}", build.text());
        let mut hosts_by_node = BTreeMap::new();
        for host in HOSTS {
            swarm.0.lab_ok(&["engine", host, "--", "pull", CHECKED_IMAGE]);
            update_node(swarm, &format!("--label-add zone={} {host}", zone(host)));
            hosts_by_node
                .insert(text(&swarm.get(&format!("/nodes/{host}"))["ID"]), host.to_owned());
        }
        let image_id = |name: &str| text(&swarm.get(&format!("/images/{name}/json"))["Id"]);
        Self {
            swarm,
            records,
            plain_image: image_id("busybox"),
            checked_image: image_id(CHECKED_IMAGE),
            hosts_by_node,
            commands: BTreeMap::new(),
            _events: events,
        }
    }

    /// Takes the part of a step that all services of a batch share.
    pub(super) fn change_node(&self, step: Step) {
        let set_availability = |availability: &str| {
            update_node(self.swarm, &format!("--availability {availability} {AFFECTED_NODE}"));
        };
        if step == Step::Drain {
            set_availability("drain");
        } else if step == Step::EndOnPausedNode {
            set_availability("pause");
        } else if step == Step::Activate {
            set_availability("active");
        } else if step == Step::RestartEngine {
            self.restart_engine();
        }
    }

    /// Keeps the engine stopped until the swarm has noticed. After a shorter stop, Docker's result depends on timing.
    fn restart_engine(&self) {
        let is_available = || {
            let node = self.swarm.get(&format!("/nodes/{AFFECTED_NODE}"));
            node["Status"]["State"] == "ready"
                && node["Description"]["Engine"]["EngineVersion"] != ""
        };
        self.swarm.0.lab_ok(&["stop", AFFECTED_NODE, "engine"]);
        wait_for("the swarm notices the stopped engine", || !is_available());
        wait_for("the tasks of the stopped engine are given up", || {
            let states = self.observe();
            let mut running = states.values().flat_map(ServiceState::running_tasks);
            !running.any(|task| task.host == AFFECTED_NODE && task.desired == "running")
        });
        self.swarm.0.lab_ok(&["start", AFFECTED_NODE, "engine"]);
        wait_for("the return of the node", is_available);
    }

    pub(super) fn take_step(&mut self, scenario: &Scenario, step: Step, state: &ServiceState) {
        let directory = self.directory(&scenario.service());
        fs::create_dir_all(&directory).unwrap();
        let image =
            if scenario.has_check_in_image() { &self.checked_image } else { &self.plain_image };
        let mounts = format!(
            "--mount type=bind,src={},dst=/record --mount type=bind,src={PROGRAM},dst=/task.sh,ro {image}",
            directory.display()
        );
        if let Some(command) = scenario.command(step, &mounts) {
            let client = Client::start(self.swarm, &format!("service {command} >/dev/null 2>&1"));
            self.commands.insert(scenario.service(), (client, state.service["Version"].clone()));
        }
        for task in state.running_tasks() {
            let ends = matches!(step, Step::End | Step::EndOnPausedNode)
                || step == Step::EndUpdated && task.release == "v2";
            if ends {
                self.end_process(task, scenario.ending());
            } else if step == Step::PauseTasks {
                self.on_container(task, "pause");
            } else if step == Step::UnpauseTasks {
                self.on_container(task, "unpause");
            }
        }
    }

    fn end_process(&self, task: &TaskState, ending: Ending) {
        assert!(task.pid > 1, "a running task has no process");
        match ending {
            Ending::Signal(signal) => kill(Pid::from_raw(task.pid), signal).unwrap(),
            Ending::Command(command) => self.on_container(task, command),
        }
    }

    fn on_container(&self, task: &TaskState, command: &str) {
        let line = format!("engine {} -- {command} {}", task.host, task.container);
        // On a busy machine, runc may fail to freeze a container.
        wait_for(&line, || self.swarm.0.lab(&line.split(' ').collect::<Vec<_>>()).ok());
    }

    pub(super) fn remove_services(&mut self) {
        self.commands.clear();
        self.swarm.sh("docker service rm $(docker service ls --quiet)");
    }

    /// Returns the state of each service by its name.
    pub(super) fn states(&mut self) -> BTreeMap<String, ServiceState> {
        let mut states = self.observe();
        let is_busy = states.values().any(ServiceState::is_changing);
        for (service, (command, version)) in &mut self.commands {
            let state = states.entry(service.clone()).or_default();
            state.exit_status = command.0.try_wait().unwrap().map(|status| status.code().unwrap());
            if state.exit_status.is_none() {
                // A waiting CLI sends 15 requests a second. Together they would take half of the processors.
                command.set_suspended(is_busy && state.service["Version"] != *version);
            }
        }
        states
    }

    fn observe(&self) -> BTreeMap<String, ServiceState> {
        let services = self.swarm.get("/services?status=true");
        let tasks = self.swarm.get("/tasks");
        let mut events = self.events();
        let mut states = BTreeMap::new();
        for service in services.as_array().unwrap() {
            let name = text(&service["Spec"]["Name"]);
            let own_tasks =
                tasks.as_array().unwrap().iter().filter(|task| task["ServiceID"] == service["ID"]);
            let starts =
                fs::read_to_string(self.directory(&name).join("starts")).unwrap_or_default();
            let state = ServiceState {
                service: service.clone(),
                tasks: own_tasks.map(|task| (text(&task["ID"]), self.task_state(task))).collect(),
                starts: starts.lines().map(str::to_owned).collect(),
                events: events.remove(&name).unwrap_or_default(),
                exit_status: None,
            };
            states.insert(name, state);
        }
        states
    }

    fn task_state(&self, task: &Value) -> TaskState {
        let status = &task["Status"];
        let container = &status["ContainerStatus"];
        TaskState {
            release: release(&task["Spec"]),
            desired: text(&task["DesiredState"]),
            state: text(&status["State"]),
            error: text(&status["Err"]),
            host: self.hosts_by_node.get(&text(&task["NodeID"])).cloned().unwrap_or_default(),
            container: text(&container["ContainerID"]),
            pid: container["PID"].as_i64().unwrap_or_default().try_into().unwrap(),
        }
    }

    /// Returns the action and the attributes of each event, by the name of the service.
    fn events(&self) -> BTreeMap<String, Vec<String>> {
        let lines = fs::read_to_string(self.records.path().join("events")).unwrap();
        let mut events: BTreeMap<String, Vec<String>> = BTreeMap::new();
        // The last line may be incomplete.
        for event in lines.lines().map_while(|line| serde_json::from_str::<Value>(line).ok()) {
            let mut attributes: BTreeMap<String, String> =
                serde_json::from_value(event["Actor"]["Attributes"].clone()).unwrap();
            let service = attributes.remove("name").unwrap();
            let mut words = vec![text(&event["Action"])];
            words.extend(attributes.iter().map(|(key, value)| format!("{key}={value}")));
            events.entry(service).or_default().push(words.join(" "));
        }
        events
    }

    fn directory(&self, service: &str) -> PathBuf {
        self.records.path().join(service)
    }
}

/// Repeats the update, which a swarm refuses if the node has reported between the CLI's read and write.
fn update_node(swarm: &Swarm, arguments: &str) {
    wait_for(arguments, || swarm.sh(&format!("docker node update {arguments}")).ok());
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
