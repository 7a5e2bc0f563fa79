//! Generated comparison: services with all pairs of the values in `scenario.rs`, on both swarms.
//!
//! The services of a batch take each step together. When both swarms have settled, the changes are compared.
//! `SEED=7` selects other triples. `SCENARIOS='mode=global then=drain; end=oom'` runs only the given scenarios.

mod covering;
mod driver;
mod scenario;
mod state;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;

use super::facts::Facts;
use super::known::KnownDifferences;
use super::pair::Pair;
use crate::lab::DEADLINE;
use driver::Driver;
use scenario::{Scenario, Step};
use state::ServiceState;

/// Combinations of more than two values that have shown a fault. They run with every seed.
const REGRESSIONS: &str = "mode=replicated-job health=image; \
    place=one-per-node then=rollback; \
    health=passing then=pause-tasks";
const SERVICES_PER_BATCH: usize = 20;
/// Time without a change after which a swarm has settled; longer than all delays in the scenarios.
const SETTLED_AFTER: Duration = Duration::from_secs(3);
/// The same while the swarms have a difference that is not listed.
const DIFFERENT_AFTER: Duration = Duration::from_secs(8);
const POLL_PAUSE: Duration = Duration::from_millis(700);

/// States by the name of the service: on Docker's swarm, and on ours.
type States = [BTreeMap<String, ServiceState>; 2];

pub(super) fn run(pair: &mut Pair) {
    let scenarios = scenarios(&mut pair.random);
    let mut comparison = Comparison {
        drivers: pair.swarms.each_ref().map(Driver::new),
        known: KnownDifferences::read(),
        findings: BTreeMap::new(),
    };
    let finished = comparison.run_all(&scenarios);
    println!("{finished} of {} scenarios were comparable up to their last step", scenarios.len());
    comparison.repeat_different(&scenarios);
    let steps: Vec<Findings> = comparison.findings.into_values().flatten().collect();
    drop(comparison.drivers);
    let facts = steps.iter().map(|step| step.our_facts.len()).sum();
    pair.record(
        scenarios.len(),
        facts,
        steps.into_iter().flat_map(|step| step.differences).collect(),
    );
}

fn scenarios(random: &mut StdRng) -> Vec<Scenario> {
    let chosen = std::env::var("SCENARIOS").ok();
    let titles = chosen.as_deref().unwrap_or(REGRESSIONS).split(';');
    let mut scenarios: Vec<Scenario> =
        titles.enumerate().map(|(number, title)| Scenario::parse(number, title)).collect();
    if chosen.is_none() {
        let sizes = scenario::factors().map(|(_, values)| values.len());
        for indexes in covering::combinations(&sizes, random) {
            scenarios.push(Scenario::from_indexes(scenarios.len(), &indexes));
        }
    }
    scenarios
}

/// Result of one step of one scenario.
struct Findings {
    our_facts: Facts,
    differences: Vec<String>,
}

struct Comparison<'a> {
    drivers: [Driver<'a>; 2],
    known: KnownDifferences,
    /// Results of the steps, by the name of the service.
    findings: BTreeMap<String, Vec<Findings>>,
}

impl Comparison<'_> {
    /// Returns the number of scenarios that have taken all their steps.
    fn run_all(&mut self, scenarios: &[Scenario]) -> usize {
        let mut groups: BTreeMap<Option<&str>, Vec<&Scenario>> = BTreeMap::new();
        for scenario in scenarios {
            groups.entry(scenario.exclusive_sequel()).or_default().push(scenario);
        }
        let mut finished = 0;
        for group in groups.values() {
            let batches = group.len().div_ceil(SERVICES_PER_BATCH);
            for batch in group.chunks(group.len().div_ceil(batches)) {
                finished += self.run_batch(batch);
            }
        }
        finished
    }

    /// Repeats the scenarios with unlisted differences, because Docker Swarm has races.
    /// The second run counts only if swarmnet has done the same both times.
    fn repeat_different(&mut self, scenarios: &[Scenario]) {
        let differs = |scenario: &&Scenario| !self.are_listed(&self.findings[&scenario.service()]);
        let different: Vec<&Scenario> = scenarios.iter().filter(differs).collect();
        let numbered = different.iter().zip(scenarios.len()..);
        let copies: Vec<Scenario> =
            numbered.map(|(scenario, number)| Scenario::parse(number, &scenario.title())).collect();
        self.run_all(&copies);
        for (scenario, copy) in different.iter().zip(&copies) {
            let second = self.findings.remove(&copy.service()).unwrap();
            let first = self.findings.get_mut(&scenario.service()).unwrap();
            let steps = first.iter().zip(&second);
            let changes: Vec<String> = steps
                .flat_map(|(before, after)| before.our_facts.differences(&after.our_facts))
                .collect();
            println!("repeated {}; changes on swarmnet: {changes:?}", scenario.title());
            if changes.is_empty() {
                *first = second;
            }
        }
    }

    fn are_listed(&self, findings: &[Findings]) -> bool {
        let mut differences = findings.iter().flat_map(|step| &step.differences);
        differences.all(|difference| self.known.subject_of(difference).is_some())
    }

    fn run_batch(&mut self, batch: &[&Scenario]) -> usize {
        let mut comparable = batch.to_vec();
        let empty = batch.iter().map(|scenario| (scenario.service(), ServiceState::default()));
        let mut states: States = [empty.clone().collect(), empty.collect()];
        for index in 0..Scenario::STEPS {
            comparable.retain(|scenario| {
                let service = scenario.service();
                states[0][&service].outcome() == states[1][&service].outcome()
            });
            let steps: Vec<(&Scenario, Step)> = comparable
                .iter()
                .filter_map(|scenario| Some((*scenario, scenario.steps()[index]?)))
                .collect();
            let node_step = batch[0].steps()[index].filter(|step| step.affects_node());
            self.take_steps(node_step, &steps, &states);
            if !steps.is_empty() {
                states = self.settle_and_compare(&steps, &states);
            }
        }
        self.drivers.iter_mut().for_each(Driver::remove_services);
        comparable.len()
    }

    fn take_steps(
        &mut self,
        node_step: Option<Step>,
        steps: &[(&Scenario, Step)],
        states: &States,
    ) {
        std::thread::scope(|scope| {
            for (driver, states) in self.drivers.iter_mut().zip(states) {
                scope.spawn(move || {
                    if let Some(step) = node_step {
                        driver.change_node(step);
                    }
                    for (scenario, step) in steps {
                        driver.take_step(scenario, *step, &states[&scenario.service()]);
                    }
                });
            }
        });
    }

    fn settle_and_compare(&mut self, steps: &[(&Scenario, Step)], before: &States) -> States {
        let began = Instant::now();
        let mut changed_at = began;
        let mut states = before.clone();
        loop {
            std::thread::sleep(POLL_PAUSE);
            let observed = self.drivers.each_mut().map(Driver::states);
            let is_changing =
                observed.iter().flat_map(BTreeMap::values).any(ServiceState::is_changing);
            if is_changing || observed != states {
                changed_at = Instant::now();
            }
            states = observed;
            let is_overdue = began.elapsed() > DEADLINE;
            if changed_at.elapsed() < SETTLED_AFTER && !is_overdue {
                continue;
            }
            let findings: Vec<Findings> = steps
                .iter()
                .map(|(scenario, step)| compare(scenario, *step, before, &states))
                .collect();
            let is_final = is_overdue || changed_at.elapsed() >= DIFFERENT_AFTER;
            if is_final || self.are_listed(&findings) {
                for ((scenario, _), result) in steps.iter().zip(findings) {
                    self.findings.entry(scenario.service()).or_default().push(result);
                }
                return states;
            }
        }
    }
}

fn compare(scenario: &Scenario, step: Step, before: &States, after: &States) -> Findings {
    let service = scenario.service();
    let title = scenario.title();
    assert!(!after[0][&service].service.is_null(), "Docker Swarm refuses {title}");
    let facts = |side: usize| after[side][&service].facts_since(&before[side][&service], scenario);
    let our_facts = facts(1);
    let [docker, ours] = after.each_ref().map(|states| states[&service].outcome());
    let lines = if docker == ours {
        facts(0).differences(&our_facts)
    } else {
        // All other differences follow from this one.
        vec![format!("outcome: {docker} → {ours}")]
    };
    let differences = lines.iter().map(|line| format!("{title} {step:?}.{line}")).collect();
    Findings { our_facts, differences }
}
