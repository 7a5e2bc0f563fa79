//! The network that `swarmnet setup` chooses in the lab's cloud. The lab stands in for SSH, systemd and the installer;
//! `make test-setup` has the real ones.
#![expect(clippy::disallowed_methods, reason = "runs the command as an administrator would")]

use std::process::{Command, Stdio};

use swarmnet_tests::harness::engine::Engine;
use tempfile::TempDir;

use crate::lab::{HOSTS, Lab, assert_contains, binaries};
use crate::platforms::products::swarmnet;

/// Writes the stand-ins; `$0` is the command of the lab. All hosts of a lab have one boot id.
const STAND_INS: &str = r#"cat >ssh <<END
#!/bin/sh
while [ "\$1" != -- ]; do shift; done
[ -n "\$3" ] || exit 0
[ "\$2" != root@master ] || { echo 'Please login as the user "ubuntu" rather than the user "root".'; exit 142; }
[ \$(printf '%s\n' "\$3" | wc -l) = 1 ] || { echo Unmatched quote >&2; exit 1; }
exec $0 exec "\$2" -- sh -c 'export PATH=$PWD:\$PATH SSH_CONNECTION="- - \$(ip route get 192.0.2.1 | grep -Po "src \K\S+") 22"; sh -c "\$0"' \\
    "\$(printf %s "\$3" | sed s,/proc/sys/kernel/random/boot_id,/etc/hostname,)"
END
printf '#!/bin/sh\n[ "$1" = --quiet ] || echo active\n' >systemctl
echo '[ "$1" != --describe ] || printf "suffix=.deb\ninstalled=1\n"' >install.sh
echo package >swarmnet_1.deb
chmod +x ssh systemctl
sha256sum install.sh swarmnet_1.deb >SHA256SUMS"#;

pub(crate) struct Administrator(TempDir);

impl Administrator {
    pub(crate) fn new(lab: &Lab) -> Self {
        let (folder, program) = (tempfile::tempdir().unwrap(), binaries().join("swarmnet-lab"));
        let command = format!("{} --name {}", program.display(), lab.name());
        assert!(
            Command::new("sh")
                .args(["-ec", STAND_INS, &command])
                .current_dir(&folder)
                .status()
                .unwrap()
                .success()
        );
        Self(folder)
    }

    /// Runs a shell line, checks whether it succeeds, and returns its output.
    #[track_caller]
    pub(crate) fn types(&self, line: &str, succeeds: bool) -> String {
        let path = format!(
            "{}:{}:{}",
            self.0.path().display(),
            binaries().display(),
            std::env::var("PATH").unwrap()
        );
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("{line} 2>&1")])
            .env("PATH", path)
            .current_dir(&self.0)
            .stdin(Stdio::null());
        let output = shell.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.success(), succeeds, "{line}:\n{text}");
        text
    }
}

fn addresses(lab: &Lab) -> [String; 3] {
    HOSTS.map(|host| {
        lab.ok(host, &["docker", "info", "--format", "{{.Swarm.NodeAddr}}"]).trim().to_owned()
    })
}

/// Lets the cloud's router drop packets, until the table `fault` is deleted.
pub(crate) fn block(lab: &Lab, rule: &str) {
    let chain = format!("chain c {{ type filter hook forward priority 0; {rule} drop; }}");
    lab.switch_nft(&format!("add table ip fault {{ {chain}; }}"));
}

pub(crate) fn prefers_the_private_network(engine: Engine) {
    let lab = &Lab::on_engine(engine, "setup", &["--cloud"]);
    let admin = Administrator::new(lab);
    assert_contains(
        &admin.types("swarmnet setup root@master", false),
        "Please login as the user \"ubuntu\"",
    );
    for (rule, port) in [("tcp dport 2377", "2377/tcp"), ("udp dport 4789", "4789/udp")] {
        block(lab, rule);
        let said = admin.types("swarmnet setup master node01", false);
        assert_contains(&said, &format!("✗ {port} is blocked from"));
        assert_contains(&said, "nothing was changed");
        lab.switch_nft("delete table ip fault");
    }
    assert_eq!(addresses(lab), ["", "", ""]);
    admin.types("swarmnet setup master node01", true);
    let said = admin.types("swarmnet setup --advertise-addr eth0 master node01 node02", false);
    assert_contains(
        &said,
        "master is a node at 10.20.20.100, which --advertise-addr eth0 does not match",
    );
    admin.types("swarmnet setup master node02", true);
    assert_eq!(addresses(lab), HOSTS.map(crate::lab::address));
    assert!(!swarmnet(lab, "master", "status").contains("encrypt"));

    for host in HOSTS.iter().rev() {
        lab.ok(host, &["sh", "-ec", "docker swarm leave --force; ip address flush dev eth1; ip address del $0/16 dev eth0", &crate::lab::address(host).replace("10.20.20", "10.19.0")]);
    }
    tests_the_ports_that_public_addresses_use(lab, &admin);
    lab.stop();
}

/// The first join is refused on every kernel: for its port, or for the lack of WireGuard.
fn tests_the_ports_that_public_addresses_use(lab: &Lab, admin: &Administrator) {
    const SETUP: &str = "swarmnet setup master node01";
    block(lab, "udp dport { 4789, 7946 }");
    let said = admin.types(SETUP, false);
    assert_contains(&said, "no firewall blocks 2377/tcp between 203.0.113.110 and 203.0.113.100");
    assert_contains(&said, "its address 203.0.113.110 is public");
    assert_contains(&said, "`swarmnet settings set network.encryption never` on a manager.");
    assert_eq!(addresses(lab), ["203.0.113.100", "", ""]);

    lab.ok("master", &["swarmnet", "settings", "set", "network.encryption", "never"]);
    assert_contains(&admin.types(SETUP, false), "✗ 4789/udp is blocked from");
    lab.switch_nft("delete table ip fault");
    admin.types(SETUP, true);
    assert_eq!(addresses(lab), ["203.0.113.100", "203.0.113.110", ""]);
}
