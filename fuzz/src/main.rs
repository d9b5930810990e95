//! libFuzzer's program for the target that `ETCHED_FUZZ_TARGET` names. `fuzz/run` starts it.
#![no_main]

use std::env;
use std::path::Path;
use std::sync::LazyLock;

use etched_sim::fuzz::{self, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let target = env::var("ETCHED_FUZZ_TARGET").ok().and_then(|name| fuzz::target(&name));
    target.unwrap_or_else(|| fail("ETCHED_FUZZ_TARGET names no target; start this program with fuzz/run"))
});

libfuzzer_sys::fuzz_target!(init: begin(), |data: &[u8]| (TARGET.run)(data));

/// Writes the first corpus if `ETCHED_FUZZ_SEEDS` names a folder for it; activates the mutant that
/// `ETCHED_FUZZ_MUTANT` names.
fn begin() {
    let Target { seeds, .. } = *TARGET;
    if let Some(folder) = env::var_os("ETCHED_FUZZ_SEEDS") {
        for (number, seed) in seeds().into_iter().enumerate() {
            let path = Path::new(&folder).join(format!("seed-{number:02}"));
            if let Err(error) = std::fs::write(&path, seed) {
                fail(&format!("cannot write {}: {error}", path.display()));
            }
        }
    }
    if let Ok(mutant) = env::var("ETCHED_FUZZ_MUTANT")
        && let Err(error) = fuzz::mutant(&mutant)
    {
        fail(&error);
    }
}

fn fail(message: &str) -> ! {
    eprintln!("{message}");
    std::process::exit(2)
}
