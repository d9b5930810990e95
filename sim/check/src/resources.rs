//! `cluster:no-leak`, `cluster:bounded-log` and `cluster:bounded-queues`: the resources that a member uses.

use etched::types::{Gauge, Gauges};

use super::violation::{Checked, violation};

/// Checks the limits that hold at any time.
pub fn check_limits(node: u32, gauges: &Gauges) -> Checked {
    for Gauge { name, value, limit, .. } in gauges.iter() {
        if value > limit {
            violation!("cluster:bounded-queues", "node {node} has {name} {value}, the limit is {limit}");
        }
    }
    Ok(())
}

/// Checks the limits of a member that has neither clients nor work.
pub fn check_idle(node: u32, gauges: &Gauges) -> Checked {
    for gauge @ Gauge { name, value, idle_limit, .. } in gauges.iter() {
        if value > idle_limit {
            let message = format!("the idle node {node} has {name} {value}, the limit is {idle_limit}");
            violation!(invariant(gauge), "{message}");
        }
    }
    Ok(())
}

/// Checks that no resource of an idle member has grown between some earlier and some later samples. Heartbeats
/// change some resources all the time, so the greatest earlier value counts and the least later one.
pub fn check_growth(node: u32, earlier: &[Gauges], later: &[Gauges]) -> Checked {
    for gauge in later.iter().take(1).flat_map(Gauges::iter) {
        let values = |samples: &[Gauges]| -> Vec<usize> {
            samples.iter().filter_map(|gauges| gauges.get(gauge.name)).collect()
        };
        let (before, after) = (values(earlier).into_iter().max(), values(later).into_iter().min());
        if let (Some(before), Some(after)) = (before, after)
            && after > before
        {
            let name = gauge.name;
            violation!(invariant(gauge), "{name} of the idle node {node} has grown from {before} to {after}");
        }
    }
    Ok(())
}

/// The invariant that bounds a resource of an idle member.
fn invariant(gauge: &Gauge) -> &'static str {
    let is_storage = ["log.", "checkpoint.", "disk."].iter().any(|module| gauge.name.starts_with(module));
    if is_storage { "cluster:bounded-log" } else { "cluster:no-leak" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gauges(watchers: usize, entries: usize) -> Gauges {
        let mut gauges = Gauges::default();
        gauges.add("watch.watchers", watchers).limit(5);
        gauges.add("log.entries", entries).idle_limit(70);
        gauges
    }

    fn verdict(checked: Checked) -> &'static str {
        checked.map_or_else(|violation| violation.checker, |()| "")
    }

    #[test]
    fn queues_stay_below_their_limits() {
        assert_eq!(verdict(check_limits(1, &gauges(5, 1000))), "");
        assert_eq!(verdict(check_limits(1, &gauges(6, 0))), "cluster:bounded-queues");
    }

    #[test]
    fn an_idle_member_releases_its_resources() {
        assert_eq!(verdict(check_idle(1, &gauges(0, 70))), "");
        assert_eq!(verdict(check_idle(1, &gauges(1, 70))), "cluster:no-leak");
        assert_eq!(verdict(check_idle(1, &gauges(0, 71))), "cluster:bounded-log");
    }

    #[test]
    fn resources_of_an_idle_member_do_not_grow() {
        let earlier = [gauges(0, 6), gauges(1, 7)];
        assert_eq!(verdict(check_growth(1, &earlier, &[gauges(1, 7), gauges(1, 6)])), "");
        assert_eq!(verdict(check_growth(1, &earlier, &[gauges(2, 7), gauges(3, 7)])), "cluster:no-leak");
        assert_eq!(verdict(check_growth(1, &earlier, &[gauges(0, 8), gauges(0, 9)])), "cluster:bounded-log");
    }
}
