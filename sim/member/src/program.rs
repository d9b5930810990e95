//! The entry points of the `etched` binary. Each calls the function of the same name in `etched::cli`.

use std::io::Write;

use etched::cli::{self, Options, Printed};
use etched::embed::{Config, Error};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use tracing::Dispatch;

use crate::host::SimHost;

pub fn read_command_line(
    host: SimHost,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
) -> Result<Config<SimHost>, Printed> {
    cli::read_command_line(host, arguments, variables)
}

pub fn open_log(host: &SimHost, options: &Options) -> Result<Dispatch, String> {
    cli::open_log(host, &options.log)
}

pub fn run_member<'a>(
    host: &'a SimHost,
    config: Config<SimHost>,
    signals: BoxStream<'a, &'static str>,
    read_again: &'a (dyn Fn() -> Result<Config<SimHost>, Error> + Sync),
) -> BoxFuture<'a, Result<(), String>> {
    Box::pin(cli::run_member(host, config, signals, read_again))
}

pub fn run_util<'a>(
    host: &'a SimHost,
    arguments: &'a [&'a str],
    out: &'a mut (dyn Write + Send),
) -> BoxFuture<'a, (u8, Option<String>)> {
    Box::pin(cli::run_util(host, arguments, out))
}
