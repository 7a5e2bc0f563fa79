//! The commands of README.md and `docs/`, block for block: each must work where a reader would type it.
//!
//! `vagrant/test.sh` runs the blocks that need apt or systemd, on hosts that have them.

use std::cell::RefCell;

use crate::lab::{HOSTS, Lab, assert_contains, binaries, wait_for};
use crate::support::console;

const PAGES: &[&str] = &[
    "README.md",
    "docs/reference/installation.md",
    "docs/concepts/compose.md",
    "docs/concepts/dns.md",
    "docs/concepts/ipv6.md",
    "docs/concepts/ports.md",
    "docs/concepts/security.md",
    "docs/reference/migration.md",
    "docs/concepts/networking.md",
    "docs/concepts/operations.md",
    "docs/concepts/services.md",
    "docs/concepts/images.md",
    "docs/concepts/volumes.md",
    "docs/reference/status.md",
];
const ON_WHOLE_MACHINES: &str =
    concat!(include_str!("../../../vagrant/test.sh"), include_str!("../../../vagrant/setup.sh"));
/// Blocks that run elsewhere, by how they begin.
const ELSEWHERE: &[(&str, &str)] = &[
    ("git clone", "CI runs its `make test`; the rest runs by hand"),
    ("docker service create --detach --name backup", "labels_run_jobs_by_the_clock"),
    ("swarmnet volume export --from", "volume_backups_restore_in_place_and_warn"),
    ("docker swarm init --force-new-cluster", "nodes_that_manage_may_be_lost"),
];
/// What a reader writes in another way, and the lab's way.
const OWN_WORDS: &[(&str, &str)] = &[
    ("10.0.0.1", "10.20.20.100"),
    ("192.168.1.", "10.20.20."),
    ("docker run ", "docker run --detach "),
    ("pihole/pihole", "nginx"),
];

/// Returns the commands of all `sh` blocks, each with its page.
fn blocks() -> impl Iterator<Item = (&'static str, String)> {
    PAGES.iter().flat_map(|page| {
        let text = console::read(page);
        let blocks = text.split("```sh\n").skip(1);
        let commands = |block: &str| {
            let lines = block.lines().take_while(|line| line.trim() != "```");
            lines.map(|line| line.trim_start().to_owned() + "\n").collect()
        };
        blocks.map(|block| (*page, commands(block))).collect::<Vec<_>>()
    })
}

struct Reader<'a> {
    lab: &'a Lab,
    folder: String,
    /// The blocks that have run.
    done: RefCell<Vec<(&'static str, String)>>,
}

impl Reader<'_> {
    /// Types the block that begins like this; returns what it prints.
    fn types(&self, host: &str, page: &str, begins: &str) -> String {
        self.types_as(host, page, begins, |commands| commands)
    }

    fn types_as(
        &self,
        host: &str,
        page: &str,
        begins: &str,
        own: impl FnOnce(String) -> String,
    ) -> String {
        let found = blocks().find(|(of, commands)| *of == page && commands.starts_with(begins));
        let (page, block) = found.unwrap_or_else(|| panic!("{page} has no block {begins:?}"));
        let replace = |text: String, (from, to): &(&str, &str)| text.replace(from, to);
        let commands = own(OWN_WORDS.iter().fold(block.clone(), replace));
        println!("  {page} on {host}: {}", commands.trim());
        let (folder, programs) = (&self.folder, binaries());
        let place = format!("set -e; cd {folder}; PATH={}:$PATH", programs.display());
        let ran = self.lab.sh(host, &format!("{place}\n{commands}"));
        assert!(ran.ok(), "{page}: {commands}\nprints\n{}", ran.text());
        self.done.borrow_mut().push((page, block));
        ran.text()
    }

    /// Fails if a block of a page has not run here and runs nowhere else.
    fn has_typed_all(&self) {
        let done = self.done.borrow();
        for (page, block) in blocks() {
            let named = format!("block {page} \"");
            let named =
                ON_WHOLE_MACHINES.split(&named).skip(1).filter_map(|it| it.split('"').next());
            let mut elsewhere = ELSEWHERE.iter().map(|(begins, _)| *begins).chain(named);
            let runs = done.contains(&(page, block.clone()))
                || elsewhere.any(|begins| block.starts_with(begins));
            assert!(runs, "no test runs this block of {page}:\n{block}");
        }
    }
}

pub(crate) fn commands_work(lab: &Lab) {
    for host in HOSTS.into_iter().rev() {
        lab.on(host, &["docker", "swarm", "leave", "--force"]);
    }
    let folder = tempfile::tempdir().unwrap();
    let stack = "services: {app: {image: nginx}}\n";
    std::fs::write(folder.path().join("stack.yml"), format!("version: '3.8'\n{stack}")).unwrap();
    let folder = folder.path().display().to_string();
    let reader = Reader { lab, folder, done: RefCell::default() };

    let told = reader.types("master", "docs/reference/installation.md", "docker swarm init");
    let join = told.lines().find(|line| line.contains("docker swarm join --token")).expect(&told);
    for host in &HOSTS[1..] {
        assert!(lab.sh(host, join).ok());
    }
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    reader.types("node01", "docs/reference/status.md", "swarmnet debug verify");
    types_about_connections(&reader);
    types_about_services(&reader);
    types_about_networks(&reader);
    types_about_managers(&reader);
    reader.has_typed_all();
}

fn types_about_connections(reader: &Reader<'_>) {
    let lab = reader.lab;
    let page = "docs/reference/status.md";
    lab.docker("network create --driver overlay shop");
    lab.create("--name db --network shop alpine httpd -f -p 5432");
    lab.create("--name web --network shop nginx");
    wait_for("the program listens", || {
        let trace = format!("{}/swarmnet debug trace web db:5432", binaries().display());
        lab.sh("master", &trace).ok()
    });
    reader.types("master", page, "swarmnet debug trace");
    assert_contains(&reader.types("master", page, "swarmnet debug task"), "running");
    lab.docker("service rm db web");
    wait_for("the network is free", || lab.sh("master", "docker network rm shop").ok());
}

fn types_about_services(reader: &Reader<'_>) {
    reader.lab.create("--name web nginx");
    // No terminal here.
    let ends = |block: String| block.replace("exec -it web.1 sh", "exec web.1 true");
    reader.types_as("master", "docs/concepts/operations.md", "docker exec -it web.1 sh", ends);
    reader.types("master", "docs/concepts/services.md", "docker service update --label-add");
    reader.types("master", "docs/concepts/ports.md", "docker service update --label-add");
    reader.types("master", "docs/concepts/services.md", "docker stack deploy");
    reader.lab.docker("stack rm shop");
    reader.lab.docker("tag nginx shop-web:7");
    reader.types("master", "docs/concepts/images.md", "swarmnet image push");
    let there = |block: String| block + "docker node ls";
    reader.types_as("master", "docs/reference/installation.md", "export DOCKER_HOST=", there);
}

fn types_about_networks(reader: &Reader<'_>) {
    let lab = reader.lab;
    let page = "docs/concepts/networking.md";
    let container = reader.types("master", page, "docker network create --driver overlay");
    let container = container.lines().last().unwrap();
    lab.docker(&format!("rm --force {container}"));
    lab.create("--name backup nginx");
    reader.types("master", page, "docker service update --label-add swarmnet.bandwidth");
    lab.docker("service rm backup");
    for (host, range) in HOSTS.iter().zip(["208", "224", "240"]) {
        let own_range = |block: String| block.replace("208/28", &format!("{range}/28"));
        reader.types_as(host, page, "docker network create --config-only", own_range);
    }
    reader.types("master", page, "docker network create -d macvlan");
    lab.docker("service rm pihole");
    wait_for("the network is free", || lab.on("master", &["docker", "network", "rm", "lan"]).ok());
    for host in HOSTS {
        wait_for("its configuration is free", || {
            lab.on(host, &["docker", "network", "rm", "lan-config"]).ok()
        });
    }
}

fn types_about_managers(reader: &Reader<'_>) {
    let lab = reader.lab;
    let page = "docs/concepts/operations.md";
    assert_contains(&reader.types("master", page, "docker swarm update --autolock"), "SWMKEY-");
    lab.docker("swarm update --autolock=false");
    reader.types("master", page, "docker swarm ca --rotate");

    let file = format!("{}/swarm.backup", reader.folder);
    let program = binaries().join("swarmnet").display().to_string();
    let told = lab.ok("master", &[&program, "backup", &file]);
    let key = told.split_whitespace().find(|word| word.starts_with("SWNKEY-")).expect(&told);
    reader.types("master", "docs/reference/installation.md", "docker swarm leave --force");
    reader.types_as("master", page, "swarmnet restore", |block| {
        format!("echo {key} | {}", block.replace("/var/backups/swarm.backup", &file))
    });
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    // The block for leaving has released the socket, which later cases in this lab use.
    lab.ok("master", &[&program, "docker-socket", "take"]);
}
