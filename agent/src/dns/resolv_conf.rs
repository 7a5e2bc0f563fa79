//! Upstream name servers of containers without name servers of their own: those in the engine's
//! settings, else those in the host's `/etc/resolv.conf`. Both are read again after a change.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use swarmnet_ebpf::abi::RESOLVER;
use swarmnet_model::task::container::DnsConfig;

use super::name_server::NameServer;
use crate::etc_files::engine_dns::EngineDns;

/// Most upstreams of a task; resolv.conf has the same limit.
pub(super) const UPSTREAMS_MAX: usize = 3;

/// Address of the engine's resolver in each container. As an upstream, the address would lead back
/// here.
pub(crate) const ENGINE_RESOLVER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11));

/// File that names the host's own name servers.
const RESOLV_CONF: &str = "/etc/resolv.conf";

/// How often the file is checked for a change while upstreams are asked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Most bytes of a resolv.conf; a longer file is ignored.
const FILE_MAX: u64 = 64 << 10;

/// Files that name the upstreams.
#[derive(Clone, Debug)]
pub struct UpstreamFiles {
    pub resolv_conf: PathBuf,
    /// `None`: without the engine's settings.
    pub engine: Option<EngineDns>,
}

/// Upstreams, cached for a moment.
#[derive(Debug)]
pub(super) struct HostUpstreams {
    files: UpstreamFiles,
    known: Mutex<CachedServers>,
}

#[derive(Debug, Default)]
struct CachedServers {
    checked_at: Option<Instant>,
    /// Device, inode, size and time of change; `None` while there is no file.
    stamp: Option<(u64, u64, u64, i64, i64)>,
    of_host: Arc<[NameServer]>,
    of_engine: Option<Arc<[NameServer]>>,
    /// Command line of the engine that ran last: while it is stopped, its running containers keep
    /// their name servers.
    engine_command: String,
}

impl UpstreamFiles {
    /// Returns a file with the syntax of resolv.conf alone, without the settings of an engine.
    pub fn resolv_conf(path: impl Into<PathBuf>) -> Self {
        Self { resolv_conf: path.into(), engine: None }
    }

    /// Returns the files of this host and its engine.
    pub fn here() -> Self {
        Self { resolv_conf: RESOLV_CONF.into(), engine: Some(EngineDns::default()) }
    }
}

impl HostUpstreams {
    pub(super) fn new(files: UpstreamFiles) -> Self {
        Self { files, known: Mutex::default() }
    }

    /// Returns the upstreams in the order of the setting or file; empty if there are none.
    pub(super) fn servers(&self) -> Arc<[NameServer]> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.checked_at.is_none_or(|at| at.elapsed() >= POLL_INTERVAL) {
            known.checked_at = Some(Instant::now());
            let found =
                fs::metadata(&self.files.resolv_conf).ok().filter(|found| found.len() <= FILE_MAX);
            let stamp = found.map(|f| (f.dev(), f.ino(), f.len(), f.mtime(), f.mtime_nsec()));
            if stamp != known.stamp {
                known.stamp = stamp;
                let text = fs::read_to_string(&self.files.resolv_conf).unwrap_or_default();
                known.of_host = servers_of(&text).into();
            }
            if let Some(engine) = &self.files.engine {
                let present = engine.command_line();
                if !present.is_empty() {
                    known.engine_command = present;
                }
                known.of_engine = servers_of_engine(&engine.settings(&known.engine_command));
            }
        }
        Arc::clone(known.of_engine.as_ref().unwrap_or(&known.of_host))
    }
}

/// Returns the servers in a resolv.conf except this resolver, which would ask itself.
pub(super) fn servers_of(text: &str) -> Vec<NameServer> {
    let named = text.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        (words.next()? == "nameserver").then(|| NameServer::parse(words.next()?))?
    });
    named.filter(|server| is_upstream(server.address)).take(UPSTREAMS_MAX).collect()
}

/// Returns the name servers in the engine's settings; `None` if there are none.
fn servers_of_engine(settings: &DnsConfig) -> Option<Arc<[NameServer]>> {
    let named = settings.nameservers.iter().filter_map(|text| NameServer::parse(text));
    let servers: Arc<[NameServer]> = named
        .filter(|server| is_upstream(server.address) && server.address != ENGINE_RESOLVER)
        .take(UPSTREAMS_MAX)
        .collect();
    (!servers.is_empty()).then_some(servers)
}

/// True for an address at which another resolver can listen.
pub(super) fn is_upstream(addr: IpAddr) -> bool {
    addr != IpAddr::V4(RESOLVER) && !addr.is_unspecified() && !addr.is_multicast()
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn servers_are_read_as_the_c_library_does() {
        let text = "# comment\n nameserver 192.0.2.1\nnameserver 169.254.77.53\nnameserver\n\
                    nameserver 0.0.0.0\nsearch a b\nnameserver nonsense\nnameserver ::1 # local\n\
                    nameservers 192.0.2.9\nnameserver 192.0.2.2\nnameserver 192.0.2.3\n";
        let servers: Vec<_> =
            servers_of(text).iter().map(|server| server.address.to_string()).collect();
        assert_eq!(servers, ["192.0.2.1", "::1", "192.0.2.2"]);
        assert!(servers_of("").is_empty());
        let link_local = NameServer::parse("fe80::53%eth0").unwrap();
        assert_eq!(servers_of("nameserver fe80::53%eth0\n"), [link_local]);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "tests may run programs")]
    fn options_of_a_stopped_engine_still_count() {
        let directory = tempfile::tempdir().unwrap();
        let pid_file = directory.path().join("docker.pid");
        let mut engine = Command::new("sh")
            .args(["-c", "read -r line", "dockerd", "--dns", "192.0.2.5"])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        fs::write(&pid_file, engine.id().to_string()).unwrap();
        let nowhere = PathBuf::from("/nowhere");
        let of_engine = EngineDns { pid_file: pid_file.clone(), config_file: nowhere.clone() };
        // A process has no command line for a moment while it starts.
        while of_engine.command_line().is_empty() {
            std::thread::yield_now();
        }
        let files = UpstreamFiles { resolv_conf: nowhere, engine: Some(of_engine) };
        let upstreams = HostUpstreams::new(files);
        let wanted = [NameServer::parse("192.0.2.5").unwrap()];
        assert_eq!(*upstreams.servers(), wanted);
        drop(engine.stdin.take());
        engine.wait().unwrap();
        fs::remove_file(pid_file).unwrap();
        upstreams.known.lock().unwrap().checked_at = None;
        assert_eq!(*upstreams.servers(), wanted);
    }

    #[test]
    fn dockers_resolver_is_no_upstream_in_the_engines_settings() {
        let nameservers = ["127.0.0.11", "192.0.2.1"].map(str::to_owned).into();
        let servers = servers_of_engine(&DnsConfig { nameservers, ..DnsConfig::default() });
        assert_eq!(*servers.unwrap(), [NameServer::parse("192.0.2.1").unwrap()]);
    }

    #[test]
    fn a_changed_file_is_read_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("resolv.conf");
        let files = UpstreamFiles::resolv_conf(&path);
        let file = HostUpstreams::new(files);
        assert!(file.servers().is_empty());
        let deadline = Instant::now() + Duration::from_secs(20);
        for server in ["192.0.2.1", "192.0.2.77"] {
            fs::write(&path, format!("nameserver {server}\n")).unwrap();
            let wanted = [NameServer::parse(server).unwrap()];
            while *file.servers() != wanted {
                assert!(Instant::now() < deadline, "{server} is not seen");
                std::thread::sleep(Duration::from_millis(20));
            }
        }
    }
}
