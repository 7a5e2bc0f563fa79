//! Programs that open one socket for their metrics or log lines and never look back: the service they
//! send to is updated, and has no tasks for a while.

use std::io::{BufRead as _, BufReader, Lines};
use std::net::UdpSocket;
use std::process::{Child, ChildStdout, ExitCode};
use std::time::{Duration, Instant};

use crate::lab::{DEADLINE, Lab, SLEEPER, wait_for};
use crate::support::vip_client::container;

/// First word on the command line that makes this binary such a program.
pub(crate) const SEND: &str = "send-for-ever";

const PAUSE: Duration = Duration::from_millis(100);

/// The program: `ADDRESS:PORT`; prints who answers, each time that is somebody else. Ends when nobody has
/// answered for long.
pub(crate) fn send_for_ever(words: &[String]) -> ExitCode {
    let [to] = words else { panic!("usage: {SEND} ADDRESS:PORT") };
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.connect(to).unwrap();
    socket.set_read_timeout(Some(PAUSE)).unwrap();
    let (mut last, mut heard) = (String::new(), Instant::now());
    let mut buffer = [0; 2_048];
    while heard.elapsed() < DEADLINE {
        // A program that does not care for errors.
        let _sent = socket.send(b"hits:1|c");
        if let Ok(length) = socket.recv(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..length]);
            let name = text.lines().find_map(|line| line.strip_prefix("Hostname: ")).unwrap();
            if name != last {
                println!("{name}");
                name.clone_into(&mut last);
            }
            heard = Instant::now();
        }
        std::thread::sleep(PAUSE);
    }
    ExitCode::FAILURE
}

/// One that runs, and those who answer.
struct Sender {
    program: Child,
    answered: Lines<BufReader<ChildStdout>>,
}

impl Sender {
    /// Starts one on a host; the words before it say where.
    fn start(lab: &Lab, host: &str, place: &[&str], to: &str) -> Self {
        let own = std::env::current_exe().unwrap();
        let words = [place, &[own.to_str().unwrap(), SEND, to]].concat();
        let mut program = lab.spawn(host, &words);
        let answered = BufReader::new(program.stdout.take().unwrap()).lines();
        Self { program, answered }
    }

    /// Waits until somebody else answers.
    fn next(&mut self) -> String {
        self.answered.next().expect("an answer to the same socket").unwrap()
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.program.kill().unwrap();
        self.program.wait().unwrap();
    }
}

pub(crate) fn reach_each_next_task_from_one_socket(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay front");
    lab.create(&format!(
        "--name sender --network front --constraint node.hostname==node02 {SLEEPER}"
    ));
    let place = "--constraint node.hostname==node01";
    lab.create(&format!("--name metrics --network front --publish 8096:80/udp {place} whoami"));
    let vip = format!("{}:80", lab.vip("metrics"));
    let pid = lab.pid_of("node02", "sender").to_string();
    let mut senders = [
        Sender::start(lab, "node02", &["nsenter", "-t", &pid, "-n"], &vip),
        // As the engine does with the lines of its GELF log driver.
        Sender::start(lab, "node02", &[], "127.0.0.1:8096"),
        Sender::start(lab, "node01", &[], "127.0.0.1:8096"),
    ];
    let mut all_reach = |when: &str| {
        let task = container(lab, "node01", "metrics");
        for sender in &mut senders {
            assert_eq!(sender.next(), task, "{when}");
        }
    };
    all_reach("at first");
    lab.converge("service update --force metrics");
    all_reach("after an update");
    lab.docker("service scale --detach metrics=0");
    wait_for("no task", || lab.task_containers("node01").is_empty());
    lab.converge("service scale metrics=1");
    all_reach("after a time without tasks");
}

/// First word on the command line that makes this binary ask all containers of its network.
pub(crate) const ASK_ALL: &str = "ask-all";

/// Sends a broadcast: `ADDRESS:PORT`; prints the host name of each container that answers in time.
pub(crate) fn ask_all(words: &[String]) -> ExitCode {
    let [to] = words else { panic!("usage: {ASK_ALL} ADDRESS:PORT") };
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.set_broadcast(true).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    socket.send_to(b"anybody?", to).unwrap();
    let mut buffer = [0; 2_048];
    while let Ok(length) = socket.recv(&mut buffer) {
        let text = String::from_utf8_lossy(&buffer[..length]);
        println!("{}", text.lines().find_map(|line| line.strip_prefix("Hostname: ")).unwrap());
    }
    ExitCode::SUCCESS
}

/// A program such as Hazelcast finds its peers by broadcast or multicast.
pub(crate) fn of_a_broadcast_reach_the_containers_of_a_network(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay --subnet 10.78.0.0/24 front");
    let network = "--network front --constraint node.hostname==node01";
    lab.create(&format!("--name asker {network} {SLEEPER}"));
    lab.create(&format!("--name near --replicas 3 {network} whoami"));
    lab.create("--name far --replicas 2 --network front --constraint node.hostname==node02 whoami");
    lab.create("--name other --constraint node.hostname==node02 whoami");
    let own = std::env::current_exe().unwrap();
    let ask = [own.to_str().unwrap(), ASK_ALL, "10.78.0.255:80"];
    let containers = |host: &str, service: &str| {
        let filter = format!("label=com.docker.swarm.service.name={service}");
        lab.lab_ok(&["engine", host, "--", "ps", "-q", "--filter", &filter])
    };
    let all = containers("node01", "near") + &containers("node02", "far");
    let sorted = |text: &str| {
        let mut names: Vec<_> = text.lines().map(str::to_owned).collect();
        names.sort();
        names
    };
    let answered = lab.beside("node01", "asker", &ask).stdout;
    assert_eq!(sorted(&answered), sorted(&all), "each one answers once");
}
