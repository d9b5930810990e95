//! The rules of the API as transcripts: requests to a new member, each with the response that the reference demands.
//! They are in `sim/drills/data/transcripts/`, in the notation of [`player`].

mod call;
mod fields;
mod player;
pub mod v2;

use std::ops::Range;

use sim_check::Checked;

use super::examiner::Examiner;
use player::play;

macro_rules! transcripts {
    ($($name:ident),+) => {$(
        pub async fn $name(it: &mut Examiner) -> Checked {
            play(it, include_str!(concat!("../../../data/transcripts/", stringify!($name), ".txt"))).await
        }
    )+};
}

transcripts!(elections, locks, permissions, users, transactions, retries, watches, store, large_responses);

const KEYS: [char; 5] = ['a', 'b', 'c', 'd', 'e'];
const ONE_USER: &str = "start
UserAdd name=root password=x
UserGrantRole user=root role=root
UserAdd name=ann password=x
AuthEnable
Authenticate name=root password=x => token=?root
Authenticate name=ann password=x => token=?ann
";

/// Every range between the [`KEYS`], with the parts of the key space in it. Part 2n is key n, and part 2n + 1 is all that
/// lies between it and the next.
fn ranges() -> Vec<(String, Range<usize>)> {
    let mut ranges = Vec::new();
    for (from, key) in KEYS.iter().enumerate() {
        ranges.push((format!("key={key}"), 2 * from..2 * from + 1));
        ranges.push((format!("key={key} range_end=\\0"), 2 * from..2 * KEYS.len()));
        for (to, end) in KEYS.iter().enumerate().skip(from + 1) {
            ranges.push((format!("key={key} range_end={end}"), 2 * from..2 * to));
        }
    }
    ranges
}

/// etcd:A6. Random permissions of several roles allow exactly the ranges that they cover together.
pub async fn unions(it: &mut Examiner) -> Checked {
    let (ranges, mut transcript) = (ranges(), ONE_USER.to_owned());
    for _ in 0..3 {
        transcript += "repeat 2 RoleAdd @root name=r%\nrepeat 2 UserGrantRole @root user=ann role=r%\n";
        let mut granted = Vec::new();
        for _ in 0..it.random.between(2, 5) {
            let (range, parts) = &ranges[it.random.below(ranges.len() as u64) as usize];
            transcript +=
                &format!("RoleGrantPermission @root name=r0{} perm{{{range}}}\n", it.random.below(2));
            granted.extend(parts.clone());
        }
        for (range, parts) in &ranges {
            let is_covered = parts.clone().all(|part| granted.contains(&part));
            transcript +=
                &format!("Range @ann {range} => {}\n", if is_covered { "" } else { "!PermissionDenied" });
        }
        transcript += "repeat 2 RoleDelete @root role=r%\n";
    }
    play(it, &transcript).await
}
