//! CPU, memory and delay of watches, measured on a server process:
//! `cargo bench --bench watch -- [PROGRAM] [--only WORKLOAD] [--compare OTHER]`.
//!
//! `PROGRAM` is a server with etcd's flags, for example `etcd`; the default is `etched`. `--compare` sends
//! bursts of puts alternately to `PROGRAM` and `OTHER`, so that both see the same machine. Server CPU comes
//! from `/proc`, which varies less than times on a busy machine. The client runs in this process.

mod arguments;
mod baseline;
#[path = "../shared/figure.rs"]
mod figure;
#[path = "../../tests/launch.rs"]
mod launch;
mod load;
mod server;
mod side_by_side;
#[path = "../shared/single.rs"]
mod single;
mod watchers;

use arguments::{Arguments, Command, exit_with_usage};

fn main() {
    let Arguments { program, only, compare } = match Arguments::read() {
        Command::Measure(arguments) => arguments,
        Command::ServeBaseline { directory, spread } => return baseline::serve(&directory, spread),
    };
    let wanted = |name: &str| only.as_ref().is_none_or(|only| only == name);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        if let Some(other) = compare {
            side_by_side::measure([&program, &other], false).await;
            side_by_side::measure([&program, &other], true).await;
            return;
        }
        if wanted("many") {
            watchers::many_watchers(&program, false, 1).await;
        }
        if wanted("many") || wanted("bursts") {
            watchers::many_watchers(&program, false, 10).await;
            watchers::many_watchers(&program, true, 10).await;
        }
        if only.as_deref() == Some("baseline") {
            baseline::measure(true, 1).await;
            baseline::measure(false, 1).await;
            baseline::measure(true, 10).await;
            baseline::measure(false, 10).await;
        }
        if wanted("one-key") {
            watchers::one_key(&program).await;
        }
        if wanted("slow") {
            watchers::slow_readers(&program).await;
        }
    });
}
