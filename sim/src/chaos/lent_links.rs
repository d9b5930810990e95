//! The internal command `links`: the proxies of `chaos`, for processes that another program starts.
//!
//! It reads one command per line, and exits at the end of its input.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use sim_world::lock;

use super::links::Links;
use super::owners;

const USAGE: &str =
    "expected `process NUMBER PID`, `proxy NUMBER FRONT BACK`, or `distance|bandwidth|cuts FROM TO VALUE`";

/// The numbers of processes, by their ids.
type Numbers = Arc<Mutex<BTreeMap<u32, u32>>>;

pub fn lend_links() -> Result<(), String> {
    let (links, numbers) = (Links::default(), Numbers::default());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    runtime.block_on(async {
        while let Ok(Some(Ok(line))) =
            OsRuntime::spawn_blocking("commands", || std::io::stdin().lines().next()).await
        {
            obey(&line, &links, &numbers).map_err(|error| format!("{line:?}: {error}"))?;
        }
        Ok(())
    })
}

/// A distance is in milliseconds, and a bandwidth in bytes per second.
fn obey(line: &str, links: &Links, numbers: &Numbers) -> Result<(), Box<dyn Error>> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["process", number, id] => drop(lock(numbers).insert(id.parse()?, number.parse()?)),
        ["proxy", number, front, back] => {
            let numbers = numbers.clone();
            let sender = move |port| {
                let processes = lock(&numbers).clone();
                owners::by_port(processes).get(&port).copied()
            };
            OsRuntime::spawn_detached(
                "proxy",
                links.clone().forward(number.parse()?, front.to_owned(), back.to_owned(), sender),
            );
        }
        [what @ ("distance" | "bandwidth" | "cuts"), from, to, value] => {
            let value: u32 = value.parse()?;
            links.change(from.parse()?, to.parse()?, |link| match what {
                "distance" => link.distance = Duration::from_millis(value.into()),
                "bandwidth" => link.bytes_per_second = Some(value.into()),
                _ => link.cuts = value,
            });
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}
