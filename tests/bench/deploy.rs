//! What an operator waits for, against Docker Swarm: the deploy of a stack, and a rolling update.

use std::time::{Duration, Instant};

use swarmnet_tests::harness::lab::{HOSTS, Lab, wait_for};

use crate::figures::Samples;
use crate::many::{API_SOCKET, ENGINE_SOCKET};
use crate::peers::DockerSwarm;
use crate::report::{Row, Unit};

/// A deployment is short, and its time varies much.
const DEPLOY_ROUNDS: usize = 12;
const UPDATE_ROUNDS: usize = 6;
const SERVICES: usize = 30;
/// Both swarms are asked with the same pause.
const PAUSE: Duration = Duration::from_millis(100);
const DEADLINE: Duration = Duration::from_secs(180);
const CREATE: &str = "docker service create --detach --no-resolve-image --name rolling --replicas 10 \
    --update-parallelism 2 --update-monitor 1s --publish 8083:80 --stop-signal KILL \
    --health-cmd 'nc 127.0.0.1 80' --health-interval 1s busybox httpd -f";

struct Swarm<'a> {
    lab: &'a Lab,
    socket: &'static str,
}

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let docker = DockerSwarm::form(&HOSTS);
    let ours = Swarm { lab, socket: API_SOCKET };
    let peer = Swarm { lab: &docker.lab, socket: ENGINE_SOCKET };
    let in_turns =
        |name: &str, condition: &str, rounds: usize, sample: &dyn Fn(&Swarm<'_>) -> Duration| {
            let mut row = Row::new(
                format!("{name} / Docker Swarm"),
                Unit::Milliseconds,
                Samples::new(),
                Samples::new(),
            );
            row.conditions.push(condition.to_owned());
            for _ in 0..rounds {
                row.ours.push(sample(&ours).as_secs_f64() * 1e3);
                row.peer.push(sample(&peer).as_secs_f64() * 1e3);
            }
            row
        };
    vec![
        in_turns(
            "stack of 30 services",
            "one task each, on the stack's overlay network",
            DEPLOY_ROUNDS,
            &|swarm| swarm.deploy(),
        ),
        in_turns("rolling update of 10 replicas", CREATE, UPDATE_ROUNDS, &|swarm| swarm.update()),
    ]
}

impl Swarm<'_> {
    fn run(&self, line: &str) -> String {
        let line = format!("export DOCKER_HOST=unix://{}; {line}", self.socket);
        self.lab.ok("master", &["sh", "-ec", &line])
    }

    /// Waits until the list of services has a text so many times.
    fn await_listed(&self, text: &str, count: usize) {
        let began = Instant::now();
        let list = ["curl", "-s", "--unix-socket", self.socket, "localhost/services?status=true"];
        while self.lab.ok("master", &list).matches(text).count() != count {
            assert!(began.elapsed() < DEADLINE, "the services do not reach {text}");
            std::thread::sleep(PAUSE);
        }
    }

    fn await_removal(&self) {
        wait_for("no container or network of the last round", || {
            HOSTS.iter().all(|host| self.lab.task_containers(host).is_empty())
                && !self.run("docker network ls").contains("deploy_default")
        });
    }

    fn deploy(&self) -> Duration {
        let services: String =
            (0..SERVICES).map(|index| format!("  s{index}: {{image: whoami}}\n")).collect();
        let began = Instant::now();
        self.run(&format!("echo \"version: '3.8'\nservices:\n{services}\" | docker stack deploy --resolve-image never -c - deploy"));
        self.await_listed(r#""RunningTasks":1"#, SERVICES);
        let time = began.elapsed();
        self.run("docker stack rm deploy");
        self.await_removal();
        time
    }

    fn update(&self) -> Duration {
        self.run(CREATE);
        self.await_listed(r#""RunningTasks":10"#, 1);
        let began = Instant::now();
        self.run("docker service update --detach --force rolling");
        self.await_listed(r#""State":"completed""#, 1);
        let time = began.elapsed();
        self.run("docker service rm rolling");
        self.await_removal();
        time
    }
}
