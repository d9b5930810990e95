//! Sorts records by value without holding all large values in memory: a sample sort, in which each pass reads each
//! value once.

use std::cmp::Ordering;

use crate::types::{KeyValue, Reads, Unread, Value};

/// The large values that a sort holds at a time. Few in tests and simulations, whose stores are small.
const HELD_BYTES: usize = if cfg!(any(test, mutants)) { 2048 } else { 8 << 20 };

/// Turns the ascending order of two values into the wanted one.
type Direction<'a> = &'a dyn Fn(Ordering) -> Ordering;

/// The first `count` of the verified `records` in the order of their values. Those with equal values keep their order.
pub(super) fn first(
    records: Vec<KeyValue>,
    count: usize,
    direction: Direction<'_>,
    reads: Reads,
) -> Result<Vec<KeyValue>, Unread> {
    let mut done = Vec::with_capacity(records.len().min(count));
    // Runs that follow `done`, the first one last, and whether each is sorted.
    let mut runs = vec![(records, false)];
    while done.len() < count
        && let Some((mut run, is_sorted)) = runs.pop()
    {
        let large_bytes: usize = run.iter().filter_map(KeyValue::summary).map(|it| it.length as usize).sum();
        // Apply reads a single key at once, so its value must not be needed.
        if is_sorted || run.len() < 2 {
            done.append(&mut run);
        } else if large_bytes == 0 {
            run.sort_by(|left, right| direction(left.inline_value().cmp(right.inline_value())));
            done.append(&mut run);
        } else if large_bytes <= HELD_BYTES {
            let valued = run.iter().map(|record| Ok((record.fetch(reads)?, record)));
            let mut valued = valued.collect::<Result<Vec<_>, Unread>>()?;
            valued.sort_by(|(left, _), (right, _)| direction(left[..].cmp(right)));
            done.extend(valued.into_iter().map(|(_, record)| record.clone()));
        } else {
            sometimes!("a sort by value takes several passes");
            let parts = partition(&run, large_bytes.div_ceil(HELD_BYTES), direction, reads)?;
            runs.extend(parts.into_iter().enumerate().rev().map(|(at, part)| (part, at % 2 == 1)));
        }
    }
    done.truncate(count);
    Ok(done)
}

/// Divides `records` by the values of every `step`-th one. Parts at odd positions equal one of those values, so the
/// others are smaller than the whole.
fn partition(
    records: &[KeyValue],
    step: usize,
    direction: Direction<'_>,
    reads: Reads,
) -> Result<Vec<Vec<KeyValue>>, Unread> {
    let (mut pivots, mut held_bytes) = (Vec::<Value<'_>>::new(), 0);
    for record in records.iter().step_by(step) {
        pivots.push(record.fetch(reads)?);
        held_bytes += record.value_len();
        if held_bytes >= HELD_BYTES {
            break;
        }
    }
    pivots.sort_by(|left, right| direction(left[..].cmp(right)));
    pivots.dedup_by(|left, right| **left == **right);
    let mut parts = vec![Vec::new(); 2 * pivots.len() + 1];
    for record in records {
        let value = record.fetch(reads)?;
        let found = pivots.binary_search_by(|pivot| direction(pivot[..].cmp(&value)));
        parts[found.map_or_else(|before| 2 * before, |at| 2 * at + 1)].push(record.clone());
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::types::KeyValueFields;

    proptest! {
        #[test]
        fn equals_a_stable_sort_in_memory(
            values in prop::collection::vec((0_u8..6, prop_oneof![0_usize..3, 600_usize..603, Just(3000)]), 0..60),
            is_descending: bool,
            count in 1_usize..80,
        ) {
            let record = |(at, (byte, length)): (usize, &(u8, usize))| {
                KeyValue::new(KeyValueFields::default(), &[at as u8], &vec![*byte; *length])
            };
            let mut records: Vec<KeyValue> = values.iter().enumerate().map(record).collect();
            let direction = |order: Ordering| if is_descending { order.reverse() } else { order };
            let found = first(records.clone(), count, &direction, Reads::Cached).expect("all are in memory");
            records.sort_by(|left, right| direction(left.value().cmp(right.value())));
            records.truncate(count);
            prop_assert_eq!(found, records);
        }
    }
}
