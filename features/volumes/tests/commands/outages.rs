//! Losses of hosts and of the managers.

use swarmnet_manager::dispatcher::restored;
use swarmnet_manager::records_after_restore;
use swarmnet_manager::store::Change;
use swarmnet_model::{Clock as _, DesiredState, NodeId, NodeReason, NodeState, NodeStatus, Tables};
use swarmnet_proto::v1::VolumeWriter;

use crate::cluster::Cluster;
use crate::database::VOLUME;

impl Cluster {
    /// Returns the newest node of a host.
    pub(crate) fn node_of(&self, host: &str) -> NodeId {
        let tables = self.tables();
        let nodes = tables.nodes.values().filter(|node| node.hostname() == host);
        nodes.max_by_key(|node| node.created_at).unwrap().id.clone()
    }

    pub(crate) fn lose(&self, host: &str) {
        self.hosts[host].leave();
        self.set_status(&self.node_of(host), NodeState::Down, None);
    }

    pub(crate) fn set_status(&self, id: &NodeId, state: NodeState, reason: Option<NodeReason>) {
        let status = NodeStatus { state, reason, ..self.tables().nodes[id].status.clone() };
        self.leader().write(vec![Change::SetNodeStatus { id: id.clone(), status }]);
    }

    /// Restores the swarm on a new manager. The hosts report in this order, and those whose node the backup does not
    /// know keep running their tasks until they join again.
    pub(crate) async fn restore(&self, backup: &Tables, hosts: [&str; 3]) {
        let lost = self.tables();
        let identities = hosts.map(|host| (host, self.node_of(host)));
        self.leader().replace_tables(backup.clone(), self.clock.clone());
        let records = records_after_restore(backup);
        self.leader().write(Vec::from_iter(Change::put_volume_records(backup, records)));
        for id in backup.nodes.keys() {
            self.set_status(id, NodeState::Unknown, Some(NodeReason::Restored));
        }
        let mut unknown = Vec::new();
        for (host, id) in identities {
            if backup.nodes.contains_key(&id) {
                self.open_session(host, &id, &lost);
            } else {
                unknown.push(host);
            }
        }
        for id in backup.nodes.keys().filter(|id| !lost.nodes.contains_key(*id)) {
            self.set_status(id, NodeState::Down, None);
        }
        self.settle().await;
        for host in unknown {
            self.hosts[host].leave();
            self.join(host);
        }
    }

    fn open_session(&self, host: &str, id: &NodeId, last_view: &Tables) {
        let description = self.hosts[host].describe(&self.tables().nodes[id]);
        self.leader().write(Vec::from_iter(description));
        let started =
            last_view.tasks.on(id).filter(|task| task.desired_state != DesiredState::Ready);
        let writers = Vec::from_iter(started.map(|task| VolumeWriter {
            volume: VOLUME.to_owned(),
            task_id: task.id.to_string(),
            created_at: task.logical_time().0,
            is_live: task.is_live(),
            service_name: task.service_name.clone(),
            slot: task.slot,
            has_run: task.has_run(),
        }));
        let changes = restored::volumes(&self.tables(), id, &writers, self.clock.now());
        self.leader().write(changes);
        self.set_status(id, NodeState::Ready, None);
    }
}
