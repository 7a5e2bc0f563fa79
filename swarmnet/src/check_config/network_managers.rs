//! Finds the network managers of this host, and checks whether they leave swarmnet's interfaces alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::judge::Finding;
use crate::network_managers::{MANAGERS, NetworkManager, dhcpcd};

/// Files with the process id of a dhcpcd for all interfaces. One for a single interface, as ifupdown starts it,
/// has another file.
const DHCPCD_PID_FILES: [&str; 2] = ["/run/dhcpcd/pid", "/run/dhcpcd.pid"];
/// Links by which systemd and OpenRC start dhcpcd for all interfaces at boot.
const DHCPCD_SERVICES: [&str; 2] =
    ["/etc/systemd/system/multi-user.target.wants/dhcpcd.service", "/etc/runlevels/default/dhcpcd"];

/// Network managers of a host.
#[derive(Clone, Debug, Default)]
pub(super) struct NetworkManagers {
    running: Vec<RunningManager>,
    /// Configuration of a dhcpcd that runs or starts at boot; empty if it cannot be read.
    dhcpcd: Option<String>,
}

#[derive(Clone, Debug)]
struct RunningManager {
    manager: &'static NetworkManager,
    file: OurFile,
    /// First of our interfaces that it manages now.
    managed: Option<String>,
}

/// State of swarmnet's file in the configuration of a manager.
#[derive(Clone, Debug)]
enum OurFile {
    Missing,
    Intact(PathBuf),
    Changed(PathBuf),
}

impl NetworkManagers {
    /// Reads the state of the managers. `own_interfaces` has the names of our interfaces by index.
    pub(super) fn observe(own_interfaces: &BTreeMap<u32, String>) -> Self {
        let processes = process_names();
        let running = MANAGERS.into_iter().filter(|manager| processes.contains(manager.process));
        let exists = |path: &&str| Path::new(path).exists();
        let has_dhcpcd = DHCPCD_SERVICES.iter().any(exists)
            || (processes.contains("dhcpcd") && DHCPCD_PID_FILES.iter().any(exists));
        Self {
            running: running
                .map(|manager| RunningManager::observe(manager, own_interfaces))
                .collect(),
            dhcpcd: has_dhcpcd
                .then(|| fs::read_to_string(dhcpcd::CONFIGURATION).unwrap_or_default()),
        }
    }

    /// Returns a finding for each manager.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let running = self.running.iter().map(RunningManager::finding);
        running.chain(self.dhcpcd.as_deref().map(dhcpcd_finding)).collect()
    }

    /// Leaves out the managers that lack only the file which the installation brings.
    pub(super) fn ignore_missing_files(&mut self) {
        self.running.retain(|running| !matches!(running.file, OurFile::Missing));
    }
}

impl RunningManager {
    fn observe(manager: &'static NetworkManager, own_interfaces: &BTreeMap<u32, String>) -> Self {
        let file = match manager.effective_file(Path::new("/")) {
            None => OurFile::Missing,
            Some(path) if fs::read_to_string(&path).is_ok_and(|text| text == manager.content) => {
                OurFile::Intact(path)
            }
            Some(path) => OurFile::Changed(path),
        };
        let is_managed = |index: u32| {
            let state = fs::read_to_string(format!("{}/{index}", manager.state_directory));
            state.is_ok_and(|text| text.lines().any(|line| line.starts_with(manager.managed_line)))
        };
        let managed = own_interfaces.iter().find(|(index, _)| is_managed(**index));
        Self { manager, file, managed: managed.map(|(_, name)| name.clone()) }
    }

    fn finding(&self) -> Finding {
        let NetworkManager { name, file, reload_command, release_command, .. } = self.manager;
        match (&self.file, &self.managed) {
            (OurFile::Missing, _) => Finding::warning(
                format!(
                    "{name} may configure swarmnet's interfaces, because /usr/lib/{file} is missing"
                ),
                format!("install the package, or start the daemon, then: {reload_command}"),
            ),
            (OurFile::Changed(path), _) => Finding::warning(
                format!(
                    "{name} may configure swarmnet's interfaces, because {} differs from the file of this release",
                    path.display()
                ),
                format!("remove the file, or reinstall the package, then: {reload_command}"),
            ),
            (OurFile::Intact(path), Some(interface)) => Finding::warning(
                format!("{name} manages {interface}, and may delete its addresses and routes"),
                format!(
                    "{release_command}   # if this remains, another file overrides {}",
                    path.display()
                ),
            ),
            (OurFile::Intact(path), None) => Finding::good(format!(
                "{name} has a file that excludes swarmnet's interfaces: {}",
                path.display()
            )),
        }
    }
}

fn dhcpcd_finding(configuration: &str) -> Finding {
    let path = dhcpcd::CONFIGURATION;
    if dhcpcd::excludes_our_interfaces(configuration) {
        return Finding::good(format!("{path} excludes swarmnet's interfaces"));
    }
    Finding::warning(
        "dhcpcd may configure swarmnet's interfaces, and route 169.254.0.0/16 into them",
        format!("add this line at the top of {path}, and restart dhcpcd: {}", dhcpcd::deny_line()),
    )
}

/// Returns the names of the processes in this network namespace. Managers in containers do not count.
fn process_names() -> BTreeSet<String> {
    let namespace = |process: &Path| fs::read_link(process.join("ns/net")).ok();
    let own_namespace = namespace(Path::new("/proc/self"));
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|process| namespace(process) == own_namespace)
        .filter_map(|process| fs::read_to_string(process.join("comm")).ok())
        .map(|name| name.trim_end().to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check_config::CheckMark;
    use crate::network_managers::NETWORKD;

    fn networkd(file: OurFile, managed: Option<&str>) -> NetworkManagers {
        let managed = managed.map(str::to_owned);
        let running = vec![RunningManager { manager: &NETWORKD, file, managed }];
        NetworkManagers { running, dhcpcd: None }
    }

    fn marks(managers: &NetworkManagers) -> Vec<CheckMark> {
        managers.findings().iter().map(|finding| finding.mark).collect()
    }

    #[test]
    fn a_running_manager_passes_only_with_our_file_and_without_our_interfaces() {
        let intact = || OurFile::Intact("/file".into());
        assert_eq!(marks(&NetworkManagers::default()), []);
        assert_eq!(marks(&networkd(intact(), None)), [CheckMark::Good]);
        assert_eq!(marks(&networkd(intact(), Some("swn-host"))), [CheckMark::Warning]);
        assert_eq!(marks(&networkd(OurFile::Changed("/file".into()), None)), [CheckMark::Warning]);
        assert_eq!(marks(&networkd(OurFile::Missing, None)), [CheckMark::Warning]);
    }

    #[test]
    fn before_the_installation_only_dhcpcd_needs_the_operator() {
        let mut managers =
            NetworkManagers { dhcpcd: Some(String::new()), ..networkd(OurFile::Missing, None) };
        managers.ignore_missing_files();
        let [finding] = managers.findings().try_into().unwrap();
        assert_eq!(finding.mark, CheckMark::Warning);
        assert!(finding.remedy.ends_with(&dhcpcd::deny_line()), "{finding:?}");
    }
}
