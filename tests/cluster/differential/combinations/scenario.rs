//! Pure: the factors of the comparison, and the commands and steps for a combination of their values.

use nix::sys::signal::Signal;

/// The node that is drained, paused or restarted. It is alone in its zone, and has a task of every service.
pub(super) const AFFECTED_NODE: &str = "node02";
const FIRST_HOST_PORT: usize = 18_100;

/// Something that happens to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Create,
    /// The processes of all running tasks end.
    End,
    Update,
    IdenticalUpdate,
    ForcedUpdate,
    /// An update that replaces one task, and then monitors it for an hour.
    MonitoredUpdate,
    /// The process of the monitored task ends.
    EndUpdated,
    Rollback,
    ScaleUp,
    ScaleDown,
    PauseTasks,
    UnpauseTasks,
    Drain,
    /// The node is paused, and then the processes end.
    EndOnPausedNode,
    Activate,
    RestartEngine,
}

impl Step {
    /// True if the step affects all services of the swarm.
    pub(super) fn affects_node(self) -> bool {
        matches!(self, Self::Drain | Self::EndOnPausedNode | Self::Activate | Self::RestartEngine)
    }
}

/// How a process ends. `task.sh` has the meaning of the signals.
#[derive(Clone, Copy)]
pub(super) enum Ending {
    Signal(Signal),
    /// A docker command for the container.
    Command(&'static str),
}

const MODES: [&str; 4] = ["replicated", "global", "replicated-job", "global-job"];
const ORDERS: [&str; 2] = ["stop-first", "start-first"];
const FAILURE_ACTIONS: [&str; 3] = ["pause", "continue", "rollback"];
/// Each check costs a process, so checks are frequent only until their first success.
const HEALTH_CHECKS: [(&str, &str); 5] = [
    ("none", ""),
    (
        "passing",
        "--health-cmd true --health-start-interval 1s --health-start-period 1h --health-interval 1h",
    ),
    (
        "failing",
        "--health-cmd 'sh /task.sh check' --health-interval 1s --health-retries 2 --health-timeout 1h",
    ),
    (
        "slow",
        "--health-cmd 'sleep 2' --health-start-interval 1s --health-start-period 1h --health-interval 1h",
    ),
    ("image", ""),
];
const ENDINGS: [(&str, Ending); 5] = [
    ("success", Ending::Signal(Signal::SIGUSR1)),
    ("error", Ending::Signal(Signal::SIGUSR2)),
    ("kill", Ending::Signal(Signal::SIGKILL)),
    ("oom", Ending::Signal(Signal::SIGHUP)),
    ("removal", Ending::Command("rm --force")),
];
/// The processes always end in the last step, and may also end before the sequel.
const EARLY_ENDS: [(&str, Option<Step>); 2] = [("no", None), ("yes", Some(Step::End))];
const RESTART_POLICIES: [(&str, &str); 4] = [
    ("any", "--restart-condition any"),
    ("on-failure", "--restart-condition on-failure"),
    ("none", "--restart-condition none"),
    ("once", "--restart-condition any --restart-max-attempts 1"),
];
const PLACEMENTS: [(&str, &str); 5] = [
    ("anywhere", "--network host"),
    ("workers", "--network host --constraint node.role==worker"),
    ("zones", "--network host --placement-pref spread=node.labels.zone"),
    ("one-per-node", "--network host --placement-pref spread=node.labels.zone"),
    ("host-port", "--constraint node.role==worker --env PORT=8080"),
];
const SEQUELS: [(&str, [Option<Step>; 2]); 9] = [
    ("update", [Some(Step::Update), Some(Step::IdenticalUpdate)]),
    ("identical-update", [Some(Step::IdenticalUpdate), Some(Step::ForcedUpdate)]),
    ("failing-update", [Some(Step::MonitoredUpdate), Some(Step::EndUpdated)]),
    ("rollback", [Some(Step::Update), Some(Step::Rollback)]),
    ("scale", [Some(Step::ScaleUp), Some(Step::ScaleDown)]),
    ("pause-tasks", [Some(Step::PauseTasks), Some(Step::UnpauseTasks)]),
    ("drain", [Some(Step::Drain), Some(Step::Activate)]),
    ("pause-node", [Some(Step::EndOnPausedNode), Some(Step::Activate)]),
    ("engine-restart", [Some(Step::RestartEngine), None]),
];

/// Returns the name and the values of each factor.
pub(super) fn factors() -> [(&'static str, Vec<&'static str>); 9] {
    fn names<T>(table: &[(&'static str, T)]) -> Vec<&'static str> {
        table.iter().map(|(name, _)| *name).collect()
    }
    [
        ("mode", MODES.to_vec()),
        ("health", names(&HEALTH_CHECKS)),
        ("end", names(&ENDINGS)),
        ("early", names(&EARLY_ENDS)),
        ("restart", names(&RESTART_POLICIES)),
        ("order", ORDERS.to_vec()),
        ("failure", FAILURE_ACTIONS.to_vec()),
        ("place", names(&PLACEMENTS)),
        ("then", names(&SEQUELS)),
    ]
}

/// A service with a value for each factor.
pub(super) struct Scenario {
    number: usize,
    values: Vec<(&'static str, &'static str)>,
}

impl Scenario {
    pub(super) const STEPS: usize = 5;

    pub(super) fn from_indexes(number: usize, indexes: &[usize]) -> Self {
        let chosen = factors().into_iter().zip(indexes);
        let values = chosen.map(|((factor, values), index)| (factor, values[*index])).collect();
        Self { number, values }
    }

    /// Reads words such as `mode=global`. A factor without a word has its first value.
    pub(super) fn parse(number: usize, text: &str) -> Self {
        let factors = factors();
        let mut indexes = vec![0; factors.len()];
        for word in text.split_whitespace() {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            let factor = factors.iter().position(|(factor, _)| *factor == name);
            let factor = factor.unwrap_or_else(|| panic!("{word}: no such factor"));
            let index = factors[factor].1.iter().position(|known| *known == value);
            indexes[factor] = index.unwrap_or_else(|| panic!("{word}: no such value"));
        }
        Self::from_indexes(number, &indexes)
    }

    pub(super) fn service(&self) -> String {
        format!("app{}", self.number)
    }

    /// Returns the text that [`Self::parse`] reads.
    pub(super) fn title(&self) -> String {
        let words = self.values.iter().map(|(factor, value)| format!("{factor}={value}"));
        words.collect::<Vec<_>>().join(" ")
    }

    fn value(&self, factor: &str) -> &'static str {
        self.values.iter().find(|(name, _)| *name == factor).unwrap().1
    }

    fn lookup<T: Copy>(&self, factor: &str, table: &[(&str, T)]) -> T {
        table.iter().find(|(name, _)| *name == self.value(factor)).unwrap().1
    }

    pub(super) fn steps(&self) -> [Option<Step>; Self::STEPS] {
        let [first, second] = self.lookup("then", &SEQUELS);
        [Some(Step::Create), self.lookup("early", &EARLY_ENDS), first, second, Some(Step::End)]
    }

    /// Returns the name of the sequel if other sequels cannot run beside it.
    pub(super) fn exclusive_sequel(&self) -> Option<&'static str> {
        self.steps().into_iter().flatten().any(Step::affects_node).then(|| self.value("then"))
    }

    pub(super) fn ending(&self) -> Ending {
        self.lookup("end", &ENDINGS)
    }

    pub(super) fn spreads_over_zones(&self) -> bool {
        self.lookup("place", &PLACEMENTS).contains("spread=")
    }

    pub(super) fn has_check_in_image(&self) -> bool {
        self.value("health") == "image"
    }

    /// True if Docker's spread differs from run to run. It updates slots in a random order, and counts an old task
    /// that still serves. And when all replicas fail on one node, they may be placed before or after that node is avoided.
    pub(super) fn has_random_spread(&self) -> bool {
        let replaces_tasks =
            self.value("then").ends_with("update") || self.value("then") == "rollback";
        let overlaps = self.value("mode") == "replicated"
            && self.value("order") == "start-first"
            && replaces_tasks;
        let fails_often = self.value("health") == "failing" && self.exclusive_sequel().is_some();
        overlaps && self.value("place") != "anywhere" || fails_often
    }

    fn is_job(&self) -> bool {
        self.value("mode").ends_with("-job")
    }

    /// Returns the number of replicas with which [`AFFECTED_NODE`] gets exactly one.
    fn replicas(&self) -> usize {
        if self.value("place") == "anywhere" { 3 } else { 2 }
    }

    /// Returns the arguments of `docker service` for a step, or `None` if the step is no such command.
    pub(super) fn command(&self, step: Step, mounts_and_image: &str) -> Option<String> {
        let service = self.service();
        let update =
            |options: &str| format!("update --quiet --no-resolve-image {options} {service}");
        Some(match step {
            Step::Create => self.create_command(mounts_and_image),
            Step::MonitoredUpdate if !self.is_job() => {
                update("--env-add RELEASE=2 --update-delay 1h --update-monitor 1h")
            }
            Step::Update | Step::MonitoredUpdate => update("--env-add RELEASE=2"),
            Step::IdenticalUpdate => update(""),
            Step::ForcedUpdate => update("--force"),
            Step::Rollback => format!("rollback --quiet {service}"),
            Step::ScaleUp => format!("scale {service}=4"),
            Step::ScaleDown => format!("scale {service}=1"),
            Step::End
            | Step::EndUpdated
            | Step::PauseTasks
            | Step::UnpauseTasks
            | Step::Drain
            | Step::EndOnPausedNode
            | Step::Activate
            | Step::RestartEngine => return None,
        })
    }

    fn create_command(&self, mounts_and_image: &str) -> String {
        let mode = self.value("mode");
        let mut words = vec![
            format!("create --quiet --no-resolve-image --name {} --mode {mode}", self.service()),
            "--endpoint-mode dnsrr --restart-delay 500ms".to_owned(),
            "--env RELEASE=1 --env 'SLOT={{.Task.Slot}}'".to_owned(),
            self.lookup("health", &HEALTH_CHECKS).to_owned(),
            self.lookup("restart", &RESTART_POLICIES).to_owned(),
            self.lookup("place", &PLACEMENTS).to_owned(),
        ];
        // The CLI refuses replica options for global modes, and update options for jobs.
        if mode.starts_with("replicated") {
            words.push("--env 'SLOT_ZERO={{.Node.ID}}'".to_owned());
            words.push(format!("--replicas {}", self.replicas()));
            if self.value("place") == "one-per-node" {
                words.push("--replicas-max-per-node 1".to_owned());
            }
        }
        if !self.is_job() {
            // Without a delay, Docker may begin the next slot before it notices a failure.
            for kind in ["update", "rollback"] {
                let order = self.value("order");
                words.push(format!(
                    "--{kind}-order {order} --{kind}-delay 500ms --{kind}-monitor 1s"
                ));
            }
            words.push(format!("--update-failure-action {}", self.value("failure")));
        }
        if self.value("place") == "host-port" {
            let port = FIRST_HOST_PORT + self.number;
            words.push(format!("--publish mode=host,published={port},target=8080"));
        }
        if self.value("end") == "success" {
            words.push("--env STOP_CODE=0".to_owned());
        }
        if self.value("end") == "oom" {
            words.push("--limit-memory 32M".to_owned());
        }
        words.push(format!("{mounts_and_image} sh /task.sh"));
        words.join(" ")
    }
}
