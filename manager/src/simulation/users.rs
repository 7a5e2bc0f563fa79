//! Simulated users: create, update and remove services, drain and remove nodes, and leave old copies of volumes.

use rand::RngExt;
use swarmnet_model::rules::unnamed_data::is_key;
use swarmnet_model::{Availability, Call, Node, NodeId, ServiceId};

use super::Simulation;
use crate::control::changes_of;
use crate::store::Change;
use crate::world::service;

const NAMES: [&str; 4] = ["api", "db", "web", "www"];
const MODES: [&str; 5] = ["replicas=1", "replicas=2", "replicas=3", "replicas=5", "global"];
const IMAGES: [&str; 3] = ["image=one", "image=two", "image=three"];
/// Sole writers, as (name, replicas, mount). The last has an anonymous volume.
const DATABASES: [(&str, &str, &str); 4] = [
    ("sql", "replicas=1", "volume=rows"),
    ("shard", "replicas=2", "volume=shard-{{.Task.Slot}}"),
    ("bound", "replicas=1", "directory=/srv/db"),
    ("plain", "replicas=1", "volume="),
];
/// Node that users may remove, and that they may exclude by a constraint.
const SPARE_NODE: &str = "n1";

impl Simulation {
    /// Lets a database write before the faults begin.
    pub(super) fn start_databases(&mut self) -> Result<(), String> {
        let index = self.rng.random_range(0..DATABASES.len());
        self.change_database(index)?;
        while self.volumes.written().next().is_none() && self.counts.seconds < 20 {
            self.lead_all()?;
            for id in self.agents.keys().cloned().collect::<Vec<_>>() {
                self.work(&id, true)?;
            }
            self.pass(1);
        }
        Ok(())
    }

    /// Creates, removes, scales or updates a database, and sometimes puts old data on another node.
    fn change_database(&mut self, index: usize) -> Result<(), String> {
        if self.rng.random_bool(0.3) {
            let node = self.any_node();
            let agent = self.agents.get_mut(&node).expect("every node has one");
            agent
                .volumes
                .local
                .extend(self.volumes.written().filter(|name| !is_key(name)).cloned());
        }
        let ((name, replicas, volume), image) = (DATABASES[index], self.image());
        let changes = match (self.service_id(name), self.rng.random_range(0..6)) {
            (None, _) => self.creation(name, &[replicas, volume, "arch=amd64", "restart-delay=1"]),
            (Some(id), 0) => vec![Change::MarkServiceRemoved { id }],
            (Some(id), 1) => self.world().updated(id.as_str(), &["replicas=0"]),
            (Some(id), 2) => self
                .world()
                .updated(id.as_str(), &[&format!("constraint=node.hostname!={SPARE_NODE}")]),
            (Some(id), _) => self.world().updated(id.as_str(), &[replicas, image]),
        };
        self.write(changes).map(drop)
    }

    fn service_id(&self, name: &str) -> Option<ServiceId> {
        let mut known = self.tables.services.values();
        known
            .find(|it| it.spec.name == name && !it.pending_delete)
            .map(|service| service.id.clone())
    }

    fn creation(&self, name: &str, words: &[&str]) -> Vec<Change> {
        let mut new = service(name, words);
        new.id = ServiceId::from_text(format!("{name}{}", self.counts.entries));
        vec![Change::CreateService(Box::new(new))]
    }

    /// Removes a node by force, with its agent.
    fn remove_node(&mut self) -> Result<(), String> {
        // The leader records a writer in less time than a user needs.
        self.lead_all()?;
        let id = NodeId::from_text(SPARE_NODE);
        self.agents.remove(&id);
        self.lost.extend(self.tables.tasks.on(&id).map(|task| task.id.clone()));
        let changes = changes_of(
            &self.tables,
            &Call::RemoveNode { id, force: true },
            self.leader_time(),
            &mut || 1,
        );
        self.write(changes.unwrap_or_default()).map(drop)
    }

    pub(super) fn user(&mut self) -> Result<(), String> {
        if self.rng.random_bool(0.01) {
            return self.remove_node();
        }
        let index = self.rng.random_range(0..NAMES.len() + DATABASES.len());
        let Some(name) = NAMES.get(index) else { return self.change_database(index - NAMES.len()) };
        let changes = match (self.service_id(name), self.rng.random_range(0..10)) {
            (None, _) => {
                let words = self.words();
                self.creation(name, &words)
            }
            (Some(id), 0) => vec![Change::MarkServiceRemoved { id }],
            (Some(_), 1 | 2) => vec![self.drain()],
            (Some(id), _) => {
                let (replicas, image) = (self.replicas(), self.image());
                // An update cannot change the mode of a service.
                let is_global = self.tables.services[&id].spec.mode.is_per_node();
                let words = if is_global { vec![image] } else { vec![replicas, image] };
                self.world().updated(id.as_str(), &words)
            }
        };
        self.write(changes).map(drop)
    }

    fn words(&mut self) -> [&'static str; 5] {
        let mode = MODES[self.rng.random_range(0..MODES.len())];
        [mode, self.image(), "net=net", "publish=80", "restart-delay=1"]
    }

    fn image(&mut self) -> &'static str {
        IMAGES[self.rng.random_range(0..IMAGES.len())]
    }

    fn replicas(&mut self) -> &'static str {
        MODES[self.rng.random_range(0..MODES.len() - 1)]
    }

    fn drain(&mut self) -> Change {
        let id = NodeId::from_text(["n2", "n3"][self.rng.random_range(0..2)]);
        let mut node = Node::clone(&self.tables.nodes[&id]);
        node.spec.availability = match node.spec.availability {
            Availability::Active => Availability::Drain,
            Availability::Drain | Availability::Pause => Availability::Active,
        };
        let expected = node.spec_version;
        Change::UpdateNode { node: Box::new(node), expected }
    }
}
