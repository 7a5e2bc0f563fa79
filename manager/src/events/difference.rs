//! Pure: compares two states of the cluster and returns the events between them.

use std::collections::BTreeMap;

use imbl::OrdMap;
use swarmnet_model::diagnostics::event::{Event, EventAction, EventKind};
use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::{
    EndpointMode, FileObject, FileObjectKind, Network, Node, NodeId, NodeNetwork, Service,
    ServiceMode, Tables, Timestamp,
};

use crate::raft::{RaftView, Reachability};

/// State of the cluster that events describe.
#[derive(Clone, Debug, Default)]
pub struct ClusterState {
    pub tables: std::sync::Arc<Tables>,
    pub raft: RaftView,
}

/// Returns the events for networks, secrets and configs, services and nodes, in this order, each by
/// id.
pub fn events(before: &ClusterState, after: &ClusterState, now: Timestamp) -> Vec<Event> {
    let (old, new) = (&before.tables, &after.tables);
    let mut events = Vec::new();
    compare(&old.networks, &new.networks, |old, new| {
        let kept =
            |network: Option<&Network>| network.filter(|network| !network.pending_delete).cloned();
        events.extend(network(kept(old).as_ref(), kept(new).as_ref(), now));
    });
    compare(&old.node_networks, &new.node_networks, |old, new| {
        let of = |network: &NodeNetwork, action, time| {
            let (id, name) = (network.id.as_str(), &network.spec.name);
            event(EventKind::Network, action, id, name, ChangedValues::new(), time)
        };
        events.extend(match (old, new) {
            (None, Some(new)) => Some(of(new, EventAction::Create, new.created_at)),
            (Some(old), None) => Some(of(old, EventAction::Remove, now)),
            (Some(_), Some(_)) | (None, None) => None,
        });
    });
    compare(&old.file_objects, &new.file_objects, |old, new| {
        events.extend(file_object(old, new, now));
    });
    compare(&old.services, &new.services, |old, new| {
        let kept =
            |service: Option<&Service>| service.is_some_and(|service| !service.pending_delete);
        events.extend(service(old.filter(|_| kept(old)), new.filter(|_| kept(new)), now));
    });
    compare(&old.nodes, &new.nodes, |old, new| events.extend(node(old, new, before, after, now)));
    // The leader is no part of the tables, so unchanged nodes may have events, too.
    for (id, node) in &new.nodes {
        let same =
            old.nodes.get(id).is_some_and(|old| std::sync::Arc::ptr_eq(old, node) || old == node);
        if same {
            let changes = raft_changes(id, before, after);
            events.extend(updated(EventKind::Node, id.as_str(), name_of(node), changes, now));
        }
    }
    events
}

/// Calls `each` for every object that differs, by key.
fn compare<K: Ord + Clone, V: Eq>(
    before: &OrdMap<K, std::sync::Arc<V>>,
    after: &OrdMap<K, std::sync::Arc<V>>,
    mut each: impl FnMut(Option<&V>, Option<&V>),
) {
    for MapDifference { old, new, .. } in differences(before, after) {
        each(old.map(AsRef::as_ref), new.map(AsRef::as_ref));
    }
}

type ChangedValues = BTreeMap<String, String>;

fn network(old: Option<&Network>, new: Option<&Network>, now: Timestamp) -> Option<Event> {
    let of = |network: &Network, action, time| {
        event(
            EventKind::Network,
            action,
            network.id.as_str(),
            &network.spec.name,
            ChangedValues::new(),
            time,
        )
    };
    match (old, new) {
        (None, Some(new)) => Some(of(new, EventAction::Create, new.created_at)),
        (Some(old), None) => Some(of(old, EventAction::Remove, now)),
        (Some(old), Some(new)) if old.version != new.version => {
            Some(of(new, EventAction::Update, new.updated_at))
        }
        (Some(_), Some(_)) | (None, None) => None,
    }
}

fn file_object(
    old: Option<&FileObject>,
    new: Option<&FileObject>,
    now: Timestamp,
) -> Option<Event> {
    let of = |object: &FileObject, action, time| {
        let kind = match object.kind {
            FileObjectKind::Secret => EventKind::Secret,
            FileObjectKind::Config => EventKind::Config,
        };
        event(kind, action, object.id.as_str(), &object.name, ChangedValues::new(), time)
    };
    match (old, new) {
        (None, Some(new)) => Some(of(new, EventAction::Create, new.created_at)),
        (Some(old), None) => Some(of(old, EventAction::Remove, now)),
        (Some(_), Some(new)) => Some(of(new, EventAction::Update, new.updated_at)),
        (None, None) => None,
    }
}

fn service(old: Option<&Service>, new: Option<&Service>, now: Timestamp) -> Option<Event> {
    let of = |service: &Service, action, changes, time| {
        event(EventKind::Service, action, service.id.as_str(), &service.spec.name, changes, time)
    };
    match (old, new) {
        (None, Some(new)) => {
            Some(of(new, EventAction::Create, ChangedValues::new(), new.created_at))
        }
        (Some(old), None) => Some(of(old, EventAction::Remove, ChangedValues::new(), now)),
        (Some(old), Some(new)) if old.version != new.version && !is_empty_allocation(old, new) => {
            Some(of(new, EventAction::Update, service_changes(old, new), new.updated_at))
        }
        (Some(_), Some(_)) | (None, None) => None,
    }
}

/// True if the allocator has only found that a new service needs no address and no port.
fn is_empty_allocation(old: &Service, new: &Service) -> bool {
    let is_empty = new
        .endpoint
        .as_ref()
        .is_some_and(|endpoint| endpoint.ports.is_empty() && endpoint.vips.is_empty());
    is_empty
        && old.endpoint.is_none()
        && old.spec_version == new.spec_version
        && new.spec.endpoint.mode == EndpointMode::Dnsrr
}

fn service_changes(old: &Service, new: &Service) -> ChangedValues {
    let mut changes = ChangedValues::new();
    let image = |service: &Service| Some(service.spec.task.container.image.clone());
    note(&mut changes, "image", image(old), image(new));
    let replicas = |service: &Service| match service.spec.mode {
        ServiceMode::Replicated { replicas } => Some(replicas.to_string()),
        ServiceMode::Global | ServiceMode::ReplicatedJob { .. } | ServiceMode::GlobalJob => None,
    };
    note(&mut changes, "replicas", replicas(old), replicas(new));
    let state = |service: &Service| {
        service.status_of_last_update().map(|status| status.state.as_str().to_owned())
    };
    // As in Docker, a status that an update has cleared is not reported.
    if let Some(new_state) = state(new) {
        note(&mut changes, "updatestate", state(old), Some(new_state));
    }
    changes
}

fn node(
    old: Option<&Node>,
    new: Option<&Node>,
    before: &ClusterState,
    after: &ClusterState,
    now: Timestamp,
) -> Option<Event> {
    let of = |node: &Node, action, changes, time| {
        event(EventKind::Node, action, node.id.as_str(), name_of(node), changes, time)
    };
    match (old, new) {
        (None, Some(new)) => {
            Some(of(new, EventAction::Create, ChangedValues::new(), new.created_at))
        }
        (Some(old), None) => Some(of(old, EventAction::Remove, ChangedValues::new(), now)),
        (Some(old), Some(new)) => {
            let mut changes = raft_changes(&new.id, before, after);
            changes.extend(node_changes(old, new));
            (old != new).then(|| of(new, EventAction::Update, changes, new.updated_at))
        }
        (None, None) => None,
    }
}

fn node_changes(old: &Node, new: &Node) -> ChangedValues {
    let mut changes = ChangedValues::new();
    let word = |text: &str| Some(text.to_owned());
    let availability = |node: &Node| word(node.spec.availability.as_str());
    note(&mut changes, "availability", availability(old), availability(new));
    note(&mut changes, "role", word(old.role.as_str()), word(new.role.as_str()));
    let state = |node: &Node| word(node.status.state.as_str());
    note(&mut changes, "state", state(old), state(new));
    changes
}

/// Returns changes of leadership and reachability of a manager. New and removed managers have no
/// such changes: the change of role is enough.
fn raft_changes(id: &NodeId, before: &ClusterState, after: &ClusterState) -> ChangedValues {
    let mut changes = ChangedValues::new();
    let is_manager = |state: &ClusterState| {
        state.tables.nodes.get(id).is_some_and(|node| node.manager.is_some())
    };
    // Without a leader the state of all managers is unknown, and each would seem to change.
    let known = before.raft.leader.is_some() && after.raft.leader.is_some();
    if !known || !is_manager(before) || !is_manager(after) {
        return changes;
    }
    let leads = |state: &ClusterState| Some((state.raft.leader.as_ref() == Some(id)).to_string());
    note(&mut changes, "leader", leads(before), leads(after));
    let reached = |state: &ClusterState| {
        let word = match state.raft.managers.get(id)? {
            Reachability::Unknown => return None,
            Reachability::Unreachable => "unreachable",
            Reachability::Reachable => "reachable",
        };
        Some(word.to_owned())
    };
    if let (Some(old), Some(new)) = (reached(before), reached(after)) {
        note(&mut changes, "reachability", Some(old), Some(new));
    }
    changes
}

/// Notes a changed value; a value that is new or removed has only one side.
fn note(changes: &mut ChangedValues, what: &str, old: Option<String>, new: Option<String>) {
    if old == new {
        return;
    }
    changes.extend(old.map(|old| (format!("{what}.old"), old)));
    changes.extend(new.map(|new| (format!("{what}.new"), new)));
}

fn name_of(node: &Node) -> &str {
    let described = || node.description.as_ref().map(|description| description.hostname.as_str());
    node.spec.name.as_deref().filter(|name| !name.is_empty()).or_else(described).unwrap_or("")
}

fn updated(
    kind: EventKind,
    id: &str,
    name: &str,
    changes: ChangedValues,
    now: Timestamp,
) -> Option<Event> {
    (!changes.is_empty()).then(|| event(kind, EventAction::Update, id, name, changes, now))
}

fn event(
    kind: EventKind,
    action: EventAction,
    id: &str,
    name: &str,
    mut attributes: ChangedValues,
    time: Timestamp,
) -> Event {
    attributes.insert("name".to_owned(), name.to_owned());
    Event { kind, action, id: id.to_owned(), attributes, time }
}

#[cfg(test)]
#[path = "difference_tests.rs"]
mod tests;
