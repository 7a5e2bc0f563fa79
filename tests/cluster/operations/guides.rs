//! The commands of `docs/getting-started` and `docs/guides`. The guides for HTTPS, a migration and a node's replacement run in the cases
//! of those subjects; `tests/tidy` checks that no block is left out.

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::packages;

use crate::lab::{HOSTS, Lab, SLEEPER, address, wait_for};
use crate::operations::setup::Administrator;
use crate::services::projects::Project;
use crate::support::console;
use crate::volumes::recipes::init_restic;

/// Offers the version of the running daemons, which differs from the one that the stand-in installer reports.
const OFFER_UPGRADE: &str = r#"mv swarmnet_1.deb "swarmnet_$(swarmnet --version | cut -d ' ' -f 2).deb" &&
    sha256sum install.sh swarmnet_*.deb >SHA256SUMS"#;

/// Runs a guide's `swarmnet setup` with stand-ins for SSH and the installer, and compares its `text` block.
fn compare_setup(administrator: &Administrator, page: &str) {
    let guide = console::read(page).replace("root@", "");
    let command = guide.lines().find_map(|line| line.strip_prefix("./")).unwrap();
    let block = guide.lines().skip_while(|line| *line != "```text").skip(1);
    let shown = Vec::from_iter(block.take_while(|line| *line != "```"));
    let printed = administrator.types(command, true);
    assert!(console::are_shown(&shown, &Vec::from_iter(printed.lines())), "{page}:\n{printed}");
}

pub(crate) fn install_upgrade_and_uninstall(engine: Engine) {
    let lab = &Lab::on_engine(engine, "guides", &[]);
    let administrator = &Administrator::new(lab);
    compare_setup(administrator, "docs/getting-started/install.md");
    console::follow(lab, "docs/getting-started/install.md");
    administrator.types(OFFER_UPGRADE, true);
    compare_setup(administrator, "docs/guides/upgrade.md");
    console::follow(lab, "docs/guides/upgrade.md");
    lab.docker("node demote node02");
    wait_for("node02 is a worker", || !lab.sh("node02", "docker node ls").ok());
    console::follow(lab, "docs/guides/uninstall.md");
    lab.stop();
}

pub(crate) fn deploy_a_compose_project(lab: &Lab) {
    const COMPOSE_PLUGIN: &str = "DOCKER_CONFIG=/run/cli";
    Project::new(lab);
    let directory = tempfile::tempdir().unwrap();
    console::follow_in(lab, "docs/guides/deploy-compose.md", directory.path(), COMPOSE_PLUGIN);
    lab.remove_all_services();
    console::follow_in(lab, "README.md", directory.path(), COMPOSE_PLUGIN);
}

pub(crate) fn restore_and_reboot_a_database(lab: &Lab) {
    lab.lab_ok(&["image", "postgres"]);
    // The database then starts on the emptier node01, as the guide shows.
    lab.create(&format!("--name other --mode global --constraint node.hostname==node02 {SLEEPER}"));
    let directory = tempfile::tempdir().unwrap();
    let variables = init_restic(lab, directory.path());
    console::follow_in(lab, "docs/guides/database.md", directory.path(), &variables);
    lab.docker("service rm other");
    lab.ok("master", &["swarmnet", "volume", "move", "shop_data", "node02"]);
    console::follow(lab, "docs/guides/maintenance.md");
}

pub(crate) fn monitor_and_alert(lab: &Lab) {
    for host in &HOSTS[1..] {
        lab.set_options(host, &format!("metrics-addr = \"{}:9324\"", address(host)));
    }
    let programs = packages::unpacked("bookworm", "prometheus").join("usr/bin");
    let path = format!("PATH=$PATH:{}", programs.display());
    let directory = tempfile::tempdir().unwrap();
    console::follow_in(lab, "docs/guides/monitoring.md", directory.path(), &path);
}

pub(crate) fn tune_the_network(lab: &Lab) {
    // The guide's reader has interfaces without tunnel offload, and a switch that carries jumbo frames.
    for host in HOSTS {
        lab.ok(host, &["ethtool", "--features", "eth0", "tx-udp_tnl-segmentation", "off"]);
        let port = lab.on_switch(&["ip", "link", "set", "dev", host, "mtu", "9000"]);
        assert!(port.ok(), "{}", port.text());
    }
    console::follow(lab, "docs/guides/tune-network.md");
}

pub(crate) fn troubleshoot_and_restrict_traffic(lab: &Lab) {
    console::follow(lab, "docs/guides/troubleshooting.md");
    console::follow(lab, "docs/guides/restrict-traffic.md");
}
