//! Large reads and compactions on a server process: their cost, and their effect on other requests.
//!
//! `cargo bench --bench member -- [memory|watch|compaction|all] [--value-bytes N] [--seconds N] [--server
//! PATH]`

mod compaction;
#[path = "../shared/figure.rs"]
mod figure;
#[path = "../../tests/launch.rs"]
mod launch;
mod lists;
mod server;
#[path = "../shared/single.rs"]
mod single;

use std::time::Duration;

use server::Server;

/// The quantile `part` of sorted delays, in milliseconds.
fn quantile_ms(delays: &[Duration], part: f64) -> f64 {
    delays[((delays.len() - 1) as f64 * part) as usize].as_secs_f64() * 1000.0
}

const MODES: [&str; 4] = ["memory", "watch", "compaction", "all"];

fn exit_with_usage(error: &str) -> ! {
    eprintln!("{error}\nusage: [{}] [--value-bytes N] [--seconds N] [--server PATH]", MODES.join("|"));
    std::process::exit(2);
}

fn number<T: std::str::FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| exit_with_usage(&format!("{text:?} is not a number")))
}

fn main() {
    let (mut mode, mut value_bytes, mut seconds) = ("all".to_owned(), 1024, 10);
    let mut path = env!("CARGO_BIN_EXE_etched").to_owned();
    let mut arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    while let Some(argument) = arguments.next() {
        let mut value =
            || arguments.next().unwrap_or_else(|| exit_with_usage(&format!("{argument} needs a value")));
        match argument.as_str() {
            "--value-bytes" => value_bytes = number(&value()),
            "--seconds" => seconds = number(&value()),
            "--server" => path = value(),
            other if MODES.contains(&other) => mode = argument,
            _ => exit_with_usage(&format!("{argument}: no such mode or option")),
        }
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let wanted = |name: &str| mode == name || mode == "all";
        if wanted("memory") {
            lists::memory(&Server::start(&path, "member").await, value_bytes).await;
        }
        if wanted("watch") {
            lists::watch(&Server::start(&path, "member").await, seconds).await;
        }
        if wanted("compaction") {
            compaction::run(&Server::start(&path, "member").await).await;
        }
    });
}
