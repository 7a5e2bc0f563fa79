//! The command line, and the runs that it selects.

use std::num::NonZeroUsize;

use clap::Parser;
use clap::builder::PossibleValuesParser;
use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::Variant;

use super::case::{Body, Case, Group, Tier};
use crate::AREAS;
use crate::support::releases::Release;

/// Runs cluster cases. Needs root.
#[derive(Parser)]
pub(super) struct Options {
    /// Parts of names: these cases run in this order, in one lab, each on one engine
    pub(super) names: Vec<String>,
    /// The cases of this tier
    #[arg(long, default_value = "full", conflicts_with = "names")]
    tier: Tier,
    /// Only the cases of these areas
    #[arg(long = "area", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(AREAS.iter().map(|(name, _)| *name)))]
    areas: Vec<String>,
    /// Only the cases of this group
    #[arg(long)]
    group: Option<Group>,
    /// Runs of each named case; every run must pass
    #[arg(long, env = "REPEAT", default_value = "1", requires = "names")]
    pub(super) repeat: NonZeroUsize,
    /// Labs that run untimed cases at the same time
    #[arg(long, env = "LABS", default_value = "5")]
    pub(super) labs: NonZeroUsize,
    /// Skip the cases that have passed according to the report in `TEST_REPORT`
    #[arg(long, conflicts_with = "names")]
    pub(super) resume: bool,
    /// Print the names of the cases, and run none
    #[arg(long)]
    pub(super) list: bool,
    /// Print the earlier releases that the cases need, and run none
    #[arg(long)]
    pub(super) list_releases: bool,
    /// Flags of Rust's own test harness, which have no effect here.
    #[arg(long = "nocapture", aliases = ["include-ignored", "ignored"], hide = true)]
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
    /// Returns the name of the run, such as `tasks_reach_a_vip@28` or `tasks_reach_a_vip@28-awkward`.
    pub(super) fn label(&self) -> String {
        let variants: String = Variant::chosen().map(Variant::suffix).collect();
        format!("{}@{}{variants}", self.case.name, self.engine.major())
    }

    pub(super) fn is_forming(&self) -> bool {
        matches!(self.case.body, Body::Forming(_))
    }

    pub(super) fn release(&self) -> Option<Release> {
        let Body::Upgrade(_, release) = self.case.body else { return None };
        Some(release)
    }

    /// Cases that need a new lab take longest, so they start first. Shared cases then keep their labs.
    fn start_order(&self) -> (u8, Engine) {
        let rank = match self.case.body {
            Body::Forming(_) => 0,
            Body::OwnLab(_) | Body::Upgrade(..) => 1,
            Body::Destructive(_) => 2,
            Body::Shared(_) => 3,
        };
        (rank, self.engine)
    }

    fn belongs_to(&self, tier: Tier) -> bool {
        let is_on_main_engine = self.engine == Engine::main();
        match tier {
            Tier::Gate => is_on_main_engine && self.case.tier == Tier::Gate,
            Tier::Full => is_on_main_engine && self.case.tier != Tier::Matrix,
            Tier::Matrix => self.engine != Engine::NEWEST || self.case.tier == Tier::Matrix,
            Tier::OnRequest => false,
        }
    }
}

impl Options {
    /// Returns the runs in the order of their start.
    pub(super) fn runs(&self) -> Vec<Run> {
        self.selected()
            .into_iter()
            .filter(|run| self.reason_to_ignore(run.case).is_none())
            .collect()
    }

    /// Returns the selected runs that do not start, each with its reason.
    pub(super) fn ignored(&self) -> Vec<(Run, String)> {
        let runs = self.selected().into_iter();
        runs.filter_map(|run| Some((run, self.reason_to_ignore(run.case)?))).collect()
    }

    /// A case that the user has given by its whole name always runs.
    fn reason_to_ignore(&self, case: &Case) -> Option<String> {
        if self.names.iter().any(|name| name == case.name) {
            return None;
        }
        if case.tier == Tier::OnRequest {
            return Some("runs on request".to_owned());
        }
        Variant::chosen().find_map(|variant| {
            let reason = case.exclusions[variant as usize]?;
            Some(format!("not {}: {reason}", variant.description()))
        })
    }

    fn selected(&self) -> Vec<Run> {
        let cases = AREAS
            .iter()
            .filter(|(area, _)| {
                self.areas.is_empty() || self.areas.iter().any(|wanted| wanted == area)
            })
            .flat_map(|(_, cases)| *cases)
            .filter(|case| self.group.is_none_or(|group| case.group == group));
        let mut runs: Vec<Run>;
        if self.names.is_empty() {
            runs = cases.flat_map(runs_of).filter(|run| run.belongs_to(self.tier)).collect();
            runs.sort_by_key(Run::start_order);
        } else {
            let named = cases.filter(|case| self.position_in_names(case).is_some());
            runs = named.filter_map(|case| runs_of(case).next()).collect();
            runs.sort_by_key(|run| self.position_in_names(run.case));
        }
        runs
    }

    fn position_in_names(&self, case: &Case) -> Option<usize> {
        self.names.iter().position(|part| case.name.contains(part))
    }
}

/// Returns a case on each of its engines, or only on the engine that the user has chosen.
fn runs_of(case: &'static Case) -> impl Iterator<Item = Run> {
    let mut engines = case.engines.map_or_else(|| vec![Engine::main()], <[Engine]>::to_vec);
    if let Some(chosen) = Engine::from_env() {
        engines.retain(|engine| *engine == chosen);
    }
    engines.into_iter().map(move |engine| Run { case, engine })
}
