//! Times and peaks of one run, and their table.

use std::cell::Cell;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Either, Runtime, select};

use super::Options;
use super::servers::Product;

/// Prints a row for each of `figures`, with the ratio of the first product to the last.
pub async fn compare(
    options: &Options,
    title: &str,
    figures: &[&str],
    measure: impl AsyncFn(&Product) -> Vec<f64>,
) {
    let mut columns = Vec::new();
    for product in &options.products {
        columns.push(measure(product).await);
    }
    let names: Vec<&str> = options.products.iter().map(|product| product.name).collect();
    println!("| {title} | {} | ratio |\n|---|{}---|", names.join(" | "), "---|".repeat(names.len()));
    for (row, figure) in figures.iter().enumerate() {
        let cells: Vec<String> = columns.iter().map(|column| format!("{:.2}", column[row])).collect();
        println!(
            "| {figure} | {} | {:.2} |",
            cells.join(" | "),
            columns[0][row] / columns[columns.len() - 1][row]
        );
    }
}

pub async fn seconds(work: impl Future) -> f64 {
    let began = OsRuntime::now();
    work.await;
    (OsRuntime::now() - began).as_secs_f64()
}

/// Runs `work`, and keeps the highest result of `sample` in `peak`.
pub async fn sampled<T>(peak: &Cell<u64>, sample: impl Fn() -> u64, work: impl Future<Output = T>) -> T {
    let sampling = async {
        loop {
            peak.set(peak.get().max(sample()));
            OsRuntime::sleep(Duration::from_millis(50)).await;
        }
    };
    match select(work, sampling).await {
        Either::First(result) | Either::Second(result) => result,
    }
}
