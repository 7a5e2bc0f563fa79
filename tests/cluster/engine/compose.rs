//! `docker compose` through the socket does what it does on the engine itself.

use std::collections::BTreeSet;
use std::path::Path;

use swarmnet_tests::harness::packages;

use crate::lab::{Lab, assert_contains, wait_for};

/// Three services on two networks, with ports, volumes and an order of starts.
const PROJECT: &str = "
name: shop
services:
  web:
    image: whoami
    ports: ['8090:80']
    networks: [front]
    depends_on: {api: {condition: service_healthy}}
  api:
    image: whoami
    networks:
      front: {aliases: [backend]}
      back: {ipv4_address: 172.30.77.9}
    volumes: ['files:/files', '/scratch']
    healthcheck: {test: [CMD, /usr/local/bin/whoami, healthcheck], interval: 1s}
  db:
    image: busybox
    command: [sleep, '100000']
    stop_signal: KILL
    networks: [back]
    volumes: ['files:/files:ro']
networks:
  front: {}
  back: {internal: true, ipam: {config: [{subnet: 172.30.77.0/24}]}}
volumes: {files: {}}
";

/// Where the commands go.
#[derive(Clone, Copy)]
enum Socket {
    Ours,
    Engine,
}

struct Compose<'a> {
    lab: &'a Lab,
    /// The docker CLI finds the plugin below its folder of settings.
    settings: &'a str,
    file: &'a str,
}

impl Compose<'_> {
    fn run(&self, socket: Socket, line: &str) -> String {
        let Compose { lab, settings, file } = self;
        let begin: &[&str] = match socket {
            Socket::Ours => &["exec", "node01", "--", "docker"],
            Socket::Engine => &["engine", "node01", "--"],
        };
        let compose = ["--config", settings, "compose", "--progress", "plain", "--file", file];
        let words: Vec<&str> =
            begin.iter().copied().chain(compose).chain(line.split(' ')).collect();
        lab.lab_ok(&words)
    }

    /// Brings the project up, looks at it, takes it down; returns what was seen.
    fn seen(&self, socket: Socket) -> Vec<String> {
        let run = |line: &str| self.run(socket, line);
        run("up --detach");
        let attached = "{{range $name, $of := .NetworkSettings.Networks}}{{$name}} \
                        {{len $of.Aliases}} {{with $of.IPAMConfig}}{{.IPv4Address}}{{end}}\n{{end}}\
                        {{range .Mounts}}{{.Type}} {{.Destination}} {{.RW}}\n{{end}}";
        let inspect = |name: &str| {
            let shown = self.lab.ok("node01", &["docker", "inspect", "--format", attached, name]);
            // The engine lists mounts in any order.
            let lines: BTreeSet<&str> = shown.lines().collect();
            format!("{lines:?}")
        };
        let seen = vec![
            run("ps --all --format {{.Service}}|{{.State}}|{{.Health}}|{{.Ports}}"),
            run("exec -T db ping -c 1 -W 5 api").lines().next().unwrap_or_default().to_owned(),
            run("exec -T api touch /files/from-api /scratch/x"),
            run("exec -T db ls /files"),
            run("logs --no-log-prefix db"),
            ["web", "api", "db"].map(|name| inspect(&format!("shop-{name}-1"))).concat(),
        ];
        wait_for("the published port answers", || {
            self.lab.curl("node01", "http://localhost:8090/").contains("Hostname")
        });
        run("up --detach");
        run("down --volumes --timeout 1");
        let left = "docker ps -aq --filter label=com.docker.compose.project=shop; \
                    docker network ls -q --filter name=shop_; docker volume ls -q --filter name=shop_";
        assert_eq!(self.lab.sh("node01", left).stdout, "");
        seen
    }
}

/// Returns a folder of settings with Debian's compose plugin in it.
fn settings(folder: &Path) -> String {
    let fetched = packages::unpacked("trixie", "docker-compose");
    let plugins = folder.join("cli-plugins");
    std::fs::create_dir(&plugins).unwrap();
    let plugin = fetched.join("usr/libexec/docker/cli-plugins/docker-compose");
    std::os::unix::fs::symlink(plugin.canonicalize().unwrap(), plugins.join("docker-compose"))
        .unwrap();
    folder.to_str().unwrap().to_owned()
}

pub(crate) fn works_as_on_the_engine(lab: &Lab) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("compose.yaml");
    std::fs::write(&file, PROJECT).unwrap();
    let settings = settings(folder.path());
    let compose = Compose { lab, settings: &settings, file: file.to_str().unwrap() };
    let (ours, engines) = (compose.seen(Socket::Ours), compose.seen(Socket::Engine));
    assert_eq!(ours, engines);
    assert_contains(&ours[0], "0.0.0.0:8090->80/tcp");
}
