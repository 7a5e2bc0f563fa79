//! Real sockets that change their names.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use super::*;
use crate::config::engine_beside;

/// A machine with an engine and swarmnet.
struct Machine {
    dir: tempfile::TempDir,
    socket: DockerSocket,
    api: UnixListener,
    engine: UnixListener,
}

impl Machine {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let usual = dir.path().join("docker.sock");
        let paths = Paths { aside: engine_beside(&usual), usual, api: dir.path().join("api.sock") };
        let state_dir = dir.path().join("state");
        let api = UnixListener::bind(&paths.api).unwrap();
        let engine = UnixListener::bind(&paths.usual).unwrap();
        let socket = DockerSocket { paths, state_dir };
        Self { dir, socket, api, engine }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn settle(&self) {
        self.socket.settle(self.socket.chosen().unwrap()).unwrap();
    }

    fn choose(&self, holder: SocketHolder) {
        self.socket.choose(holder).unwrap();
        self.settle();
    }

    /// As an engine without systemd starts.
    fn restart_engine(&mut self) {
        fs::remove_file(&self.socket.paths.usual).unwrap();
        self.engine = UnixListener::bind(&self.socket.paths.usual).unwrap();
    }

    /// Checks who takes the connections at a path.
    fn expect(&self, path: &Path, listener: &UnixListener) {
        let stream = UnixStream::connect(path).unwrap();
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_ok(), "{} leads to another", path.display());
        drop(stream);
    }

    fn expect_taken(&self) {
        self.expect(&self.path("docker.sock"), &self.api);
        self.expect(&self.path("docker-engine.sock"), &self.engine);
    }

    fn expect_released(&self) {
        self.expect(&self.path("docker.sock"), &self.engine);
        self.expect(&self.path("docker-engine.sock"), &self.engine);
    }
}

#[test]
fn the_path_is_the_engines_until_it_is_taken_and_again_when_it_is_released() {
    let machine = Machine::new();
    machine.settle();
    machine.expect_released();
    for _ in 0..2 {
        machine.choose(SocketHolder::Swarmnet);
        machine.expect_taken();
        machine.choose(SocketHolder::Engine);
        machine.expect_released();
    }
    machine.choose(SocketHolder::Swarmnet);
    machine.socket.remove().unwrap();
    machine.expect(&machine.path("docker.sock"), &machine.engine);
    let mut left: Vec<_> = fs::read_dir(machine.dir.path()).unwrap().collect();
    left.sort_by_key(|entry| entry.as_ref().unwrap().file_name());
    let left = left.into_iter().map(|entry| entry.unwrap().file_name()).collect::<Vec<_>>();
    assert_eq!(left, ["api.sock", "docker.sock", "state"]);
}

#[test]
fn the_path_keeps_its_mode() {
    let machine = Machine::new();
    let usual = machine.path("docker.sock");
    let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
    fs::set_permissions(&usual, Permissions::from_mode(0o600)).unwrap();
    machine.choose(SocketHolder::Swarmnet);
    assert_eq!(mode(&usual), 0o600, "nobody reaches the engine who could not before");
    fs::set_permissions(&usual, Permissions::from_mode(0o660)).unwrap();
    machine.choose(SocketHolder::Engine);
    assert_eq!(mode(&usual), 0o660);
}

#[test]
fn an_engine_that_starts_again_is_moved_aside_again() {
    let mut machine = Machine::new();
    machine.choose(SocketHolder::Swarmnet);
    machine.restart_engine();
    machine.settle();
    machine.expect_taken();
    machine.choose(SocketHolder::Engine);
    machine.restart_engine();
    machine.settle();
    machine.expect_released();
}

#[test]
fn an_engine_that_starts_together_with_the_daemon_can_bind() {
    let mut machine = Machine::new();
    machine.socket.choose(SocketHolder::Swarmnet).unwrap();
    fs::remove_file(machine.path("docker.sock")).unwrap();
    machine.socket.start();
    machine.engine = UnixListener::bind(machine.path("docker.sock")).unwrap();
    machine.socket.start();
    machine.expect_taken();
}

#[test]
fn a_socket_that_an_earlier_swarmnet_left_is_not_taken_for_the_engines() {
    let mut machine = Machine::new();
    machine.choose(SocketHolder::Swarmnet);
    for old_one_is_still_held in [false, true] {
        fs::remove_file(machine.path("api.sock")).unwrap();
        let fresh = UnixListener::bind(machine.path("api.sock")).unwrap();
        let old = mem::replace(&mut machine.api, fresh);
        let _held = old_one_is_still_held.then_some(old);
        machine.settle();
        machine.expect_taken();
    }
}

#[test]
fn a_file_in_the_way_is_left_alone_and_named() {
    let machine = Machine::new();
    machine.choose(SocketHolder::Swarmnet);
    fs::remove_file(machine.path("docker.sock")).unwrap();
    fs::create_dir(machine.path("docker.sock")).unwrap();
    let error = machine.socket.settle(SocketHolder::Swarmnet).unwrap_err().to_string();
    assert!(error.ends_with("docker.sock is in the way: it is not a socket"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_name_that_is_missing_is_given_again_but_not_at_once() {
    let machine = Machine::new();
    machine.choose(SocketHolder::Swarmnet);
    let stop = CancellationToken::new();
    let usual = machine.path("docker.sock");
    let keeping = machine.socket.clone().keep(AtEnd::Ends, stop.clone());
    let removing = async {
        sleep(POLL_INTERVAL * 2).await;
        fs::remove_file(&usual).unwrap();
        sleep(POLL_INTERVAL * (POLLS_OTHERWISE / 2)).await;
        assert!(!usual.exists(), "an engine that starts could not bind");
        sleep(POLL_INTERVAL * POLLS_OTHERWISE).await;
        machine.expect_taken();
        stop.cancel();
    };
    tokio::join!(keeping, removing);
    machine.expect_released();
}
