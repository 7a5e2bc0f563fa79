//! Simulated `swarmnet volume move`, which may die at any step, and whose copies may fail.

use rand::RngExt;
use swarmnet_model::{Call, MovePhase, VolumeCall, VolumeMove};

use super::Simulation;
use super::bugs::Bug;
use crate::control::changes_of;

/// Move of the living command.
pub(super) struct Mover {
    begun: VolumeMove,
    /// Writes that the verified copy has.
    copied: Option<u64>,
}

impl Simulation {
    /// Takes a step of a move, or begins one.
    pub(super) fn move_volume(&mut self) -> Result<(), String> {
        let Some(mut mover) = self.mover.take() else { return self.begin_move() };
        let VolumeMove { id, from, to, volumes, .. } = mover.begun.clone();
        let name = volumes.first().expect("a move has a volume");
        let reaches_both = [&from, &to].iter().all(|node| self.agents[*node].cut_since.is_none());
        let phase = self.tables.volume_records().find(&id).map(|it| it.phase);
        let has_stopped = phase == Some(MovePhase::Stopped)
            || self.bug == Some(Bug::CopiesBeforeTheWriterHasStopped)
                && phase == Some(MovePhase::Stopping);
        let goes_on = match (self.rng.random_range(0..40), mover.copied) {
            // The command or its manager dies.
            (0, _) => false,
            // A node fails, or a disk is full.
            (fate, _) if fate == 1 || !reaches_both => {
                self.call(VolumeCall::Abort(id)).map(|_| false)?
            }
            _ if phase == Some(MovePhase::Copying) => self.call(VolumeCall::Stop(id))?,
            (_, None) if has_stopped => {
                mover.copied =
                    Some(self.agents[&from].writes.get(name).copied().unwrap_or_default());
                self.agents
                    .get_mut(&to)
                    .expect("every node has one")
                    .volumes
                    .local
                    .insert(name.clone());
                true
            }
            (_, Some(copied)) if self.call(VolumeCall::Commit(id.clone()))? => {
                if self.agents[&from].writes.get(name).is_some_and(|writes| *writes != copied) {
                    return Err(format!("{to} has an incomplete copy of {name}\n{}", self.tasks()));
                }
                self.volumes.note_move(name, [&from, &to], &self.tables);
                self.counts.moves += 1;
                false
            }
            _ => self.call(VolumeCall::Renew(id))?,
        };
        self.mover = goes_on.then_some(mover);
        Ok(())
    }

    fn begin_move(&mut self) -> Result<(), String> {
        let (to, homes) = (self.any_node(), self.volumes.sole_homes());
        if homes.is_empty() || self.rng.random_bool(0.7) {
            return Ok(());
        }
        let (volume, from) = homes[self.rng.random_range(0..homes.len())].clone();
        if self.call(VolumeCall::Begin { volume, from, to })? {
            self.mover = self
                .tables
                .volume_records()
                .moves
                .last()
                .map(|it| Mover { begun: it.clone(), copied: None });
        }
        Ok(())
    }

    /// Returns false if the leader refuses the call.
    fn call(&mut self, call: VolumeCall) -> Result<bool, String> {
        self.last_id += 1;
        match changes_of(&self.tables, &Call::Volume(call), self.leader_time(), &mut || {
            self.last_id
        }) {
            Ok(changes) => self.write(changes).map(|outcome| outcome.is_ok()),
            Err(_) => Ok(false),
        }
    }
}
