//! Pure: records the operator's decisions to let a sole writer start without its data.

use std::sync::Arc;

use swarmnet_model::cluster::volumes::Consent;
use swarmnet_model::rules::volume_consent::{excluded_copies, is_consent};
use swarmnet_model::{CallError, Code, Node, NodeState, Service, Tables, VolumeRecords};

use crate::nodes::namesakes::Namesakes;
use crate::store::Change;

/// Records the consent that the constraints of a new or updated service express.
pub(crate) fn of_constraints(tables: &Tables, service: &Service) -> Option<Change> {
    let before = tables.services.get(&service.id).map(|present| &present.spec.task.placement);
    let next = &service.spec.task.placement;
    if before == Some(next) {
        return None;
    }
    let mut records = tables.volume_records().clone();
    // An earlier consent does not cover the nodes that these constraints admit.
    if before.is_some_and(|before| before.constraints != next.constraints) {
        records.consents.retain(|consent| consent.service != service.id);
    }
    for (volume, home) in excluded_copies(tables, &service.spec) {
        if is_consent(tables, &volume, home, before, next) {
            records.note_consent(Consent {
                volume,
                node: home.id.clone(),
                service: service.id.clone(),
                is_loss_accepted: false,
            });
        }
    }
    Change::put_volume_records(tables, records)
}

/// `volume accept VOLUME`: ends the doubt about a volume. Without one, it releases the writers that wait because
/// their constraints exclude the data.
pub(super) fn accept_loss(
    tables: &Tables,
    records: &mut VolumeRecords,
    volume: &str,
) -> Result<(), CallError> {
    let is_down_home = |node: &&Arc<Node>| {
        node.status.state == NodeState::Down && node.volume_uses.contains_key(volume)
    };
    if let Some(home) = tables.nodes.values().find(is_down_home) {
        let host = home.hostname();
        let message = format!(
            "volume {volume} is on {host}, which is down. To give up its data: docker node rm --force {}",
            Namesakes::of(tables).reference(home)
        );
        return Err(CallError::api(Code::FailedPrecondition, message));
    }
    if records.is_in_doubt(volume) {
        records.accept(volume);
        return Ok(());
    }
    let mut outcome = Err(CallError::not_found("lost volume", volume));
    for service in tables.services.values() {
        if !tables.tasks.of(&service.id).any(|task| task.waits_for_volume()) {
            continue;
        }
        for (name, home) in excluded_copies(tables, &service.spec) {
            if name == volume {
                records.note_consent(Consent {
                    volume: name,
                    node: home.id.clone(),
                    service: service.id.clone(),
                    is_loss_accepted: true,
                });
                outcome = Ok(());
            }
        }
    }
    outcome
}
