//! The agent's contract for engines, on a real Docker Engine.

#[path = "../../../agent/src/engine/contract.rs"]
mod contract;

use std::path::PathBuf;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use swarmnet_agent::engine::{
    ContainerRequest, ContainerState, DockerEngine, EXIT_CODE_LOST, Engine, EngineError,
    EngineEvent, Health, KILLED, events,
};
use swarmnet_model::TaskId;
use swarmnet_tests::harness::engine::Engine as EngineVersion;

use crate::lab::{Lab, wait_for};
use contract::{EngineUnderTest, Incident};

const HOST: &str = "master";

struct RealEngine<'a> {
    lab: &'a Lab,
    client: DockerEngine,
    socket: PathBuf,
}

pub(crate) fn holds(version: EngineVersion) {
    let name = format!("contract-{}", version.release());
    let lab = Lab::on_engine(version, &name, &["--hosts", HOST, "--no-daemon"]);
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let engine = RealEngine { lab: &lab, client: DockerEngine::new(socket.clone()), socket };
    engine.stop_engine();
    engine.start_engine(false);
    tokio::runtime::Runtime::new().unwrap().block_on(contract::check(&engine));
    lab.stop();
}

impl EngineUnderTest for RealEngine<'_> {
    fn engine(&self) -> &dyn Engine {
        &self.client
    }

    fn disturb(&self, task: &TaskId, pid: i64, incident: Incident) {
        let root = PathBuf::from(format!("/proc/{pid}/root"));
        let end_by = |signal: Signal| {
            wait_for("the program handles signals", || root.join("ready").exists());
            kill(Pid::from_raw(pid.try_into().unwrap()), signal).unwrap();
            wait_for("the end of the process", || !root.exists());
        };
        let docker = |command: &[&str]| {
            self.lab.lab_ok(&[&["engine", HOST, "--"], command, &[task.as_str()]].concat());
        };
        match incident {
            Incident::Exit(code) => {
                std::fs::write(root.join("code"), code.to_string()).unwrap();
                end_by(Signal::SIGUSR1);
            }
            Incident::Kill => end_by(Signal::SIGKILL),
            Incident::OutOfMemory => end_by(Signal::SIGHUP),
            Incident::Pause => docker(&["pause"]),
            Incident::Unpause => docker(&["unpause"]),
            Incident::Restart => docker(&["restart"]),
            Incident::Remove => docker(&["rm", "--force"]),
        }
    }

    fn stop_engine(&self) {
        self.lab.lab_ok(&["stop", HOST, "engine"]);
    }

    fn start_engine(&self, has_live_restore: bool) {
        let address = format!("unix://{}", self.socket.display());
        let settings = serde_json::json!({"live-restore": has_live_restore, "hosts": [address]});
        self.lab
            .ok(HOST, &["sh", "-c", r#"echo "$0" >/etc/docker/lab.json"#, &settings.to_string()]);
        self.lab.lab_ok(&["start", HOST, "engine"]);
    }
}
