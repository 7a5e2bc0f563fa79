//! A lab as a test sees it: run commands on hosts, wait for states.
#![expect(clippy::disallowed_methods, reason = "runs commands for tests")]

mod queries;
mod sockets;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use swarmnet_docker_client::objects::Service;
use tokio::signal::unix::{SignalKind, signal};

use super::engine::Engine;
use super::variant;
use super::{convergence, packages, report};

pub use sockets::Socket;

/// Longest wait for any state. Generous: the machine may be busy, and nothing is timed here.
pub const DEADLINE: Duration = Duration::from_secs(90);
const POLL_PAUSE: Duration = Duration::from_millis(200);
const POLL_PAUSE_MAX: Duration = Duration::from_secs(1);

pub const HOSTS: [&str; 3] = ["master", "node01", "node02"];

/// The end of a `docker service create` or `docker run` line: does nothing, and ends at once when it is
/// to stop. The first process of a container that handles no TERM would be waited for 10 s.
pub const SLEEPER: &str = "--stop-signal KILL busybox sleep 100000";

/// Address of the client host.
pub const CLIENT: &str = "10.20.20.50";

/// Names of the labs that this program has started and not removed.
static STARTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Removes this program's labs when Ctrl-C or TERM ends it, unless the user wants to look at them. No signal is
/// blocked: the programs of a lab would inherit that, and take no TERM.
pub fn stop_on_signal() {
    std::thread::spawn(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut interrupt = signal(SignalKind::interrupt()).unwrap();
            let mut terminate = signal(SignalKind::terminate()).unwrap();
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        });
        let started = STARTED.lock().unwrap().clone();
        let labs = if is_kept() { BTreeSet::new() } else { started };
        // The shell takes the place of this program: no test goes on, and none starts a lab again.
        let script = r#"for lab; do "$0" --name "$lab" down; done; exit 130"#;
        let mut shell = Command::new("sh");
        panic!(
            "{}",
            shell.args(["-c", script]).arg(binaries().join("swarmnet-lab")).args(labs).exec()
        )
    });
}

/// True if the user wants to look at the labs afterwards.
pub fn is_kept() -> bool {
    std::env::var_os("KEEP").is_some()
}

pub fn address(host: &str) -> &'static str {
    match host {
        "master" => "10.20.20.100",
        "node01" => "10.20.20.110",
        "node02" => "10.20.20.120",
        _ => panic!("no such host: {host}"),
    }
}

/// A running lab of three hosts and a client.
pub struct Lab {
    name: String,
    engine: Engine,
    /// Last command or request with its answer: a test that fails has judged or awaited this state.
    last: Mutex<String>,
}

/// What a command printed.
pub struct Ran {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Ran {
    fn new(output: &Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    pub fn ok(&self) -> bool {
        self.code == Some(0)
    }

    /// Both streams: docker prints errors on one and progress on the other.
    pub fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}

/// Returns the directory of the binaries. Cargo puts a test program into `build/PACKAGE/HASH/out` below it.
pub fn binaries() -> PathBuf {
    let own = std::env::current_exe().unwrap();
    let build = own.ancestors().find(|directory| directory.ends_with("build")).unwrap();
    build.parent().unwrap().to_path_buf()
}

impl Lab {
    /// Starts a lab on the newest engine, or on the engine that the user has chosen.
    pub fn start(name: &str, options: &[&str]) -> Self {
        Self::on_engine(Engine::main(), name, options)
    }

    /// Starts a lab without a swarm; an old one of the same name goes first.
    ///
    /// `LAB_SUFFIX` in the environment is appended to the name, so that two runs of the same tests do
    /// not take each other's lab.
    pub fn on_engine(engine: Engine, name: &str, options: &[&str]) -> Self {
        let suffix = std::env::var("LAB_SUFFIX").map(|suffix| format!("-{suffix}"));
        let name = format!("{name}{}", suffix.unwrap_or_default());
        let lab = Self { name, engine, last: Mutex::default() };
        lab.lab_ok(&["down"]);
        STARTED.lock().unwrap().insert(lab.name.clone());
        let older_node = variant::option_for_older_node(options);
        let mut command = [&["up", "--engine", engine.release()], options].concat();
        command.extend(older_node.as_deref());
        let up = lab.lab(&command);
        assert!(up.ok(), "the lab {} does not start: {}", lab.name, up.stderr);
        up.stderr
            .lines()
            .filter(|line| line.starts_with("note: "))
            .for_each(|note| println!("{note}"));
        // A program that the case has chosen may not know the setting.
        if options.contains(&"--swarm") && !options.contains(&"--swarmnet") {
            lab.apply_variant_to_swarm();
        }
        lab
    }

    pub fn engine(&self) -> Engine {
        self.engine
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Removes the lab, unless the user wants to look at it.
    pub fn stop(&self) {
        if !is_kept() {
            let down = self.command(&["down"]).stdout(Stdio::null()).status().unwrap();
            assert!(down.success(), "the lab does not go down");
            STARTED.lock().unwrap().remove(&self.name);
        }
    }

    fn command(&self, args: &[&str]) -> Command {
        let binary = binaries().join("swarmnet-lab");
        assert!(
            binary.exists(),
            "{} is missing; make case and make bench build it",
            binary.display()
        );
        let mut command = Command::new(binary);
        command.args(["--name", &self.name]).args(args).stdin(Stdio::null());
        command.env("PATH", packages::path_with_docker_cli());
        if matches!(args, ["up" | "start", ..]) {
            // Variables reach the daemons: all of them serve the web UI, also after a reboot.
            command.env("SWARMNET_UI_ADDR", "0.0.0.0:8443");
        }
        command
    }

    /// Runs a command of the lab itself.
    pub fn lab(&self, args: &[&str]) -> Ran {
        let ran = Ran::new(&self.command(args).output().unwrap());
        self.note_command(args, &ran);
        ran
    }

    fn note_command(&self, args: &[&str], ran: &Ran) {
        let code = ran.code.map_or("a signal".to_owned(), |code| code.to_string());
        self.note(format!("{args:?} ended with {code}:\n{}", ran.text()));
    }

    fn note(&self, last: String) {
        // A test that has failed only tidies up.
        if !std::thread::panicking() {
            *self.last.lock().unwrap() = last;
        }
    }

    /// Runs a command of the lab that must succeed; returns what it printed.
    pub fn lab_ok(&self, args: &[&str]) -> String {
        let ran = self.lab(args);
        assert!(ran.ok(), "swarmnet-lab {args:?} failed: {}", ran.text());
        ran.stdout
    }

    /// Runs a command on a host.
    pub fn on(&self, host: &str, args: &[&str]) -> Ran {
        self.lab(&[&["exec", host, "--"], args].concat())
    }

    /// Runs a command on a host that must succeed; returns what it printed.
    pub fn ok(&self, host: &str, args: &[&str]) -> String {
        let ran = self.on(host, args);
        assert!(ran.ok(), "{args:?} on {host} failed: {}", ran.text());
        ran.stdout
    }

    /// Runs a shell line on a host.
    pub fn sh(&self, host: &str, line: &str) -> Ran {
        self.on(host, &["sh", "-c", line])
    }

    /// Runs a command in the network namespace of the switch.
    pub fn on_switch(&self, args: &[&str]) -> Ran {
        let enter = ["netns", "exec", &format!("{}-switch", self.name)];
        Ran::new(&Command::new("ip").args(enter).args(args).output().unwrap())
    }

    /// Runs a line of `nft` on the switch, whose ports have the names of the hosts. Rules there also see
    /// the packets that pass by the firewalls of the hosts.
    pub fn switch_nft(&self, line: &str) -> String {
        let ran = self.on_switch(&["nft", line]);
        assert!(ran.ok(), "nft {line} on the switch failed: {}", ran.text());
        ran.stdout
    }

    /// Starts a command on a host and leaves it running; its three streams are pipes.
    pub fn spawn(&self, host: &str, args: &[&str]) -> Child {
        let mut command = self.command(&[&["exec", host, "--"], args].concat());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    /// Stops a host's daemon and starts the daemon again.
    pub fn restart_daemon(&self, host: &str) {
        self.lab_ok(&["stop", host, "daemon"]);
        self.lab_ok(&["start", host, "daemon"]);
    }

    /// Restarts a host's daemon with these lines in its file of options.
    pub fn set_options(&self, host: &str, options: &str) {
        let write = r#"printf '%s' "$0" >/etc/swarmnet/swarmnet.toml"#;
        self.ok(host, &["sh", "-c", write, options]);
        self.restart_daemon(host);
    }

    /// Runs a docker command on the manager that must succeed, its words split at spaces.
    pub fn docker(&self, line: &str) -> String {
        self.ok("master", &docker_command(line))
    }

    /// Runs a docker command on a host that must fail; returns its error text.
    pub fn refused(&self, host: &str, line: &str) -> String {
        let ran = self.on(host, &docker_command(line));
        assert!(!ran.ok(), "docker {line} on {host} was not refused: {}", ran.text());
        ran.stderr
    }

    /// Creates a service that must converge.
    pub fn create(&self, line: &str) {
        self.converge(&format!("service create {line}"));
    }

    /// Like [`Self::docker`] for a command that changes one service, but returns when all its tasks run.
    ///
    /// Use `docker` if the case needs the CLI's output, the end of the old tasks, or a completed update.
    pub fn converge(&self, line: &str) {
        self.converge_command(&docker_command(line));
    }

    /// Like [`Self::converge`] for a whole command, which must not have `--quiet`.
    pub fn converge_command(&self, args: &[&str]) {
        if let Err(printed) = convergence::wait(self.spawn("master", args)) {
            panic!("{args:?} on master failed: {printed}");
        }
    }

    /// Asks for a page; an empty text if there is no answer.
    pub fn curl(&self, from: &str, url: &str) -> String {
        self.on(from, &["curl", "--silent", "--fail", "--max-time", "5", url]).stdout
    }

    /// Waits until a task of the image `whoami` answers at a URL.
    pub fn await_page(&self, from: &str, url: &str) {
        wait_for(url, || self.curl(from, url).contains("Hostname"));
    }

    /// Forms the swarm once; later calls find it formed.
    pub fn form(&self) {
        if self.manages("master") {
            return;
        }
        self.docker("swarm init --advertise-addr 10.20.20.100");
        self.apply_variant_to_swarm();
        HOSTS[1..].iter().for_each(|host| self.join(host));
        wait_for("three ready nodes", || self.ready_nodes() == 3);
    }

    /// Gives a new swarm the settings of this run. A case calls this after its own `docker swarm init`.
    pub fn apply_variant_to_swarm(&self) {
        if let Some(value) = variant::direct_routing() {
            self.set_direct_routing(Some(value));
        }
    }

    /// Runs a part of a case with direct routing on or off, and restores the setting of this run.
    ///
    /// The nodes learn of the change a moment later, but before they learn of a new task.
    pub fn with_direct_routing(&self, is_on: bool, part: impl FnOnce()) {
        self.set_direct_routing(Some(if is_on { "true" } else { "false" }));
        part();
        self.set_direct_routing(variant::direct_routing());
    }

    /// Sets `network.direct-routing`; `None` restores the default.
    pub fn set_direct_routing(&self, value: Option<&str>) {
        const NAME: &str = "network.direct-routing";
        let change = value.map_or(vec!["unset", NAME], |value| vec!["set", NAME, value]);
        self.ok("master", &[vec!["swarmnet", "settings"], change].concat());
    }

    /// Joins a host to the manager's swarm, as a worker.
    pub fn join(&self, host: &str) {
        let token = self.worker_token();
        self.ok(host, &["docker", "swarm", "join", "--token", &token, "10.20.20.100:2377"]);
    }

    /// Removes whatever services and unused networks a case left. Containers are killed: how they are asked
    /// to stop is for cases to try, and many here ignore it.
    pub fn remove_all_services(&self) {
        wait_for("no services", || {
            let Ok(services) = self.get::<Vec<Service>>("master", Socket::Daemon, "/services")
            else {
                return false;
            };
            let remove = |service: &Service| {
                self.api("master", &format!("DELETE /services/{}", service.id), "").0 == 200
            };
            services.iter().all(remove)
        });
        wait_for("no containers of tasks", || {
            HOSTS.map(|host| self.kill_task_containers(host)) == [0; HOSTS.len()]
        });
        self.remove_unused_networks();
    }

    pub fn remove_unused_networks(&self) {
        self.post("/networks/prune", "");
    }

    /// Returns how many containers there were.
    fn kill_task_containers(&self, host: &str) -> usize {
        let names = self.task_containers(host);
        std::thread::scope(|scope| {
            for name in &names {
                // The engine refuses this for a container that has ended meanwhile.
                let kill = format!("POST /containers/{name}/kill");
                scope.spawn(move || self.call(host, Socket::Engine, &kill, "").is_ok());
            }
        });
        names.len()
    }

    /// Returns the process of a host's engine.
    pub fn engine_pid(&self, host: &str) -> u32 {
        self.pids(host)[0]
    }

    /// Returns the process of a host's daemon.
    pub fn daemon_pid(&self, host: &str) -> u32 {
        self.pids(host)[1]
    }

    /// Returns the processes that the lab lists for a host.
    fn pids(&self, host: &str) -> Vec<u32> {
        let status = self.lab_ok(&["status"]);
        let of_host = |line: &&str| line.split_whitespace().next() == Some(host);
        let line = status.lines().find(of_host).unwrap();
        let pids = line.split("(pid ").skip(1).filter_map(|rest| rest.split(')').next());
        pids.map(|pid| pid.parse().unwrap()).collect()
    }

    /// Runs a command of the host in the network of a service's task.
    pub fn beside(&self, host: &str, service: &str, args: &[&str]) -> Ran {
        let pid = self.pid_of(host, service).to_string();
        self.on(host, &[&["nsenter", "-t", &pid, "-n"], args].concat())
    }

    /// Returns the address of a device of a service's task.
    pub fn address_in(&self, host: &str, service: &str, device: &str) -> Ipv4Addr {
        let ran = self.beside(host, service, &["ip", "-4", "-o", "address", "show", device]);
        let mut words = ran.stdout.split_whitespace().skip_while(|word| *word != "inet").skip(1);
        let prefix = words.next().unwrap_or_else(|| panic!("no {device}: {}", ran.text()));
        prefix.split('/').next().unwrap().parse().unwrap()
    }

    /// Prints the last command with its output and the ends of the daemons' logs, to explain a failure.
    pub fn show_logs(&self) {
        println!("--- the last command on {}: {}", self.name, self.last.lock().unwrap().trim_end());
        for host in HOSTS {
            let log = self.lab(&["logs", host, "daemon"]).stdout;
            let lines: Vec<&str> = log.lines().collect();
            println!("--- the last lines of {host}'s daemon");
            lines.iter().skip(lines.len().saturating_sub(25)).for_each(|line| println!("{line}"));
        }
    }

    /// Copies the whole logs of all hosts into the report.
    fn keep_logs(&self) {
        let folder = report::logs_of_this_thread();
        let status = self.lab(&["status"]).stdout;
        report::append(&format!("{folder}/status.txt"), &status);
        for host in status.lines().skip(1).filter_map(|line| line.split(' ').next()) {
            for log in ["daemon", "engine", "supervisor", "registry"] {
                let ran = self.lab(&["logs", host, log]);
                if !ran.stdout.is_empty() {
                    report::append(&format!("{folder}/{host}-{log}.log"), &ran.stdout);
                }
            }
        }
        println!("--- the whole logs: {}", report::folder().join(folder).display());
    }
}

impl Drop for Lab {
    /// A case that fails leaves its logs behind, and no lab.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.show_logs();
            self.keep_logs();
            if !is_kept() {
                drop(self.lab(&["down"]));
            }
        }
    }
}

fn docker_command(line: &str) -> Vec<&str> {
    std::iter::once("docker").chain(line.split(' ')).collect()
}

/// Returns whether the state was reached before the deadline.
///
/// A slow check is followed by an equally long pause, so that waiting cases do not saturate a busy machine.
pub fn until(reached: impl FnMut() -> bool) -> bool {
    poll(DEADLINE, POLL_PAUSE_MAX, reached)
}

/// Returns whether the state was reached within this time.
pub fn within(time: Duration, reached: impl FnMut() -> bool) -> bool {
    poll(time, POLL_PAUSE, reached)
}

fn poll(time: Duration, longest_pause: Duration, mut reached: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + time;
    while Instant::now() < deadline {
        let began = Instant::now();
        if reached() {
            return true;
        }
        std::thread::sleep(began.elapsed().clamp(POLL_PAUSE, longest_pause));
    }
    false
}

/// Waits for a state that must be reached.
#[track_caller]
pub fn wait_for(what: &str, reached: impl FnMut() -> bool) {
    assert!(until(reached), "not reached in {} s: {what}", DEADLINE.as_secs());
}

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "expected {part:?} in:\n{text}");
}
