//! A cluster case: its function, its tier, its engines and the lab that the case needs.

use clap::ValueEnum;
use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::Variant;

use crate::lab::Lab;

/// The command that runs a case.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Tier {
    /// `make test`
    Gate,
    /// `make test-full`, which includes the gate
    Full,
    /// `make test-matrix`: older engines, or the cases of the variants that the environment turns on
    Matrix,
    /// Only by the case's whole name.
    #[value(skip)]
    OnRequest,
}

/// How much other load a case tolerates. The groups run one after the other.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Group {
    /// Only waits for states, so the machine may be busy
    Untimed,
    /// Checks limits of a second or more, and mostly waits
    Timed,
    /// Checks shorter limits, or needs all processors
    Alone,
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
    /// Like `OwnLab`, and needs the program of the last release.
    Upgrade(fn(Engine)),
}

/// Cases about one part of swarmnet.
pub(crate) struct Area {
    pub(super) name: &'static str,
    pub(super) cases: &'static [Case],
    pub(super) is_harsh: bool,
}

pub(crate) const fn area(name: &'static str, cases: &'static [Case]) -> Area {
    Area { name, cases, is_harsh: false }
}

impl Area {
    /// Lets the matrix repeat all cases of the area with the variants of [`Variant::HARSH`] together.
    pub(crate) const fn harsh(self) -> Self {
        Self { is_harsh: true, ..self }
    }
}

pub(crate) struct Case {
    pub(super) name: &'static str,
    pub(super) body: Body,
    pub(super) tier: Tier,
    /// Engines that the case runs on; `make case` uses the first. `None`: any single engine.
    pub(super) engines: Option<&'static [Engine]>,
    pub(super) group: Group,
    /// For each variant of a run, the reason why the case cannot apply to it.
    pub(super) exclusions: [Option<&'static str>; Variant::ALL.len()],
    /// For each variant, whether the matrix repeats the case with only this variant.
    pub(super) repetitions: [bool; Variant::ALL.len()],
    pub(super) needs_browser: bool,
}

pub(crate) const fn gate(name: &'static str, body: Body) -> Case {
    Case {
        name,
        body,
        tier: Tier::Gate,
        engines: None,
        group: Group::Untimed,
        exclusions: [None; Variant::ALL.len()],
        repetitions: [false; Variant::ALL.len()],
        needs_browser: false,
    }
}

pub(crate) const fn full(name: &'static str, body: Body) -> Case {
    Case { tier: Tier::Full, ..gate(name, body) }
}

pub(crate) const fn on_request(name: &'static str, body: Body) -> Case {
    Case { tier: Tier::OnRequest, ..gate(name, body) }
}

impl Case {
    /// Sets the engines, in place of the newest. Runs on older engines belong to the matrix.
    pub(crate) const fn on(self, engines: &'static [Engine]) -> Self {
        Self { engines: Some(engines), ..self }
    }

    /// Lets the matrix repeat the case on every older engine.
    pub(crate) const fn matrix(self) -> Self {
        self.on(Engine::ALL)
    }

    /// Lets the matrix repeat the case with only this variant.
    pub(crate) const fn also_with(mut self, variant: Variant) -> Self {
        self.repetitions[variant as usize] = true;
        self
    }

    /// Omits the case in a variant that contradicts its premise. A fault of swarmnet is no reason.
    ///
    /// If this takes the case out of the harsh run, the matrix tries it on awkward hosts without tap NICs.
    pub(crate) const fn not_with(mut self, variant: Variant, reason: &'static str) -> Self {
        self.exclusions[variant as usize] = Some(reason);
        self
    }

    /// Omits the case in the variants that `swarmnet-lab up --cloud` refuses.
    pub(crate) const fn in_a_cloud(self) -> Self {
        const REASON: &str = "the lab's cloud has its own uplinks and routes";
        self.not_with(Variant::Awkward, REASON).not_with(Variant::Tap, REASON)
    }

    /// Has `tests/browser` built before the case runs.
    pub(crate) const fn in_a_browser(self) -> Self {
        Self { needs_browser: true, ..self }
    }

    /// Puts the case into [`Group::Timed`].
    pub(crate) const fn timed(self) -> Self {
        Self { group: Group::Timed, ..self }
    }

    /// Puts the case into [`Group::Alone`].
    pub(crate) const fn alone(self) -> Self {
        Self { group: Group::Alone, ..self }
    }
}
