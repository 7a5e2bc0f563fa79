//! Configuration of the data plane and of its reconcile loop.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ipnetwork::Ipv4Network;
use swarmnet_model::Timestamp;
use tokio::net::UnixListener;

use super::bans::{self, BanFile};
use crate::dataplane::inputs::node_rules::NodeRules;
use crate::dataplane::kernel::loader::{Attach, Loader};
use crate::dns;

/// Configuration of the data plane.
#[derive(Debug)]
pub struct DataPlaneConfig {
    /// Mount point of the BPF file system; pins go to `swarmnet/` below it.
    pub bpffs: PathBuf,
    /// Root of cgroup2 for socket load balancing; `None`: the usual mount points are tried.
    pub cgroup2: Option<PathBuf>,
    pub attach: Attach,
    /// State directory; the journal is `agent/plugin.json` below it.
    pub state_dir: PathBuf,
    /// Listening socket of the engine's plugin protocol.
    pub plugin_listener: UnixListener,
    /// Sockets on which the resolver answers tasks.
    pub resolver: dns::Sockets,
    /// Range for the gateway addresses of tasks, which are valid only on this node; `None` chooses a range
    /// that is free on this host.
    pub gateway_pool: Option<Ipv4Network>,
    /// Rules of this node for published ports.
    pub node_rules: NodeRules,
    /// Wall clock, for the time at which a floating address moves.
    pub clock: fn() -> Timestamp,
}

/// Configuration of the reconcile loop.
#[derive(Clone, Debug)]
pub(crate) struct KernelConfig {
    pub loader: Loader,
    pub cgroup2: Option<PathBuf>,
    pub pool: Ipv4Network,
    pub node_rules: Arc<NodeRules>,
}

impl DataPlaneConfig {
    pub(crate) fn kernel_config(&self, pool: Ipv4Network) -> KernelConfig {
        KernelConfig {
            loader: Loader {
                bpffs: self.bpffs.clone(),
                attach: self.attach,
                bans: BanFile { path: self.state_dir.join(bans::DEFAULT_FILE), clock: self.clock },
                max_connections: self.node_rules.max_connections,
            },
            cgroup2: self.cgroup2.clone(),
            pool,
            node_rules: Arc::new(self.node_rules.clone()),
        }
    }
}

/// Returns the root of cgroup2: the configured path, else the usual mount point, also that of
/// hybrid systems.
pub(super) fn find_cgroup2(configured: Option<&Path>) -> Option<PathBuf> {
    let usual = [Path::new("/sys/fs/cgroup"), Path::new("/sys/fs/cgroup/unified")];
    let mut candidates: Vec<&Path> = configured.into_iter().collect();
    if configured.is_none() {
        candidates.extend(usual);
    }
    let is_cgroup2 = |path: &&Path| path.join("cgroup.controllers").exists();
    candidates.into_iter().find(is_cgroup2).map(Path::to_path_buf)
}
