//! Answers to plugin calls while the daemon does not run: containers can leave their networks, but
//! not join one.
//!
//! The engine waits for an answer without a deadline, and locks the container meanwhile. So without
//! these answers, `docker stop`, `rm` and `inspect` of a container on a swarm network would hang
//! until the daemon is back.

use std::path::Path;

use serde_json::{Value, json};

use crate::dataplane::reconcile::teardown::remove_link;
use crate::dataplane::{DataPlaneError, open_journal};
use crate::endpoint_journal::{JournalFile, device_names};
use crate::error::chain;
use crate::netlink::Netlink;
use crate::plugin::message::{DeleteNetwork, EndpointCall};
use crate::plugin::server::Driver;
use crate::plugin::wire_up::{fixed_answer, parse};
use crate::wiring::plugin_error::PluginError;

/// Plugin driver in place of the daemon's. The next daemon finds each change in the journal.
#[derive(Debug)]
pub struct Standby {
    journal: std::sync::Arc<JournalFile>,
    netlink: Netlink,
}

impl Standby {
    /// Opens the journal of a daemon that has ended.
    ///
    /// # Errors
    /// The journal cannot be read, or the kernel gives no netlink socket.
    pub fn open(state_dir: &Path) -> Result<Self, DataPlaneError> {
        let journal = open_journal(state_dir).map_err(DataPlaneError::State)?;
        Ok(Self { journal, netlink: Netlink::open()? })
    }

    /// Removes the devices of an endpoint; the engine has moved the container's end back to the
    /// host.
    async fn leave(&self, id: &str) -> Result<(), PluginError> {
        let Some(endpoint) = self.journal.update(|journal| journal.leave(id))? else {
            return Ok(());
        };
        let (device, _) = device_names(id, &endpoint);
        // The next daemon removes the pin of the device's program.
        let removed = remove_link(&self.netlink, None, &device).await;
        removed.map_err(|error| PluginError::Wiring { reason: chain(&error) })
    }
}

impl Driver for Standby {
    async fn call(&self, path: &str, body: &[u8]) -> Result<Value, PluginError> {
        if let Some(answer) = fixed_answer(path) {
            return Ok(answer);
        }
        match path {
            "/NetworkDriver.Leave" => {
                self.leave(&parse::<EndpointCall>(body)?.endpoint_id).await?;
            }
            "/NetworkDriver.DeleteEndpoint" => {
                let id = parse::<EndpointCall>(body)?.endpoint_id;
                self.leave(&id).await?;
                self.journal.update(|journal| journal.endpoints.remove(&id))?;
            }
            "/NetworkDriver.DeleteNetwork" => {
                let id = parse::<DeleteNetwork>(body)?.network_id;
                self.journal.update(|journal| journal.networks.remove(&id))?;
            }
            _ => return Err(PluginError::NoDaemon),
        }
        Ok(json!({}))
    }
}
