//! Pure: `worker/tasks.db` of Docker Swarm, a bbolt database with the tasks of a node.
//!
//! On a worker, only this file has the grace periods of tasks: containers do not carry them.

use std::collections::BTreeMap;
use std::time::Duration;

use prost::Message;

use super::error::DockerFileError;
use super::messages::Task;

/// Size of a page's header, of an element, and of a bucket's header.
const HEADER_BYTES: usize = 16;
/// Offsets in a meta page.
const PAGE_SIZE_AT: usize = 24;
const ROOT_AT: usize = 32;
const TRANSACTION_AT: usize = 64;
/// Flags of pages, and of an element that is a bucket.
const BRANCH: usize = 1;
const LEAF: usize = 2;
const BUCKET: usize = 1;

/// Returns the grace periods by task id, for tasks whose service sets one.
///
/// # Errors
/// `Format`, also if the engine has changed the file while it was read.
pub(crate) fn grace_periods(
    database: &[u8],
) -> Result<BTreeMap<String, Duration>, DockerFileError> {
    let values =
        values_of(database, b"data").ok_or(DockerFileError::Format { file: "tasks.db" })?;
    let period = |task: Task| {
        let period = task.spec.container.stop_grace_period?;
        let seconds = Duration::from_secs(period.seconds);
        Some((task.id, seconds.saturating_add(Duration::from_nanos(period.nanos))))
    };
    Ok(values.into_iter().filter_map(|value| period(Task::decode(value).ok()?)).collect())
}

/// Returns the values of a key in all buckets.
fn values_of<'a>(database: &'a [u8], key: &[u8]) -> Option<Vec<&'a [u8]>> {
    let page_size = number::<4>(database, PAGE_SIZE_AT)?;
    let page = |id: usize| database.get(id.checked_mul(page_size)?..);
    let meta = [page(0)?, page(1)?].into_iter().max_by_key(|it| number::<8>(it, TRANSACTION_AT))?;
    let (mut pages, mut values) = (vec![page(number::<8>(meta, ROOT_AT)?)?], Vec::new());
    // Ends the walk through a damaged file, whose pages may form a circle.
    let mut elements_left = database.len() / HEADER_BYTES;
    while let Some(current) = pages.pop() {
        let (kind, count) = (number::<2>(current, 8)?, number::<2>(current, 10)?);
        elements_left = elements_left.checked_sub(count)?;
        for index in 1..=count {
            let element = current.get(index * HEADER_BYTES..)?;
            match kind {
                BRANCH => pages.push(page(number::<8>(element, 8)?)?),
                LEAF => match leaf(element)? {
                    // A small bucket has no page: its elements follow its header.
                    (BUCKET, _, value) => pages.push(match number::<8>(value, 0)? {
                        0 => value.get(HEADER_BYTES..)?,
                        root => page(root)?,
                    }),
                    (_, found, value) => values.extend((found == key).then_some(value)),
                },
                _ => return None,
            }
        }
    }
    Some(values)
}

/// Returns flags, key and value of an element in a leaf.
fn leaf(element: &[u8]) -> Option<(usize, &[u8], &[u8])> {
    let [flags, start, key_bytes, value_bytes] = [0, 4, 8, 12].map(|at| number::<4>(element, at));
    let (key, rest) = element.get(start?..)?.split_at_checked(key_bytes?)?;
    Some((flags?, key, rest.get(..value_bytes?)?))
}

/// Reads a little-endian number of `N` bytes.
fn number<const N: usize>(bytes: &[u8], at: usize) -> Option<usize> {
    let digits = bytes.get(at..)?.first_chunk::<N>()?;
    usize::try_from(digits.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_that_leads_to_itself_ends_the_walk() {
        let mut database = vec![0; 3 * 128];
        database[PAGE_SIZE_AT] = 128;
        database[128 + ROOT_AT] = 2;
        database[256 + 8] = 2;
        assert_eq!(grace_periods(&database), Ok(BTreeMap::new()), "an empty leaf");
        (database[256 + 8], database[256 + 10], database[256 + 24]) = (1, 1, 2);
        assert!(grace_periods(&database).is_err());
        assert!(grace_periods(&database[..30]).is_err());
    }
}
