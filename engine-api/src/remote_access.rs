//! Permission of a request to reach the containers and volumes of other nodes.
//!
//! Docker Swarm gives no caller that access, and socket proxies rely on it: they pass on
//! `GET /containers/…`, which reads any file of a container.

use swarmnet_model::NodeId;

use crate::app::{App, Exchange};
use crate::error::ApiError;
use crate::other_node;

/// Value of the option `remote-containers`: the callers that reach other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteContainers {
    /// `auto`: all but those in containers.
    HostCallers,
    /// `true`
    AllCallers,
    /// `false`
    NoCallers,
}

/// Permission of one request, or the reason why it has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemoteAccess {
    Allowed,
    TurnedOff,
    CallerInContainer,
}

impl RemoteAccess {
    pub(crate) fn of_request(x: &Exchange) -> Self {
        if x.app.remote_containers == RemoteContainers::AllCallers || x.caller.is_on_host() {
            Self::of_option(&x.app)
        } else {
            Self::CallerInContainer
        }
    }

    /// Returns the permission for the steps of a deploy, which a pipeline may run in a container.
    /// They read no files, and a socket proxy that passes them on lets its clients run any task.
    pub(crate) fn of_option(app: &App) -> Self {
        match app.remote_containers {
            RemoteContainers::HostCallers | RemoteContainers::AllCallers => Self::Allowed,
            RemoteContainers::NoCallers => Self::TurnedOff,
        }
    }

    /// Returns 403 without the permission. `need` is the beginning of the message.
    pub(crate) fn check(self, need: &str) -> Result<(), ApiError> {
        let reason = match self {
            Self::Allowed => return Ok(()),
            Self::TurnedOff => "this node's option remote-containers is false",
            Self::CallerInContainer => {
                "a caller in a container reaches only its own node. Run the command on the host, or set \
                 remote-containers = true in /etc/swarmnet/swarmnet.toml and restart swarmnet; \
                 a socket proxy then exposes the secrets of all nodes"
            }
        };
        Err(ApiError::forbidden(format!("{need}, and {reason}")))
    }

    /// Checks a command that reads or writes the files of a node.
    pub(crate) fn check_files(self, app: &App, node: &NodeId) -> Result<(), ApiError> {
        if other_node::is_other(app, node) { self.check_remote_files() } else { Ok(()) }
    }

    /// Like [`Self::check_files`], for a command that always concerns another node.
    pub(crate) fn check_remote_files(self) -> Result<(), ApiError> {
        self.check("the command needs the files of another node")
    }
}

/// Checks a request for data of the whole swarm that Docker's API does not have. Callers on the
/// host get it with any value of the option.
pub(crate) fn check_swarm_data(x: &Exchange) -> Result<(), ApiError> {
    match RemoteAccess::of_request(x) {
        RemoteAccess::Allowed | RemoteAccess::TurnedOff => Ok(()),
        refused @ RemoteAccess::CallerInContainer => {
            refused.check("the request returns data of other nodes")
        }
    }
}
