//! A worker runs one case after the other, and keeps its lab for as long as the lab is clean.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use swarmnet_tests::harness::engine::Engine;

use super::case::Body;
use super::state::LabState;
use crate::lab::Lab;

pub(super) struct Worker {
    pub(super) name: String,
    /// Lab of the last case, with the state of its new swarm; no state after a forming case.
    lab: Option<(Lab, Option<LabState>)>,
}

impl Worker {
    pub(super) fn new(name: String) -> Self {
        Self { name, lab: None }
    }

    /// Runs a case; the error is the message of its panic.
    pub(super) fn run(&mut self, body: Body, engine: Engine) -> Result<(), String> {
        catch_unwind(AssertUnwindSafe(|| self.run_or_panic(body, engine))).map_err(message)
    }

    /// A panic drops the lab, which then keeps its logs and goes down.
    fn run_or_panic(&mut self, body: Body, engine: Engine) {
        match body {
            Body::Shared(case) => {
                let (lab, state) = self.take_swarm(engine);
                case(&lab);
                lab.form();
                lab.remove_all_services();
                state.assert_restored(&lab);
                self.lab = Some((lab, Some(state)));
            }
            Body::Destructive(case) => {
                let (lab, _) = self.take_swarm(engine);
                case(&lab);
                lab.stop();
            }
            Body::Forming(case) => {
                let kept = self.lab.take_if(|(_, state)| state.is_none());
                let lab = kept.map_or_else(|| self.start(engine), |(lab, _)| lab);
                case(&lab);
                self.lab = Some((lab, None));
            }
            Body::OwnLab(case) | Body::Upgrade(case) => {
                self.stop();
                case(engine);
            }
        }
    }

    fn take_swarm(&mut self, engine: Engine) -> (Lab, LabState) {
        let kept = self.lab.take_if(|(lab, state)| lab.engine() == engine && state.is_some());
        if let Some((lab, Some(state))) = kept {
            return (lab, state);
        }
        let lab = self.start(engine);
        lab.form();
        let state = LabState::read(&lab);
        (lab, state)
    }

    fn start(&mut self, engine: Engine) -> Lab {
        self.stop();
        Lab::on_engine(engine, &self.name, &[])
    }

    /// Removes the lab; the error is the message of a panic.
    pub(super) fn finish(&mut self) -> Result<(), String> {
        catch_unwind(AssertUnwindSafe(|| self.stop())).map_err(message)
    }

    pub(super) fn stop(&mut self) {
        if let Some((lab, _)) = self.lab.take() {
            lab.stop();
        }
    }
}

fn message(panic: Box<dyn Any + Send>) -> String {
    let literal = panic.downcast_ref::<&str>().map(ToString::to_string);
    literal.or_else(|| panic.downcast_ref().cloned()).unwrap_or_default()
}
