//! Loads the programs of the data plane, on a thread that may block.

use std::path::PathBuf;
use std::sync::Arc;

use swarmnet_ebpf::program::{AttachMode, Dataplane, DataplaneError, Options};
use swarmnet_ebpf::{features, sizes};

use crate::dataplane::bans::BanFile;
use crate::error::chain;

/// Attach method for programs on devices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Attach {
    /// tcx if the kernel supports tcx, else clsact.
    #[default]
    Auto,
    /// tcx only; on older kernels, the device stays without its program and the reason is reported.
    Tcx,
    /// clsact even where tcx exists.
    Clsact,
}

impl Attach {
    /// False for tcx on a kernel without it. Needs root.
    pub fn is_supported(self) -> bool {
        self != Self::Tcx || features::has_tcx()
    }

    pub(crate) fn mode(self) -> AttachMode {
        match self {
            Self::Auto => AttachMode::Auto,
            Self::Tcx => AttachMode::Tcx,
            Self::Clsact => AttachMode::Clsact,
        }
    }
}

/// Loader of the data plane's programs. Loading may happen several times, because leaving a swarm
/// unloads the programs.
#[derive(Clone, Debug)]
pub struct Loader {
    pub bpffs: PathBuf,
    pub attach: Attach,
    pub max_connections: Option<u32>,
    pub bans: BanFile,
}

/// Failed load of the programs.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(transparent)]
    Kernel(#[from] DataplaneError),
    #[error("the loading thread died")]
    Thread(#[from] tokio::task::JoinError),
}

impl Loader {
    /// Loads the programs with the pinned maps. On devices that already carry a program, the
    /// program is replaced in place.
    ///
    /// # Errors
    /// The kernel refused, or there is no bpffs.
    pub async fn load(&self) -> Result<Arc<Dataplane>, LoadError> {
        let mode = self.attach.mode();
        let mut sizes = sizes::for_memory(sizes::memory_bytes());
        sizes.extend(self.max_connections.into_iter().flat_map(sizes::for_connections));
        let preallocate = self.max_connections.is_some();
        let options = Options { bpffs: self.bpffs.clone(), mode, sizes, preallocate, test: false };
        // The kernel's verifier takes seconds, and far longer in an emulated machine.
        tracing::info!("loading the eBPF programs");
        let plane = tokio::task::spawn_blocking(move || Dataplane::load(&options)).await??;
        for (map, entries) in plane.other_sizes() {
            tracing::info!(?map, entries, "table keeps its size until the next boot");
        }
        // After a reboot, the bans hold before the first port opens.
        let (bans, maps) = (self.bans.clone(), plane.maps());
        if let Err(error) = tokio::task::spawn_blocking(move || bans.restore(&maps)).await? {
            tracing::error!(
                error = chain(&error),
                "cannot restore the bans of this node; banned clients may be able to connect"
            );
        }
        Ok(Arc::new(plane))
    }
}
