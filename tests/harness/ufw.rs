//! Debian's ufw on a host of a lab, with its files in `/run`.

use super::lab::Lab;
use super::packages;

const COMMAND: &str = "PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=/run/ufw/usr/lib/python3/dist-packages \
                       /run/ufw/usr/sbin/ufw --rootdir=/run/ufw --datadir=/run/ufw";

/// Gives a host a disabled ufw, whose default policy denies.
pub fn install(lab: &Lab, host: &str) {
    let package = packages::unpacked("bookworm", "ufw");
    let rules = "cp usr/share/ufw/iptables/*.rules usr/share/ufw/ufw.conf etc/ufw/";
    let line = format!("cp -a {} /run/; cd /run/ufw; {rules}", package.display());
    lab.ok(host, &["sh", "-ec", &line]);
}

pub fn run(lab: &Lab, host: &str, arguments: &str) {
    lab.ok(host, &["sh", "-ec", &format!("{COMMAND} {arguments}")]);
}
