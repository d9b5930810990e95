//! The outcomes of the clients' requests over a sweep, with a least share for each. A sweep of `everything`
//! that misses one proves little.

use etched_testkit::histogram::Histogram;

/// The least count of each bucket in 100,000 requests.
const MINIMUMS: [(&str, u64); 28] = [
    ("put: existing key", 3000),
    ("delete: something", 2000),
    ("delete: nothing", 1500),
    ("range: something", 6000),
    ("range: empty", 2000),
    ("range: more", 500),
    ("range: thousands", 2),
    ("txn: compares hold", 1200),
    ("txn: compares fail", 2500),
    ("txn: long", 80),
    ("compact", 400),
    ("lease", 300),
    ("error: compacted", 1000),
    ("error: future revision", 80),
    ("error: key not found", 800),
    ("error: lease not found", 2000),
    ("error: duplicate key", 800),
    ("error: too many operations", 2),
    ("error: too large", 2),
    ("error: deadline", 400),
    ("error: no leader", 20),
    ("unknown", 1000),
    ("value: empty", 3000),
    ("value: 1+", 20_000),
    ("value: 16+", 1000),
    ("value: 256+", 80),
    ("value: 4k+", 60),
    ("value: 64k+", 30),
];

/// Sweeps with fewer seeds may miss a rare outcome by chance.
pub const MIN_SEEDS: u64 = 50;

fn in_100_000(histogram: &Histogram, count: u64) -> u64 {
    count * 100_000 / histogram.get("all").max(1)
}

/// The first bucket that is below its minimum after `seeds` seeds.
pub fn too_rare(histogram: &Histogram, seeds: u64) -> Option<String> {
    if seeds < MIN_SEEDS {
        return None;
    }
    let is_rare = |(bucket, minimum): &&(&str, u64)| in_100_000(histogram, histogram.get(bucket)) < *minimum;
    let (bucket, minimum) = MINIMUMS.iter().find(is_rare)?;
    Some(format!("fewer than {minimum} of 100000 requests have the outcome `{bucket}`"))
}

/// The outcomes in 100,000 requests, one kind of request or error a line.
pub fn text(histogram: &Histogram) -> String {
    let mut text = format!("  outcomes of {} requests, in 100000:", histogram.get("all"));
    let mut last_kind = "";
    for (bucket, count) in histogram.iter() {
        let (kind, outcome) = bucket.split_once(": ").unwrap_or(("other", bucket));
        if kind != last_kind {
            text += &format!("\n    {kind}:");
            last_kind = kind;
        }
        text += &format!(" {outcome} {},", in_100_000(histogram, count));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_outcome_is_reported() {
        let mut histogram = Histogram::default();
        for (bucket, _) in MINIMUMS {
            histogram.add(bucket, 100);
        }
        histogram.add("all", 100);
        assert_eq!(too_rare(&histogram, 50), None);
        let mut histogram = Histogram::default();
        for (bucket, _) in MINIMUMS.iter().filter(|(bucket, _)| *bucket != "txn: long") {
            histogram.add(bucket, 100);
        }
        histogram.add("all", 100);
        assert_eq!(too_rare(&histogram, 49), None);
        assert!(too_rare(&histogram, 50).is_some_and(|message| message.contains("`txn: long`")));
        assert!(text(&histogram).contains("txn: compares fail 100000, compares hold 100000,"));
    }
}
