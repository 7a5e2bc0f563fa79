//! Calls of nodes about the network attachments of standalone containers, decided on the leader.
//!
//! The certificate names the calling node, and a node can change only its own containers.

use std::net::Ipv4Addr;
use std::sync::Arc;

use swarmnet_model::id::ID_LENGTH;
use swarmnet_model::limits::{
    ALIASES_PER_ATTACHMENT_MAX, ATTACHED_PER_NODE_MAX, CONTAINER_NAME_LENGTH_MAX,
    NETWORKS_PER_TASK_MAX,
};
use swarmnet_model::{
    AttachCall, AttachedContainer, Attachment, CallError, Code, Network, Node, NodeId, Tables,
    TaskId, Timestamp, WantedAttachment,
};

use crate::allocator;
use crate::store::{Change, ProposeError, Store};

/// Attempts before a call fails that loses each race against concurrent writes.
const ATTEMPTS: u32 = 3;

/// Changes that a call writes, and the attachments in the reply.
#[derive(Debug, Default, PartialEq)]
struct AttachDecision {
    changes: Vec<Change>,
    attachments: Vec<Attachment>,
}

/// Carries out a call of `node`; succeeds only on the leader.
///
/// # Errors
/// The call does not fit the present state, or the write was not confirmed.
pub async fn attached(
    store: &Store,
    node: &NodeId,
    call: &AttachCall,
) -> Result<Vec<Attachment>, CallError> {
    let mut attempt = 1;
    loop {
        let decision = decide(&store.snapshot(), node, call, store.now())?;
        match store.propose(decision.changes).await {
            Ok(_) => return Ok(decision.attachments),
            Err(ProposeError::Refused(_)) if attempt < ATTEMPTS => attempt += 1,
            Err(error) => return Err(error.into()),
        }
    }
}

fn decide(
    tables: &Tables,
    node: &NodeId,
    call: &AttachCall,
    now: Timestamp,
) -> Result<AttachDecision, CallError> {
    let (AttachCall::Attach { id, .. }
    | AttachCall::Detach { id, .. }
    | AttachCall::Report { id, .. }) = call;
    check_id(id)?;
    let present = tables.attached.get(id);
    if present.is_some_and(|present| present.node_id != *node) {
        let text = format!("attachment {id} belongs to another node");
        return Err(CallError::manager(Code::PermissionDenied, text));
    }
    let changed = match (call, present) {
        (AttachCall::Attach { name, networks, .. }, present) => {
            let begun = match present {
                Some(present) => AttachedContainer::clone(present),
                None => fresh(tables, id, node, name, now)?,
            };
            return attach(tables, begun, networks);
        }
        // The container has no record any more, so the call changes nothing.
        (AttachCall::Detach { .. } | AttachCall::Report { .. }, None) => {
            return Ok(AttachDecision::default());
        }
        (AttachCall::Detach { from, .. }, Some(present)) => {
            let mut left = AttachedContainer::clone(present);
            left.attachments.retain(|held| {
                from.as_ref().is_some_and(|(network, address)| {
                    (&held.network_id, held.address.ip()) != (network, *address)
                })
            });
            left
        }
        (AttachCall::Report { name, container_id, running, .. }, Some(present)) => {
            check_name("name", name)?;
            check_name("container_id", container_id)?;
            let mut told = AttachedContainer::clone(present);
            (told.name, told.container_id) = (name.clone(), container_id.clone());
            told.running = *running;
            told
        }
    };
    Ok(AttachDecision { changes: put(tables, changed), attachments: Vec::new() })
}

/// Returns the changes that store `container`; a container without networks is removed.
fn put(tables: &Tables, container: AttachedContainer) -> Vec<Change> {
    let present = tables.attached.get(&container.id);
    if present.is_some_and(|present| **present == container) {
        return Vec::new();
    }
    if container.attachments.is_empty() {
        return vec![Change::RemoveAttached { id: container.id }];
    }
    let expected = present.map(|present| present.version);
    vec![Change::PutAttached { container: Box::new(container), expected }]
}

fn fresh(
    tables: &Tables,
    id: &TaskId,
    node: &NodeId,
    name: &str,
    now: Timestamp,
) -> Result<AttachedContainer, CallError> {
    if tables.attached_on(node).count() >= ATTACHED_PER_NODE_MAX {
        let text = format!("a node has at most {ATTACHED_PER_NODE_MAX} containers on networks");
        return Err(CallError::manager(Code::FailedPrecondition, text));
    }
    if tables.tasks.contains_key(id) {
        return Err(CallError::invalid(format!("{id} is the id of a task")));
    }
    if !name.is_empty() {
        check_name("name", name)?;
    }
    Ok(AttachedContainer {
        id: id.clone(),
        version: tables.version,
        created_at: now,
        updated_at: now,
        node_id: node.clone(),
        name: name.to_owned(),
        container_id: String::new(),
        running: true,
        attachments: Vec::new(),
    })
}

fn attach(
    tables: &Tables,
    mut container: AttachedContainer,
    networks: &[WantedAttachment],
) -> Result<AttachDecision, CallError> {
    // Checked before the loop, which compares each network with all earlier networks.
    check_count(networks.len())?;
    let mut attachments = Vec::new();
    for wanted in networks {
        let network = find(tables, &wanted.network)
            .ok_or_else(|| CallError::not_found("network", &wanted.network))?;
        let given = attachment(tables, &container, network, wanted).map_err(|cause| {
            let text = format!("Could not attach to network {}: {cause}", wanted.network);
            CallError::api(cause.code, text)
        })?;
        match container.attachments.iter_mut().find(|held| held.network_id == given.network_id) {
            Some(held) => held.clone_from(&given),
            None => container.attachments.push(given.clone()),
        }
        attachments.push(given);
    }
    check_count(container.attachments.len())?;
    Ok(AttachDecision { changes: put(tables, container), attachments })
}

/// Finds a network by full id, by name, or by the beginning of an id: `docker network ls` shows
/// only the first twelve characters.
fn find<'a>(tables: &'a Tables, reference: &str) -> Option<&'a Network> {
    let by_id = tables.kept_networks().find(|network| network.id.as_str() == reference);
    let by_name = || tables.kept_networks().find(|network| network.spec.name == reference);
    let by_prefix = || {
        let begins = |network: &&Arc<Network>| {
            !reference.is_empty() && network.id.as_str().starts_with(reference)
        };
        let mut fitting = tables.kept_networks().filter(begins);
        match (fitting.next(), fitting.next()) {
            (found, None) => found,
            (_, Some(_)) => None,
        }
    };
    by_id.or_else(by_name).or_else(by_prefix).map(AsRef::as_ref)
}

/// Returns the container's attachment to the network: the present attachment with further aliases,
/// or a new attachment.
fn attachment(
    tables: &Tables,
    container: &AttachedContainer,
    network: &Network,
    wanted: &WantedAttachment,
) -> Result<Attachment, CallError> {
    if !network.spec.attachable || network.spec.ingress {
        let text = format!("network {} not manually attachable", wanted.network);
        return Err(CallError::manager(Code::PermissionDenied, text));
    }
    if let Some(text) = tables.nodes.get(&container.node_id).and_then(|node| blocker(node, network))
    {
        return Err(CallError::manager(Code::FailedPrecondition, text));
    }
    let asked = asked_address(network, wanted)?;
    let held = container.attachments.iter().find(|held| held.network_id == network.id);
    let mut aliases = held.map(|held| held.aliases.clone()).unwrap_or_default();
    let further = wanted.aliases.iter().filter(|alias| !aliases.contains(alias));
    aliases.extend(further.cloned().collect::<Vec<_>>());
    if aliases.len() > ALIASES_PER_ATTACHMENT_MAX {
        let text = format!("a container has at most {ALIASES_PER_ATTACHMENT_MAX} aliases");
        return Err(CallError::invalid(text));
    }
    aliases.iter().try_for_each(|alias| check_name("alias", alias))?;
    let address = match held.map(|held| held.address) {
        Some(held) if asked.is_none_or(|address| address == held.ip()) => held,
        Some(held) => {
            let text = format!("the container has the address {} there", held.ip());
            return Err(CallError::manager(Code::FailedPrecondition, text));
        }
        None => allocator::address(tables, network, asked).map_err(|shortage| {
            // The node repeats a call for an address that is in use.
            let is_in_use = matches!(shortage, allocator::Shortage::InUse { .. });
            let code = if is_in_use { Code::AlreadyExists } else { Code::FailedPrecondition };
            CallError::manager(code, shortage.to_string())
        })?,
    };
    Ok(Attachment { network_id: network.id.clone(), address, aliases })
}

/// Returns the reason why a node cannot take part in a network.
fn blocker(node: &Node, network: &Network) -> Option<String> {
    // A node can ask without a session, for a network of its stored view.
    if let Err(refusal) = node.check_level() {
        return Some(refusal.to_string());
    }
    let reason = node.encryption_blocker().filter(|_| network.encrypted)?;
    Some(format!("this node cannot encrypt: {reason}"))
}

/// Returns the IPv4 address that the user has asked for, directly or by its IPv6 twin.
fn asked_address(
    network: &Network,
    wanted: &WantedAttachment,
) -> Result<Option<Ipv4Addr>, CallError> {
    let Some(address6) = wanted.address6 else { return Ok(wanted.address) };
    let invalid = |why: &str| CallError::invalid(format!("invalid IPv6 address {address6}: {why}"));
    let both = network.subnet.dual_stack().ok_or_else(|| invalid("the network has no IPv6"))?;
    match (wanted.address, both.ipv4_of(address6)) {
        (Some(address), twin) if twin != Some(address) => {
            Err(invalid(&format!("with {address} it must be {}", both.ipv6_of(address))))
        }
        (_, Some(twin)) => Ok(Some(twin)),
        (_, None) => {
            let (first, end) = (both.ipv6.network(), both.ipv6_of(both.ipv4.broadcast()));
            Err(invalid(&format!("it must be between {first} and {end}")))
        }
    }
}

fn check_count(networks: usize) -> Result<(), CallError> {
    if (1..=NETWORKS_PER_TASK_MAX).contains(&networks) {
        return Ok(());
    }
    let text = format!("a container is on 1 to {NETWORKS_PER_TASK_MAX} networks");
    Err(CallError::invalid(text))
}

fn check_id(id: &TaskId) -> Result<(), CallError> {
    let id = id.as_str();
    let fits = |c: char| c.is_ascii_digit() || c.is_ascii_lowercase();
    if id.len() == ID_LENGTH && id.chars().all(fits) {
        return Ok(());
    }
    Err(CallError::invalid("id: not 25 digits of base 36"))
}

fn check_name(what: &str, name: &str) -> Result<(), CallError> {
    let fits = |c: char| c.is_ascii_graphic();
    if (1..=CONTAINER_NAME_LENGTH_MAX).contains(&name.len()) && name.chars().all(fits) {
        return Ok(());
    }
    let text = format!("{what}: 1 to {CONTAINER_NAME_LENGTH_MAX} printable ASCII characters");
    Err(CallError::invalid(text))
}

#[cfg(test)]
#[path = "attached_tests.rs"]
mod tests;
