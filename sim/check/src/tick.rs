//! The lists of leases in a tick, read as docs/internals/format.md describes them.

/// A lease, with the lease clock at its last renewal.
type Returned = (i64, u64);

/// The leases that a tick renews or delegates. If it is a delegating tick, also those that it returns.
pub fn lists(renewed: &[i64]) -> (&[i64], Option<Vec<Returned>>) {
    let Some(end) = renewed.iter().position(|id| *id == 0) else { return (renewed, None) };
    let pairs = renewed[end + 1..].as_chunks().0.iter();
    (&renewed[..end], Some(pairs.map(|[id, ms]| (*id, ms.cast_unsigned())).collect()))
}
