//! Messages to the reconcile loop: views, commands, and changes of the host.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{Notify, mpsc, oneshot, watch};

use crate::host_ports::port_owners::{Owner, PortId};
use crate::managers::received_view::ReceivedView;
use crate::wiring::plugin_error::PluginError;

/// Error of the reconcile loop. It is boxed because this folder must not depend on the data plane.
pub type LoopError = Box<dyn std::error::Error + Send + Sync>;

/// Change that a pass would make now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingChange {
    pub what: String,
    /// True if users notice no difference while the change is still to be made.
    pub is_harmless: bool,
}

/// Request to connect an endpoint to a sandbox.
#[derive(Debug)]
pub struct Join {
    pub endpoint: String,
    pub sandbox: PathBuf,
    pub reply: oneshot::Sender<Result<(), PluginError>>,
}

/// Command to the reconcile loop.
#[derive(Debug)]
pub enum Command {
    /// Connects an endpoint; the reply comes when packets can pass.
    Join(Join),
    /// Disconnects an endpoint; the reply comes when its device is gone.
    Leave { endpoint: String, reply: oneshot::Sender<()> },
    /// Lists the changes that a pass would make now; the list is empty outside a swarm.
    Pending { reply: oneshot::Sender<Result<Vec<PendingChange>, LoopError>> },
    /// Gives a port to the mesh that is kept for a program of the host; the reply is the owner if
    /// the program still listens.
    TakePort { port: PortId, reply: oneshot::Sender<Result<(), Owner>> },
    /// Removes the data plane from the kernel; the reply names the first part that could not be
    /// removed.
    RemoveAll { reply: oneshot::Sender<Result<(), LoopError>> },
}

/// Channels to the reconcile loop.
#[derive(Debug)]
pub struct ReconcileChannels {
    pub received: watch::Receiver<Option<ReceivedView>>,
    pub commands: mpsc::Receiver<Command>,
    /// Notified when the host's network has changed.
    pub host_changed: Arc<Notify>,
}
