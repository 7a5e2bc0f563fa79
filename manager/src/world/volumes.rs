//! Events of scenarios about the records of volumes: steps of a move, removed nodes, a restore.

use swarmnet_model::rules::volume_warnings;
use swarmnet_model::{
    Call, MoveId, NodeId, NodeReason, NodeState, NodeStatus, UnnamedData, VolumeCall,
};
use swarmnet_proto::v1::VolumeWriter;

use super::World;
use crate::control::changes_of;
use crate::dispatcher::restored;
use crate::store::Change;

impl World {
    /// Carries out the words after `volume`; returns a refusal, warnings, or the records.
    pub(crate) fn volume_event(&mut self, words: &[&str]) -> String {
        let id = MoveId::generate(&mut || 1);
        let node = NodeId::from_text;
        let call = match *words {
            ["begin", volume, from, to] => Call::Volume(VolumeCall::Begin {
                volume: volume.into(),
                from: node(from),
                to: node(to),
            }),
            ["renew"] => Call::Volume(VolumeCall::Renew(id)),
            ["stop"] => Call::Volume(VolumeCall::Stop(id)),
            ["commit"] => Call::Volume(VolumeCall::Commit(id)),
            ["abort"] => Call::Volume(VolumeCall::Abort(id)),
            ["accept", volume] => Call::Volume(VolumeCall::AcceptLoss { volume: volume.into() }),
            ["accept", volume, id] => {
                Call::Volume(VolumeCall::Choose { volume: volume.into(), node: node(id) })
            }
            ["lose", id] => Call::RemoveNode { id: node(id), force: true },
            ["tidy", id] => Call::RemoveNode { id: node(id), force: false },
            _ => return self.volume_fact(words),
        };
        let before = self.tables.clone();
        match changes_of(&self.tables, &call, self.now, &mut || 1) {
            Ok(changes) => self.write(changes),
            Err(refusal) => return format!("{}\n", refusal.message),
        }
        let ["accept", volume, ..] = *words else { return String::new() };
        let warnings = volume_warnings::of_acceptance(&before, &self.tables, volume);
        warnings.into_iter().map(|warning| warning + "\n").collect()
    }

    fn volume_fact(&mut self, words: &[&str]) -> String {
        let changes = match *words {
            ["records"] => return self.volume_lines(),
            ["copy", volume, id] => {
                let id = NodeId::from_text(id);
                let mut description = self.tables.nodes[&id].description.clone().unwrap();
                description.volumes.local.insert(volume.into());
                vec![Change::DescribeNode { id, description: Box::new(description) }]
            }
            [content @ ("database" | "files"), key, id] => {
                let id = NodeId::from_text(id);
                let mut description = self.tables.nodes[&id].description.clone().unwrap();
                let data = UnnamedData { written_at: self.now, is_database: content == "database" };
                description.volumes.unnamed.insert(key.into(), data);
                vec![Change::DescribeNode { id, description: Box::new(description) }]
            }
            ["restore"] => {
                let records = crate::records_after_restore(&self.tables);
                self.write(Vec::from_iter(Change::put_volume_records(&self.tables, records)));
                Vec::from_iter(self.tables.nodes.values().map(|node| Change::SetNodeStatus {
                    id: node.id.clone(),
                    status: NodeStatus::with_reason(
                        NodeState::Unknown,
                        NodeReason::Restored,
                        node.status.addr,
                    ),
                }))
            }
            ["written", volume, id, ref details @ ..] => {
                let writer = self.reported_writer(volume, details);
                restored::volumes(&self.tables, &NodeId::from_text(id), &[writer], self.now)
            }
            _ => panic!("no such event: volume {words:?}"),
        };
        self.write(changes);
        String::new()
    }

    /// Returns a running task `db.1` that the tables do not know, unless the details say otherwise.
    fn reported_writer(&self, volume: &str, details: &[&str]) -> VolumeWriter {
        let value = |key: &str| details.iter().find_map(|word| word.strip_prefix(key));
        let age: i64 = value("age=").map_or(0, |seconds| seconds.parse().unwrap());
        let second = self.now.plus(std::time::Duration::from_secs(1)).0 - self.now.0;
        VolumeWriter {
            volume: volume.into(),
            task_id: value("task=").unwrap_or("unknown").into(),
            created_at: self.now.0 - age * second,
            is_live: !details.contains(&"stopped"),
            service_name: value("service=").unwrap_or("db").into(),
            slot: value("slot=").map_or(1, |slot| slot.parse().unwrap()),
            has_run: !details.contains(&"unstarted"),
        }
    }

    fn volume_lines(&self) -> String {
        let records = self.tables.volume_records();
        let moves =
            records.moves.iter().map(|record| format!("{:?} {:?}\n", record.phase, record.volumes));
        let outdated = records.outdated.iter().map(|copy| {
            format!("{} on {} is outdated by {}\n", copy.volume, copy.node, copy.successor)
        });
        let lost = records
            .lost
            .iter()
            .map(|lost| format!("{} is lost with {}\n", lost.volume, lost.hostname));
        moves.chain(outdated).chain(lost).collect()
    }
}
