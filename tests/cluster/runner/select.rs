//! The command line, and the runs that it selects.

use std::num::NonZeroUsize;

use clap::Parser;
use clap::builder::PossibleValuesParser;
use swarmnet_tests::harness::engine::Engine;

use super::case::{Body, Case, Tier};
use crate::cases::AREAS;

/// Cluster cases. With only `--include-ignored`: the full tier.
#[derive(Parser)]
pub(super) struct Options {
    /// Parts of names: these cases run in this order, in one lab, each on one engine
    pub(super) names: Vec<String>,
    /// Only the cases of `make test`
    #[arg(long)]
    gate: bool,
    /// Only the cases of this area
    #[arg(long, value_parser = PossibleValuesParser::new(AREAS.iter().map(|(name, _)| *name)))]
    area: Option<String>,
    /// Only the cases that judge wall-clock time (true), or only the other cases (false)
    #[arg(long)]
    timed: Option<bool>,
    /// Runs of each named case; every run must pass
    #[arg(long, env = "REPEAT", default_value = "1", requires = "names")]
    pub(super) repeat: NonZeroUsize,
    /// Labs that run cases at the same time
    #[arg(long, env = "LABS", default_value = "5")]
    pub(super) labs: NonZeroUsize,
    /// Print the names of the cases, and run none
    #[arg(long)]
    pub(super) list: bool,
    /// Run the cases; without this flag, as in a plain `cargo test`, all are ignored
    #[arg(long, alias = "ignored")]
    include_ignored: bool,
    /// Options that `cargo test` passes to every test program.
    #[arg(long = "test-threads", aliases = ["skip", "color", "format"], hide = true)]
    _libtest_options: Vec<String>,
    /// Flags that `cargo test` passes to every test program.
    #[arg(long = "nocapture", short = 'q', aliases = ["show-output", "exact", "quiet"], hide = true)]
    #[arg(action = clap::ArgAction::Count)]
    _libtest_flags: u8,
}

/// A case on one engine.
#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) case: &'static Case,
    pub(super) engine: Engine,
}

impl Run {
    pub(super) fn is_forming(&self) -> bool {
        matches!(self.case.body, Body::Forming(_))
    }
}

impl Options {
    /// Returns the runs in the order of their start.
    pub(super) fn runs(&self) -> Vec<Run> {
        let cases = self.cases().into_iter().filter(|case| self.why_ignored(case).is_none());
        let on_engines =
            |case| self.engines(case).into_iter().map(move |engine| Run { case, engine });
        let mut runs: Vec<Run> = cases.flat_map(on_engines).collect();
        if self.names.is_empty() {
            // Cases with their own labs take longest. A change of the engine costs a new lab.
            let is_in_pool = |run: &Run| !matches!(run.case.body, Body::OwnLab(_));
            runs.sort_by_key(|run| (!run.is_forming(), is_in_pool(run), run.engine));
        }
        runs
    }

    /// Returns the selected cases that do not run, each with the reason.
    pub(super) fn ignored(&self) -> Vec<(&'static Case, &'static str)> {
        self.cases().into_iter().filter_map(|case| Some((case, self.why_ignored(case)?))).collect()
    }

    fn why_ignored(&self, case: &Case) -> Option<&'static str> {
        if !self.include_ignored && !self.list {
            return Some("needs root and the lab; run by make case");
        }
        let is_named = self.names.iter().any(|name| name == case.name);
        (case.tier == Tier::OnRequest && !is_named).then_some("runs on request")
    }

    fn cases(&self) -> Vec<&'static Case> {
        let areas = AREAS.iter().filter(|(area, _)| self.area.as_ref().is_none_or(|it| it == area));
        let position = |case: &Case| self.names.iter().position(|part| case.name.contains(part));
        let mut cases: Vec<&Case> = areas
            .flat_map(|(_, cases)| *cases)
            .filter(|case| !self.gate || case.tier == Tier::Gate)
            .filter(|case| self.timed.is_none_or(|timed| case.is_timed == timed))
            .filter(|case| self.names.is_empty() || position(case).is_some())
            .collect();
        cases.sort_by_key(|case| position(case));
        cases
    }

    fn engines(&self, case: &Case) -> Vec<Engine> {
        let is_matrix = self.names.is_empty() && (!self.gate || case.is_matrix_in_gate);
        match (case.engines, Engine::from_env()) {
            (None, chosen) => vec![chosen.unwrap_or(Engine::NEWEST)],
            (Some(engines), Some(chosen)) => {
                engines.iter().copied().filter(|it| *it == chosen).collect()
            }
            (Some(engines), None) if is_matrix => engines.to_vec(),
            (Some(engines), None) => engines[..1].to_vec(),
        }
    }
}
