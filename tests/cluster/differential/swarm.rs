//! One of the two swarms, as a client of `/var/run/docker.sock` on the manager sees it.

use serde_json::Value;
use swarmnet_tests::harness::lab::Ran;

use crate::lab::Lab;

/// Client and URL of the API, in the newest version of the lab's engine.
const CURL: &str = "curl -s --unix-socket /var/run/docker.sock";
const API: &str = "http://docker/v1.51";

pub(super) struct Swarm(pub(super) Lab);

impl Swarm {
    /// Runs a shell line, with `input` as `$0`.
    fn sh_with(&self, line: &str, input: &str) -> Ran {
        self.0.on("master", &["sh", "-c", &format!("unset DOCKER_HOST; {line}"), input])
    }

    pub(super) fn sh(&self, line: &str) -> Ran {
        self.sh_with(line, "sh")
    }

    /// Runs a shell script in a container of the manager's host.
    pub(super) fn inside(&self, container: &str, script: &str) -> String {
        self.sh_with(&format!("docker exec {container} sh -c \"$0\""), script).stdout
    }

    pub(super) fn get(&self, path: &str) -> Value {
        serde_json::from_str(&self.sh(&format!("{CURL} -g '{API}{path}'")).stdout)
            .unwrap_or_default()
    }

    /// Returns status and body of the answer.
    pub(super) fn post(&self, path: &str, body: &Value) -> (u16, String) {
        let line = format!("{CURL} -w ' %{{http_code}}' --json \"$0\" '{API}{path}'");
        let answer = self.sh_with(&line, &body.to_string()).stdout;
        let (text, status) = answer.rsplit_once(' ').unwrap();
        (status.parse().unwrap(), text.trim().to_owned())
    }

    /// Returns the tasks of a service, the oldest first.
    pub(super) fn tasks(&self, service: &str) -> Vec<Value> {
        let listed = self.get(&format!("/tasks?filters={{%22service%22:[%22{service}%22]}}"));
        let mut tasks = listed.as_array().cloned().unwrap_or_default();
        tasks.sort_by_key(|task| task["CreatedAt"].to_string());
        tasks
    }

    /// Returns fact lines about a port of the manager's host.
    pub(super) fn port(&self, port: u16) -> String {
        let ask = |at: &str| {
            format!("curl -s -m 2 -o /dev/null -w '%{{http_code}}' {at}:{port}/hostname")
        };
        let outside = self.0.sh("client", &ask("10.20.20.100")).stdout;
        let own = self.sh(&format!(
            "echo from its host = $({}) $({}); echo listener = $(ss -Hltn sport = :{port} | grep -cm 1 .); \
             echo filter = $(docker ps -q --filter publish={port} | wc -l)",
            ask("127.0.0.1"),
            ask("10.20.20.100"),
        ));
        format!("from outside = {outside}\n{}", own.stdout)
    }
}
