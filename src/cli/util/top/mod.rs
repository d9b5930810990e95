//! `etched util top`: the members, and who loads them.

mod json;
mod poller;
mod sample;
mod view;

use std::io::Write;
use std::pin::pin;
use std::time::Duration;

use super::client::{Client, add_variables};
use super::flags::Given;
use super::host::UtilHost;
use super::{DumpError, report};
use crate::os::{Input, Screen};
use crate::runtime::{Either, Runtime, select};
use crate::state::insight::{MAX_DEPTH, MAX_WINDOW, pb};
use poller::Poller;
use sample::COLUMNS;
use view::View;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_secs(2);
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// A screen is filled soon, whatever the interval.
const FIRST_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn run(
    host: &impl UtilHost,
    mut given: Given,
    out: &mut impl Write,
) -> Result<(), DumpError> {
    if !given.paths.is_empty() {
        return Err("top takes no operand; name the members with --endpoints".to_owned().into());
    }
    add_variables(host, &mut given);
    let ((sent, grouping), is_json) = (report::grouping(&given)?, report::is_json(&given)?);
    let (interval, count) =
        (given.duration("interval")?.unwrap_or(INTERVAL), given.parsed::<u64>("count", "an integer from 0")?);
    if !(MIN_INTERVAL..=MAX_WINDOW).contains(&interval) {
        return Err(format!("--interval must be from {MIN_INTERVAL:?} to {MAX_WINDOW:?}").into());
    }
    let view =
        View { column: column(&given)?, limit: grouping.limit(), depth: grouping.depth(), is_paused: false };
    let asks_all = given.parsed("cluster", "true or false")?.unwrap_or(true);
    let mut poller = Poller::connect(Client::new(host, &given, COMMAND_TIMEOUT).await?, asks_all).await?;
    if !is_json
        && count.is_none()
        && let Some(screen) = host.screen()?
    {
        return follow(screen, poller, view, &sent, interval).await;
    }
    for number in 1.. {
        let sample = poller.sample(sent.clone(), interval).await;
        let is_last = number == count.unwrap_or(1);
        if is_json {
            writeln!(out, "{}", json::of(&sample, &view))?;
        } else {
            view.lines(&sample, usize::MAX)
                .iter()
                .try_for_each(|line| writeln!(out, "{}", line.text.trim_end()))?;
            out.write_all(if is_last { b"" } else { b"\n" })?;
        }
        out.flush()?;
        if is_last {
            break;
        }
    }
    Ok(poller.check_reached()?)
}

fn column(given: &Given) -> Result<usize, String> {
    let name = given.text("sort").unwrap_or(COLUMNS[0].name);
    let names = || COLUMNS.map(|column| column.name).join(", ");
    COLUMNS
        .iter()
        .position(|column| column.name == name)
        .ok_or_else(|| format!("--sort must be one of {}, not {name:?}", names()))
}

/// Redraws the screen after each sample and each key, until the operator quits.
async fn follow<R: Runtime>(
    mut screen: Screen,
    mut poller: Poller<R>,
    mut view: View,
    grouping: &pb::Grouping,
    interval: Duration,
) -> Result<(), DumpError> {
    let (mut shown, mut window) = (poller.last_sample(), interval.min(FIRST_INTERVAL));
    loop {
        let mut next = pin!(poller.sample(pb::Grouping { depth: view.depth, ..grouping.clone() }, window));
        let sample = loop {
            screen.draw(&view.screen(&shown, screen.size()))?;
            let input = match select(&mut next, screen.input()).await {
                Either::First(sample) => break sample,
                Either::Second(input) => input?,
            };
            match input {
                Input::Quit | Input::Key('q') => return Ok(()),
                Input::Key('p' | ' ') => view.is_paused = !view.is_paused,
                Input::Key('+' | '=') => view.depth = MAX_DEPTH.min(view.depth + 1),
                Input::Key('-') => view.depth = 1.max(view.depth - 1),
                Input::Key(key) => {
                    view.column =
                        COLUMNS.iter().position(|it| it.name.starts_with(key)).unwrap_or(view.column)
                }
                Input::Resize => {}
            }
        };
        if !view.is_paused {
            shown = sample;
        }
        window = interval;
    }
}
