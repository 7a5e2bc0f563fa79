//! A cluster case: its function, its tier, its engines and the lab that the case needs.

use swarmnet_tests::harness::engine::Engine;

use crate::lab::Lab;

/// First tier that runs a case. Each tier has the cases of the tiers before.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    /// `make test`
    Gate,
    /// `make test-full`
    Full,
    /// Only by the case's whole name.
    OnRequest,
}

/// Function of a case, by the lab that the function needs.
#[derive(Clone, Copy)]
pub(crate) enum Body {
    /// Gets a swarm, and must restore its state. The runner removes services and unused networks.
    Shared(fn(&Lab)),
    /// Gets a swarm and may leave any state: the lab is removed afterwards.
    Destructive(fn(&Lab)),
    /// Runs after the forming cases before it, in a lab that had no swarm.
    Forming(fn(&Lab)),
    /// Starts and removes a lab with other hosts or options.
    OwnLab(fn(Engine)),
}

pub(crate) struct Case {
    pub(super) name: &'static str,
    pub(super) body: Body,
    pub(super) tier: Tier,
    /// Engines of the full tier; the gate and `make case` use the first. `None`: any single engine.
    pub(super) engines: Option<&'static [Engine]>,
    pub(super) is_matrix_in_gate: bool,
    pub(super) is_timed: bool,
}

pub(crate) const fn gate(name: &'static str, body: Body) -> Case {
    Case { name, body, tier: Tier::Gate, engines: None, is_matrix_in_gate: false, is_timed: false }
}

pub(crate) const fn full(name: &'static str, body: Body) -> Case {
    Case { tier: Tier::Full, ..gate(name, body) }
}

pub(crate) const fn on_request(name: &'static str, body: Body) -> Case {
    Case { tier: Tier::OnRequest, ..gate(name, body) }
}

impl Case {
    /// Sets the engines, in place of the newest.
    pub(crate) const fn on(self, engines: &'static [Engine]) -> Self {
        Self { engines: Some(engines), ..self }
    }

    /// Lets the full tier run the case on every engine.
    pub(crate) const fn matrix(self) -> Self {
        self.on(Engine::ALL)
    }

    /// Lets both tiers run the case on every engine.
    pub(crate) const fn matrix_in_gate(self) -> Self {
        Self { is_matrix_in_gate: true, ..self.matrix() }
    }

    /// Marks a case that judges wall-clock time, and therefore runs alone.
    pub(crate) const fn timed(self) -> Self {
        Self { is_timed: true, ..self }
    }
}
