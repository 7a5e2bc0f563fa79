//! Updates the owners of published ports: finds the host's listening programs, and writes them down
//! for the next daemon and for `swarmnet debug ingress`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use swarmnet_ebpf::abi::{PORT_FLOATING, PORT_OF_HOST};
use swarmnet_ebpf::alias::is_host_alias;
use swarmnet_ebpf::map::Ports;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use crate::dataplane::ingress::desired;
use crate::dataplane::ingress::placeholder::Placeholders;
use crate::dataplane::ingress::port_scope::PortScope;
use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::node_rules::NodeRules;
use crate::dataplane::kernel::Kernel;
use crate::dataplane::reconcile::published::send_if_changed;

use crate::firewall::write::nft_rules::PortAddress;
use crate::host_ports::owners_file;
use crate::host_ports::port_owners::{EPHEMERAL, Owner, PortId, PortOwners};
use crate::host_ports::socket_programs::programs;
use crate::managers::received_view::ReceivedView;
use crate::netlink::diag_message::{Listener, UDP};
use crate::netlink::sock_diag::SockDiag;
use crate::netlink::sysctl;

/// Holders of the published ports on this host.
pub(super) struct HostPorts {
    /// Sockets by which this daemon holds ports.
    pub(super) placeholders: Placeholders,
    /// Other programs that listen on published ports.
    pub(super) port_owners: PortOwners,
    /// Owners as last written to the file in `directory`.
    owners_written: Option<Vec<Owner>>,
    directory: PathBuf,
    owners: watch::Sender<Vec<Owner>>,
    /// Inodes of the sockets with which programs took ports of the mesh between two daemons; `None`
    /// before the first pass.
    latecomers: Option<BTreeSet<u32>>,
    /// Ports that were published only at some addresses in the last pass.
    scopes: BTreeMap<PortId, PortScope>,
}

impl HostPorts {
    /// Reads the owners that the last daemon has stored.
    pub(super) fn open(directory: &Path, owners: watch::Sender<Vec<Owner>>) -> Self {
        Self {
            placeholders: Placeholders::default(),
            port_owners: PortOwners::remember(owners_file::read(directory), Instant::now()),
            owners_written: None,
            directory: directory.to_path_buf(),
            owners,
            latecomers: None,
            scopes: BTreeMap::new(),
        }
    }

    /// Releases all ports and forgets all owners.
    pub(super) fn clear(&mut self) {
        self.placeholders = Placeholders::default();
        self.port_owners = PortOwners::default();
        self.write_port_owners();
    }

    /// Asks the kernel for the listeners on published ports, and stops serving these ports at the
    /// listeners' addresses.
    pub(super) async fn refresh(
        &mut self,
        received: &ReceivedView,
        inputs: &mut Inputs,
        kernel: &Kernel,
        rules: &mut Arc<NodeRules>,
    ) {
        let mut published = desired::published(inputs);
        // Before the managers have sent the complete view, the ports that an earlier daemon served
        // count as published, too.
        let is_first = self.latecomers.is_none();
        let served = match received.is_complete() && !is_first {
            true => BTreeSet::new(),
            false => served_ports(kernel),
        };
        published.extend(&served);
        if published.is_empty() && self.port_owners.is_empty() {
            return;
        }
        self.scopes = PortScope::of_all(inputs);
        let mut listeners = self.listeners(&published, &served);
        // The socket of the encrypted tunnel is swarmnet's own, and may give way to a service.
        let tunnel = kernel.snapshot.tunnel.as_ref().and_then(|tunnel| tunnel.wireguard.as_ref());
        let tunnel_port = tunnel.map(|(_, device)| (UDP, device.port));
        listeners.retain(|listener| Some((listener.protocol, listener.port)) != tunnel_port);
        self.follow_listeners(&published, &listeners).await;
        self.leave_owned_ports(rules);
        inputs.node_rules = Arc::clone(rules);
    }

    /// Returns the listeners that may own ports. This leaves out programs that came after the mesh:
    /// beside a placeholder, or while no daemon held the port.
    fn listeners(
        &mut self,
        published: &BTreeSet<PortId>,
        served: &BTreeSet<PortId>,
    ) -> Vec<Listener> {
        self.placeholders.replace_predecessors();
        let mut listeners = listeners(&self.placeholders, published);
        if self.latecomers.is_none() {
            let id = |listener: &Listener| (listener.protocol, listener.port);
            let is_late = |listener: &&Listener| {
                served.contains(&id(listener)) && self.port_owners.get(id(listener)).is_none()
            };
            self.latecomers =
                Some(listeners.iter().filter(is_late).map(|listener| listener.inode).collect());
        }
        listeners.retain(|listener| self.may_own_port(listener));
        listeners
    }

    fn may_own_port(&self, listener: &Listener) -> bool {
        let Listener { protocol, address, port, inode, .. } = *listener;
        if self.scopes.get(&(protocol, port)).is_some_and(|scope| scope.excludes(listener)) {
            return false;
        }
        let is_beside_placeholder =
            self.placeholders.overlaps(PortAddress { protocol, port, address })
                && !self.port_owners.knows(listener);
        let is_latecomer = self.latecomers.as_ref().is_some_and(|inodes| inodes.contains(&inode));
        // IPv6 has no placeholders: the socket programs refuse later binds, also while no daemon runs.
        is_host_alias(address) || !(is_latecomer || is_beside_placeholder)
    }

    async fn follow_listeners(&mut self, published: &BTreeSet<PortId>, listeners: &[Listener]) {
        let ephemeral = sysctl::ephemeral_ports().unwrap_or(EPHEMERAL);
        self.port_owners.follow(published, listeners, &ephemeral, Instant::now());
        let nameless = self.port_owners.nameless();
        if !nameless.is_empty() {
            // Finding the programs reads the open files of every process.
            let found = spawn_blocking(move || programs(&nameless)).await;
            self.port_owners.name(&found.unwrap_or_default());
        }
    }

    fn leave_owned_ports(&mut self, rules: &mut Arc<NodeRules>) {
        let owned = self.port_owners.ports();
        if rules.owned != owned {
            Arc::make_mut(rules).owned = owned;
        }
        self.write_port_owners();
    }

    /// Gives a port to the mesh that is kept for a program.
    ///
    /// # Errors
    /// The program still listens.
    pub(super) async fn take(
        &mut self,
        id: PortId,
        rules: &mut Arc<NodeRules>,
    ) -> Result<(), Owner> {
        let published = self.port_owners.published();
        // The program may have ended after the last pass.
        let listeners = self.listeners(&published, &BTreeSet::new());
        self.follow_listeners(&published, &listeners).await;
        let taken = self.port_owners.forget(id);
        self.leave_owned_ports(rules);
        taken
    }

    fn write_port_owners(&mut self) {
        let owners = self.port_owners.owners();
        send_if_changed(&self.owners, owners.clone());
        if self.owners_written.as_ref() == Some(&owners) {
            return;
        }
        match owners_file::write(&self.directory, &owners) {
            Ok(()) => self.owners_written = Some(owners),
            Err(error) => tracing::warn!(
                %error,
                "cannot store which programs of the host use published ports; the next pass tries \
                 again"
            ),
        }
    }
}

/// Returns the ports that the BPF programs serve at addresses of the host.
fn served_ports(kernel: &Kernel) -> BTreeSet<PortId> {
    let ports = kernel.maps.entries::<Ports>().unwrap_or_default();
    let served = ports.iter().filter(|(_, port)| port.flags & (PORT_OF_HOST | PORT_FLOATING) == 0);
    served.map(|(key, _)| (key.proto, key.port.port())).collect()
}

/// Returns the listeners of this host without our placeholders.
fn listeners(placeholders: &Placeholders, published: &BTreeSet<PortId>) -> Vec<Listener> {
    match SockDiag::open().and_then(|diag| diag.listeners()) {
        Ok(listeners) => listeners,
        Err(error) => {
            tracing::debug!(%error, "listeners cannot be listed (CONFIG_INET_TCP_DIAG, _UDP_DIAG)");
            let taken =
                published.iter().filter(|(protocol, port)| !placeholders.is_free(*protocol, *port));
            taken.map(|(protocol, port)| Listener::unknown(*protocol, *port)).collect()
        }
    }
}

#[cfg(test)]
#[path = "port_owners_tests.rs"]
mod tests;
