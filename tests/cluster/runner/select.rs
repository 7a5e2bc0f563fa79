//! The command line, and the runs that it selects.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use clap::Parser;
use clap::builder::PossibleValuesParser;
use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::Variant;

use super::case::{Area, Body, Case, Group, Tier};
use crate::AREAS;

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
    #[arg(value_parser = PossibleValuesParser::new(AREAS.iter().map(|area| area.name)))]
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
    /// Runs that count as passed, and do not start, such as tasks_reach_a_vip@28
    #[arg(long, value_delimiter = ',', conflicts_with = "names")]
    recorded: Vec<String>,
    /// Print the names of the cases, and run none
    #[arg(long)]
    pub(super) list: bool,
    /// Print the other programs that the cases need, and run none
    #[arg(long)]
    pub(super) list_needs: bool,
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

    /// Returns the programs that `tests/prepare.sh` builds only for the runs that need them.
    pub(super) fn needs(&self) -> impl Iterator<Item = &'static str> {
        let is_mixed = matches!(self.case.body, Body::Upgrade(_)) || Variant::Mixed.is_on();
        let last_release = is_mixed.then_some("last-release");
        last_release.into_iter().chain(self.case.needs_browser.then_some("browser"))
    }

    /// Cases that need a new lab take longest, so they start first. Shared cases then keep their labs.
    fn start_order(&self) -> (u8, Engine) {
        let rank = match self.case.body {
            Body::Forming(_) => 0,
            Body::OwnLab(_) | Body::Upgrade(_) => 1,
            Body::Destructive(_) => 2,
            Body::Shared(_) => 3,
        };
        (rank, self.engine)
    }

    fn belongs_to(&self, tier: Tier, area: &Area) -> bool {
        let is_on_main_engine = self.engine == Engine::main();
        let variants: Vec<Variant> = Variant::chosen().collect();
        match tier {
            Tier::Gate => is_on_main_engine && self.case.tier == Tier::Gate,
            Tier::Full => is_on_main_engine,
            Tier::Matrix if variants.is_empty() => self.engine != Engine::NEWEST,
            Tier::Matrix => is_on_main_engine && is_repeated_with(self.case, area, &variants),
            Tier::OnRequest => false,
        }
    }
}

/// True if the matrix repeats a case with exactly these variants.
fn is_repeated_with(case: &Case, area: &Area, variants: &[Variant]) -> bool {
    let [variant] = variants else { return area.is_harsh };
    let is_excluded = |other: &Variant| case.exclusions[*other as usize].is_some();
    let misses_harsh_run = area.is_harsh && Variant::HARSH.iter().any(is_excluded);
    case.repetitions[*variant as usize] || misses_harsh_run && Variant::HARSH.contains(variant)
}

impl Options {
    /// Returns the labels of the runs that have passed before.
    pub(super) fn recorded(&self) -> BTreeSet<String> {
        self.recorded.iter().cloned().collect()
    }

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
            .filter(|area| {
                self.areas.is_empty() || self.areas.iter().any(|wanted| wanted == area.name)
            })
            .flat_map(|area| area.cases.iter().map(move |case| (area, case)))
            .filter(|(_, case)| self.group.is_none_or(|group| case.group == group));
        let mut runs: Vec<Run>;
        if self.names.is_empty() {
            let tier = self.tier;
            runs = cases
                .flat_map(|(area, case)| {
                    runs_of(case).filter(move |run| run.belongs_to(tier, area))
                })
                .collect();
            runs.sort_by_key(Run::start_order);
        } else {
            let named = cases.filter(|(_, case)| self.position_in_names(case).is_some());
            runs = named.filter_map(|(_, case)| runs_of(case).next()).collect();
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
