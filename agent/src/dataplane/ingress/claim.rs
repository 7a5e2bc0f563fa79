//! Claims the host-mode ports of a task before its container starts.
//!
//! A mesh port may belong to a program of this host: clients then reach the service through other
//! addresses or nodes. A host-mode port belongs to a single container, which must not start without
//! the port.

use swarmnet_model::network::publish::PublishRules;
use swarmnet_model::view::AssignedTask;

use super::placeholder::Placeholders;
use super::port_addresses::PortAddresses;
use crate::dataplane::inputs::Inputs;
use crate::host_ports::port_owners::{Owner, PortOwners};
use crate::wiring::plugin_error::ClaimError;

/// Takes every host-mode port of a task. If the task does not come to use a port, the next pass
/// gives it back.
///
/// # Errors
/// `ClaimError` for the first port that another program has.
pub fn claim(
    placeholders: &mut Placeholders,
    owners: &PortOwners,
    inputs: &Inputs,
    task: &AssignedTask,
) -> Result<(), ClaimError> {
    let local = super::desired::local_addrs(inputs);
    let open = PublishRules::default();
    let service = inputs.service(&task.task.service_id);
    let rules = service.map_or(&open, |service| &service.publish);
    for port in task.task.host_ports() {
        let id = (port.protocol.number(), port.published_port);
        let addresses = PortAddresses::of(inputs, id, rules.addresses_of(port), &local);
        if let Some(owner) = owners.get(id).filter(|_| !addresses.is_published()) {
            return Err(refuse(owner));
        }
        for at in addresses.held(id) {
            placeholders.hold(at).map_err(|source| ClaimError::Refused { at, source })?;
        }
    }
    Ok(())
}

fn refuse(owner: &Owner) -> ClaimError {
    let (port, program) = (owner.port_name(), owner.program.name.clone());
    if owner.listens {
        ClaimError::InUse { port, program }
    } else {
        ClaimError::Kept { port, program }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::{Ipv4Addr, TcpListener};
    use std::sync::Arc;
    use std::time::Instant;

    use swarmnet_model::{DesiredState, PortSpec, Protocol, PublishMode};

    use super::*;
    use crate::netlink::diag_message::{Listener, TCP};
    use crate::task::fixture;

    fn task(port: u16) -> AssignedTask {
        let mut assigned = fixture::assigned("web", 1, DesiredState::Running);
        Arc::make_mut(&mut assigned.task).endpoint_spec.ports = vec![PortSpec {
            name: String::new(),
            protocol: Protocol::Tcp,
            target_port: 80,
            published_port: port,
            mode: PublishMode::Host,
        }];
        assigned
    }

    /// A node whose host has these listeners.
    fn claim_beside(
        placeholders: &mut Placeholders,
        listeners: &[Listener],
        port: u16,
    ) -> Result<(), String> {
        let task = task(port);
        let mut owners = PortOwners::default();
        owners.follow(&[(TCP, port)].into(), listeners, &(1..=1), Instant::now());
        owners.name(&BTreeMap::new());
        let mut inputs = Inputs::empty();
        Arc::make_mut(&mut inputs.node_rules).owned = owners.ports();
        claim(placeholders, &owners, &inputs, &task).map_err(|error| error.to_string())
    }

    #[test]
    #[ignore = "needs root; run by make test"]
    fn a_port_of_another_program_is_refused_until_it_is_free() {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let address = Ipv4Addr::UNSPECIFIED;
        let other = Listener { address, inode: 7, ..Listener::unknown(TCP, port) };
        let mut placeholders = Placeholders::default();
        let refused = claim_beside(&mut placeholders, &[other], port).unwrap_err();
        assert_eq!(refused, format!("port {port}/tcp of this node is in use by another program"));
        let refused = claim_beside(&mut placeholders, &[], port).unwrap_err();
        assert!(refused.starts_with(&format!("port {port}/tcp of this node cannot be taken: ")));
        drop(listener);
        claim_beside(&mut placeholders, &[], port).unwrap();
        claim_beside(&mut placeholders, &[], port).expect("our own socket is no obstacle");
        assert!(TcpListener::bind(("0.0.0.0", port)).is_err(), "the port is held");
    }
}
