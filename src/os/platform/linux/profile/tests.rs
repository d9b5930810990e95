//! Profiles of the test's own process.

use std::hint::black_box;

use super::*;

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(future)
}

#[inline(never)]
fn spin_until(end: std::time::Instant) -> u64 {
    let mut sum: u64 = 0;
    while end.elapsed().is_zero() {
        for number in 0..100_000 {
            sum = black_box(sum.wrapping_add(number));
        }
    }
    sum
}

#[inline(never)]
fn call_spin(end: std::time::Instant) -> u64 {
    black_box(spin_until(end)) + 1
}

/// Profiles a busy thread for a second. Meanwhile, another profile is refused.
#[expect(clippy::disallowed_methods, reason = "the profile needs a busy thread")]
fn profile_of_busy_thread() -> CpuProfile {
    let end = std::time::Instant::now() + Duration::from_secs(2);
    let busy = std::thread::spawn(move || call_spin(end));
    let profile = block_on(async {
        let first = async { record(Duration::from_secs(1)).await };
        let second = async {
            OsRuntime::sleep(Duration::from_millis(500)).await;
            record(Duration::from_millis(1)).await.map_err(|error| error.kind())
        };
        let (profile, refused) = futures_util::join!(first, second);
        assert_eq!(refused, Err(io::ErrorKind::ResourceBusy));
        profile.expect("a profile")
    });
    busy.join().expect("the end");
    profile
}

#[test]
fn a_busy_function_is_found_with_its_callers() {
    // Other tests may take most of the CPU meanwhile.
    let found = (0..10).any(|_| {
        let profile = profile_of_busy_thread();
        let is = |index: &usize, name: &str| profile.functions[*index].ends_with(name);
        let is_expected = |stack: &[usize]| {
            let at = stack.iter().position(|index| is(index, "::spin_until"));
            at.and_then(|at| stack.get(at + 1)).is_some_and(|caller| is(caller, "::call_spin"))
        };
        let found = profile.stacks.iter().filter(|(stack, _)| is_expected(stack)).map(|(_, count)| count);
        found.sum::<u64>() > 5
    });
    assert!(found, "no profile shows the busy function below its caller");
}
