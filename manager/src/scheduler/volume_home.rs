//! Pure: finds the nodes with the volumes of a task, so that no task starts on an empty or outdated copy.
//!
//! A sole writer goes to its data, as `volume_consent.rs` defines. For all other tasks, and for a sole writer
//! without known data, a search decides: a writer goes to the last node of its slot, else to the node that has
//! written the volume last, else to the only copy. A reader may use any copy. Beyond the slot's last node, only
//! nodes within the constraints count. An outdated copy never counts.
//!
//! An added replica goes to the node of the original one only if it has run there, or if no other node takes it.
//!
//! Anonymous volumes and directories have a single current copy, which `unnamed_data.rs` finds.
//!
//! No task waits for a copy that its node has found empty, or whose loss the operator has accepted.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::name::short_list;
use swarmnet_model::rules::local_volumes::{self, Affinity, Claim};
use swarmnet_model::rules::unnamed_data::{self, UnnamedClaim};
use swarmnet_model::rules::volume_consent::{
    expected_copies, is_loss_accepted, is_released, required_copies,
};
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::{Node, NodeId, Tables, Task, TaskReason};

/// Nodes on which a task finds its volumes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VolumeHome {
    nodes: BTreeSet<NodeId>,
    /// Empty unless the task waits.
    volumes: Vec<String>,
    kind: HomeKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum HomeKind {
    /// Preferred, for a task that would wait if the volumes there mattered.
    Released,
    Preferred,
    Required,
    /// The nodes have different copies, and the user must choose.
    Ambiguous,
    /// Each node has only some of the volumes.
    Split,
}

/// Nodes with the files of the original replica, by volume. A pass looks them up only once, because that
/// visits all writers of the volume.
pub(super) type OriginalNodes = BTreeMap<String, Vec<NodeId>>;

/// Search for the nodes with some volumes of a task.
struct Search<'s> {
    tables: &'s Tables,
    users: &'s VolumeUsers,
    task: &'s Task,
    last_node: Option<&'s NodeId>,
    claims: Vec<&'s Claim>,
}

impl VolumeHome {
    /// Returns the homes to try in turn. Unless the last one is binding, any node may follow.
    pub(super) fn of(
        tables: &Tables,
        users: &VolumeUsers,
        originals: &mut OriginalNodes,
        task: &Task,
    ) -> Vec<Self> {
        if task.node_id.is_some() {
            return Vec::new();
        }
        let mut homes = match Self::of_sole_writer(tables, users, task) {
            Some(home) => vec![home],
            None => Self::search(tables, users, task),
        };
        if let Some(home) = homes.pop_if(|home| home.is_binding() && !home.holds(tables, task)) {
            homes.extend(home.release(tables, users, task));
        }
        for claim in users.unnamed_claims(task) {
            Self::add_unnamed(claim, task, &mut homes);
        }
        if !homes.last().is_some_and(Self::is_binding) {
            Self::avoid_original(tables, users, originals, task, &mut homes);
        }
        homes
    }

    /// Narrows the homes to the node with an anonymous volume or a directory.
    fn add_unnamed(claim: UnnamedClaim<'_>, task: &Task, homes: &mut Vec<Self>) {
        let node = &claim.node.id;
        let is_bound = homes.last().is_some_and(Self::is_binding);
        if claim.affinity == Affinity::Required {
            let own = Self {
                nodes: [node.clone()].into(),
                volumes: Vec::new(),
                kind: HomeKind::Required,
            };
            let mut home = homes.pop_if(|_| is_bound).unwrap_or(own);
            if home.nodes.insert(node.clone()) {
                home.kind = HomeKind::Split;
            } else if home.kind == HomeKind::Required {
                home.nodes.retain(|other| other == node);
            }
            home.volumes.push(claim.key);
            *homes = vec![home];
        } else if unnamed_data::directory_of(&claim.key).is_some() && !is_bound {
            homes.splice(..0, Self::preferring([node]));
        } else if homes.is_empty() && task.slot_facts.last_node.as_ref() == Some(node) {
            homes.extend(Self::preferring([node]));
        }
    }

    /// Keeps an added replica off the files of the original one, and if possible off their outdated copies.
    fn avoid_original(
        tables: &Tables,
        users: &VolumeUsers,
        originals: &mut OriginalNodes,
        task: &Task,
        homes: &mut Vec<Self>,
    ) {
        let mut claims = local_volumes::claims(tables, task);
        claims.retain(|claim| {
            claim.is_written && local_volumes::is_added_replica(tables, task, &claim.name)
        });
        let mut avoided = BTreeSet::new();
        for Claim { name, .. } in &claims {
            let nodes = originals.entry(name.clone()).or_insert_with(|| {
                let current = users.current(name, None).map(|node| &node.id);
                current.into_iter().chain(users.created_on(name)).cloned().collect()
            });
            avoided.extend(nodes.iter().cloned());
        }
        if avoided.is_empty() {
            return;
        }
        let last_node = task.slot_facts.last_node.as_ref();
        let search = Search { tables, users, task, last_node, claims: claims.iter().collect() };
        let own = search.last_node().map(|home| home.nodes).unwrap_or_default();
        for home in &mut *homes {
            home.nodes.retain(|node| own.contains(node) || !avoided.contains(node));
        }
        let others = || tables.nodes.values().filter(|node| !avoided.contains(&node.id));
        let clean =
            others().filter(|node| claims.iter().all(|claim| search.is_present(node, &claim.name)));
        homes.extend(Self::preferring(clean.map(|node| &node.id)));
        homes.extend(Self::preferring(others().map(|node| &node.id)));
        homes.dedup();
    }

    fn search(tables: &Tables, users: &VolumeUsers, task: &Task) -> Vec<Self> {
        let claims = local_volumes::claims(tables, task);
        let last_node = task.slot_facts.last_node.as_ref();
        // The volumes that a task writes decide before those that it reads.
        for affinity in [Affinity::Required, Affinity::Preferred] {
            for is_written in [true, false] {
                let chosen = claims
                    .iter()
                    .filter(|claim| (claim.affinity, claim.is_written) == (affinity, is_written));
                let search = Search { tables, users, task, last_node, claims: chosen.collect() };
                let mut homes = match is_written {
                    _ if search.claims.is_empty() => continue,
                    true => Vec::from_iter(search.for_writer()),
                    false => search.for_reader(),
                };
                if homes.is_empty() {
                    homes.extend(search.successor_of_outdated());
                }
                let Some(last) = homes.last_mut() else { continue };
                if affinity == Affinity::Required {
                    last.kind = last.kind.max(HomeKind::Required);
                    last.volumes = search.claims.iter().map(|claim| claim.name.clone()).collect();
                }
                return homes;
            }
        }
        Vec::new()
    }

    fn of_sole_writer(tables: &Tables, users: &VolumeUsers, task: &Task) -> Option<Self> {
        let mut copies = expected_copies(tables, users, task);
        // A task that is released from all its copies still prefers them to any other.
        if !copies.iter().all(|(name, home)| is_released(tables, name, home, task)) {
            copies = required_copies(tables, users, task);
        }
        let nodes: BTreeSet<_> = copies.iter().map(|(_, node)| node.id.clone()).collect();
        let kind = if nodes.len() > 1 { HomeKind::Split } else { HomeKind::Required };
        let volumes = copies.into_iter().map(|(name, _)| name).collect();
        (!nodes.is_empty()).then_some(Self { nodes, volumes, kind })
    }

    fn nodes<'t>(&self, tables: &'t Tables) -> impl Iterator<Item = &'t Node> {
        self.nodes.iter().filter_map(|id| tables.nodes.get(id)).map(AsRef::as_ref)
    }

    /// True if one of these nodes has a copy from which the task is not released.
    fn holds(&self, tables: &Tables, task: &Task) -> bool {
        let awaited = local_volumes::awaited_by(tables, task);
        awaited.iter().filter(|name| !unnamed_data::is_key(name)).any(|name| {
            self.nodes(tables).any(|node| {
                (node.may_have_volume(name) || node.has_shared_volume(name))
                    && !is_released(tables, name, node, task)
            })
        })
    }

    /// Returns the homes of a task that need not wait for these nodes: the node to which another user of the same
    /// copy has gone, these nodes, and the nodes without old data. Only the operator can allow a start on old data.
    fn release(self, tables: &Tables, users: &VolumeUsers, task: &Task) -> Vec<Self> {
        let has_left = |writer: &&Task| {
            let last_node = writer.slot_facts.last_node.as_ref();
            writer.service_id != task.service_id
                && writer.is_live()
                && last_node.is_some_and(|node| self.nodes.contains(node))
        };
        let writers = self.volumes.iter().flat_map(|name| users.writers_of(name));
        let followed = writers.filter(has_left).filter_map(|writer| writer.node_id.as_ref());
        let has_data = |node: &Node| self.volumes.iter().any(|name| node.may_have_data_in(name));
        let is_accepted = self
            .volumes
            .iter()
            .any(|name| self.nodes(tables).any(|node| is_loss_accepted(tables, name, node, task)));

        let mut homes = Vec::from_iter(Self::preferring(followed));
        homes.push(Self {
            nodes: self.nodes.clone(),
            volumes: Vec::new(),
            kind: HomeKind::Released,
        });
        if tables.nodes.values().any(|node| has_data(node)) {
            let clean = tables.nodes.values().filter(|node| !has_data(node));
            homes.extend(Self::preferring(clean.map(|node| &node.id)));
            if !is_accepted {
                homes.push(self);
            }
        }
        homes
    }

    /// Returns the nodes for which a task waits, unless one of them could take it with all its volumes.
    pub(super) fn unavailable_nodes<'t>(
        &self,
        tables: &'t Tables,
        refuses: impl Fn(&Node) -> bool,
    ) -> Vec<&'t Node> {
        let is_unavailable = self.kind == HomeKind::Split || self.nodes(tables).all(refuses);
        self.nodes(tables).filter(|_| self.is_binding() && is_unavailable).collect()
    }

    /// True if the task may have to create its volumes, on any node.
    pub(super) fn is_released(&self) -> bool {
        self.kind == HomeKind::Released
    }

    /// Returns the node of another task that is about to create an exclusive volume of this task.
    pub(super) fn of_new_volume<'n>(
        tables: &Tables,
        task: &Task,
        created_on: impl Fn(&str) -> Option<&'n NodeId>,
    ) -> Option<Self> {
        let claims = local_volumes::claims(tables, task);
        Self::preferring(
            claims
                .iter()
                .filter(|claim| claim.is_exclusive)
                .find_map(|claim| created_on(&claim.name)),
        )
    }

    fn preferring<'n>(nodes: impl IntoIterator<Item = &'n NodeId>) -> Option<Self> {
        let nodes: BTreeSet<_> = nodes.into_iter().cloned().collect();
        (!nodes.is_empty()).then_some(Self {
            nodes,
            volumes: Vec::new(),
            kind: HomeKind::Preferred,
        })
    }

    /// True if the task waits when these nodes refuse it.
    pub(super) fn is_binding(&self) -> bool {
        self.kind > HomeKind::Preferred
    }

    pub(super) fn admits(&self, node: &Node) -> bool {
        self.kind <= HomeKind::Required && self.nodes.contains(&node.id)
    }

    pub(super) fn reason(&self) -> TaskReason {
        if self.kind == HomeKind::Ambiguous {
            TaskReason::AmbiguousVolume
        } else {
            TaskReason::WaitsForVolume
        }
    }

    /// Explains the wait, given each node's reason for its refusal.
    pub(super) fn explain<'n>(
        &self,
        refusals: impl Iterator<Item = (&'n Node, impl ToString)>,
    ) -> String {
        let own = refusals.filter(|(node, _)| self.nodes.contains(&node.id));
        let mut own: Vec<_> = own.map(|(node, why)| (node.hostname(), why.to_string())).collect();
        own.sort();
        let places = match self.kind {
            HomeKind::Split => {
                format!("{}: no node has them all", short_list(own.iter().map(|(host, _)| *host)))
            }
            HomeKind::Ambiguous => format!(
                "{}: the newest copy is unknown",
                short_list(own.iter().map(|(host, _)| *host))
            ),
            HomeKind::Released | HomeKind::Preferred | HomeKind::Required => {
                short_list(own.iter().map(|(host, why)| format!("{host}: {why}")))
            }
        };
        format!("no suitable node (local {} is on {places})", unnamed_data::titles(&self.volumes))
    }
}

impl Search<'_> {
    fn for_writer(&self) -> Option<VolumeHome> {
        let shared = || self.best(|node| self.count(|claim| node.has_shared_volume(&claim.name)));
        self.last_node().or_else(|| self.newest_copy()).or_else(shared)
    }

    fn for_reader(&self) -> Vec<VolumeHome> {
        let newest = self.newest_copy().filter(|home| home.nodes.len() == 1);
        let has = |node: &Node, name: &str| {
            node.has_volume(name) && self.is_present(node, name) || node.has_shared_volume(name)
        };
        let any = self.best(|node| self.count(|claim| has(node, &claim.name)));
        [newest, self.last_node(), any].into_iter().flatten().collect()
    }

    fn last_node(&self) -> Option<VolumeHome> {
        let last = self.last_node?;
        let current = self.claims.iter().filter_map(|claim| {
            if self.is_added(claim) && self.users.is_taken_over(&claim.name, last) {
                return Some(last);
            }
            self.users.current(&claim.name, Some(last)).map(|node| &node.id)
        });
        // A volume that has moved takes the task along.
        VolumeHome::preferring(current.min_by_key(|node| *node == last))
    }

    /// Returns the node with the present copy, if the constraints admit a node with an outdated one.
    fn successor_of_outdated(&self) -> Option<VolumeHome> {
        let nodes = &self.tables.nodes;
        let selector = self.task.spec.placement.selector();
        let outdated = self.tables.volume_records().outdated.iter().find(|copy| {
            self.claims.iter().any(|claim| claim.name == copy.volume && !self.is_added(claim))
                && nodes.get(&copy.node).is_some_and(|node| selector.may_match(node))
                && nodes.get(&copy.successor).is_some_and(|node| node.may_have_volume(&copy.volume))
        });
        VolumeHome::preferring(outdated.map(|copy| &copy.successor))
    }

    /// Returns the nodes with the best copies of the exclusive volumes. Where a volume is also on shared
    /// storage, a local copy counts only if it was written last.
    fn newest_copy(&self) -> Option<VolumeHome> {
        let facts =
            self.claims.iter().filter(|claim| claim.is_exclusive).map(|Claim { name, .. }| {
                let is_shared = self.tables.nodes.values().any(|node| node.has_shared_volume(name));
                (name, self.users.current(name, None).map(|node| &node.id), is_shared)
            });
        let facts: Vec<_> = facts.collect();
        let score = |node: &Node| self.score_copies(node, &facts);
        let mut home = self.best(score)?;
        let (written, filled, _) = score(&self.tables.nodes[home.nodes.first()?]);
        if home.nodes.len() > 1 && written + filled > 0 {
            home.kind = HomeKind::Ambiguous;
        }
        Some(home)
    }

    /// Counts the volumes that were last written on a node, that have data there, and that exist there.
    fn score_copies(
        &self,
        node: &Node,
        facts: &[(&String, Option<&NodeId>, bool)],
    ) -> (usize, usize, usize) {
        let mut written = 0;
        let mut filled = 0;
        let mut present = 0;
        for (name, last, is_shared) in facts.iter().filter(|fact| self.is_present(node, fact.0)) {
            let is_last = *last == Some(&node.id);
            // An added replica has its own data, and may be writing it.
            if !is_last && self.users.has_added_replica(name, &node.id) {
                continue;
            }
            written += usize::from(is_last);
            filled += usize::from(!is_shared && node.has_data_in(name));
            present += usize::from(!is_shared && node.has_volume(name));
        }
        (written, filled, present)
    }

    /// Returns the nodes within the constraints that have the highest score above zero.
    fn best<S: Ord + Default>(&self, score: impl Fn(&Node) -> S) -> Option<VolumeHome> {
        let selector = self.task.spec.placement.selector();
        let scored = self.tables.nodes.values().map(|node| (score(node), node));
        let scored: Vec<_> = scored
            .filter(|(score, node)| *score > S::default() && selector.may_match(node))
            .collect();
        let highest = scored.iter().map(|(score, _)| score).max()?;
        VolumeHome::preferring(
            scored.iter().filter(|(score, _)| score == highest).map(|(_, node)| &node.id),
        )
    }

    /// False if the node's copy is outdated.
    fn is_present(&self, node: &Node, name: &str) -> bool {
        self.tables.volume_records().successor(name, &node.id).is_none()
    }

    fn is_added(&self, claim: &Claim) -> bool {
        local_volumes::is_added_replica(self.tables, self.task, &claim.name)
    }

    fn count(&self, holds: impl Fn(&Claim) -> bool) -> usize {
        self.claims.iter().filter(|claim| holds(claim)).count()
    }
}
