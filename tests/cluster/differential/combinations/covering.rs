//! Pure: chooses few combinations that contain every pair of values, and some random triples.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::seq::{IteratorRandom as _, SliceRandom as _};

/// Random triples that are covered in addition to all pairs.
const TRIPLES: usize = 30;
/// Candidates from which the best next combination is taken.
const CANDIDATES: usize = 20;

/// Values that must occur together, as indexes of the factor and of its value.
type Tuple = Vec<(usize, usize)>;

/// Returns combinations with an index for each factor. `sizes` has the number of values of each factor.
pub(super) fn combinations(sizes: &[usize], random: &mut StdRng) -> Vec<Vec<usize>> {
    let mut uncovered = all_pairs(sizes);
    uncovered.extend((0..TRIPLES).map(|_| random_triple(sizes, random)));
    let mut chosen = Vec::new();
    while !uncovered.is_empty() {
        let candidates = (0..CANDIDATES).map(|_| candidate(sizes, &uncovered, random));
        let best = candidates.max_by_key(|values| count_covered(values, &uncovered)).unwrap();
        uncovered.retain(|tuple| !covers(&best, tuple));
        chosen.push(best.into_iter().flatten().collect());
    }
    chosen
}

fn all_pairs(sizes: &[usize]) -> BTreeSet<Tuple> {
    let mut values = Vec::new();
    for (factor, size) in sizes.iter().enumerate() {
        values.extend((0..*size).map(|value| (factor, value)));
    }
    let mut pairs = BTreeSet::new();
    for first in &values {
        let of_later_factors = values.iter().filter(|second| second.0 > first.0);
        pairs.extend(of_later_factors.map(|second| vec![*first, *second]));
    }
    pairs
}

fn random_triple(sizes: &[usize], random: &mut StdRng) -> Tuple {
    let factors = shuffled(sizes.len(), random).into_iter().take(3);
    factors.map(|factor| (factor, (0..sizes[factor]).choose(random).unwrap())).collect()
}

/// Starts from an uncovered tuple, and gives each other factor the value that covers most.
fn candidate(
    sizes: &[usize],
    uncovered: &BTreeSet<Tuple>,
    random: &mut StdRng,
) -> Vec<Option<usize>> {
    let mut values = vec![None; sizes.len()];
    for (factor, value) in uncovered.iter().choose(random).unwrap() {
        values[*factor] = Some(*value);
    }
    for factor in shuffled(sizes.len(), random) {
        if values[factor].is_some() {
            continue;
        }
        let best = shuffled(sizes[factor], random).into_iter().max_by_key(|value| {
            values[factor] = Some(*value);
            count_covered(&values, uncovered)
        });
        values[factor] = best;
    }
    values
}

fn shuffled(count: usize, random: &mut StdRng) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..count).collect();
    indexes.shuffle(random);
    indexes
}

fn covers(values: &[Option<usize>], tuple: &Tuple) -> bool {
    tuple.iter().all(|(factor, value)| values[*factor] == Some(*value))
}

fn count_covered(values: &[Option<usize>], tuples: &BTreeSet<Tuple>) -> usize {
    tuples.iter().filter(|tuple| covers(values, tuple)).count()
}
