//! Transcripts: requests and the responses that etcd gives, as text. One file runs on the model, on the
//! product's state machine and on a real server.
//!
//! ```text
//! # comment
//! put a 1 lease=7 prev_kv
//! = rev 2
//! get a z rev=2 limit=1 order=descend target=mod keys_only
//! = rev 2 count 1
//! = a "1" create 2 mod 2 version 1
//! txn
//!   if value a = 1
//!   then
//!     put b 2
//!   else
//!     del a z
//! = ...
//! put "" x
//! ! InvalidArgument etcdserver: key is not provided
//! ```
//! A request begins at the start of a line and continues on indented lines. Its response follows, in
//! lines that begin with `=` or `!`. sim/data/requests.md describes the requests.

mod parse;
mod render;
mod verbs;
mod words;

pub use parse::{StepRequest, parse_request, parse_step_request};
pub use render::{record, render};

use crate::{Failure, Request, Response};

/// A server of requests: the model, the state machine, or a real server behind a client.
pub trait Target {
    /// Serves one request.
    fn call(&mut self, request: &Request) -> Result<Response, Failure>;
}

impl Target for crate::model::Model {
    fn call(&mut self, request: &Request) -> Result<Response, Failure> {
        self.apply(request)
    }
}

/// The result of replaying a transcript.
#[derive(Debug)]
pub struct Replay {
    /// The transcript with the actual responses.
    pub text: String,
    /// The first difference between an expected and an actual response.
    pub difference: Option<String>,
}

/// Replays the transcript `name`. `respond` gets each request with its line number, and returns the
/// response as text. Errors name file and line.
pub fn replay(
    name: &str,
    text: &str,
    mut respond: impl FnMut(usize, &str) -> Result<String, String>,
) -> Result<Replay, String> {
    let is_response = |line: &str| line.starts_with(['=', '!']);
    let mut replay = Replay { text: String::new(), difference: None };
    let mut lines = text.lines().zip(1..).peekable();
    while let Some((line, number)) = lines.next() {
        if is_response(line) {
            return Err(format!("{name}:{number}: a response without a request"));
        }
        replay.text.push_str(line);
        replay.text.push('\n');
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut request = line.to_owned();
        while let Some((more, _)) = lines.next_if(|(line, _)| line.starts_with(' ')) {
            request.push('\n');
            request.push_str(more);
            replay.text.push_str(more);
            replay.text.push('\n');
        }
        let mut expected = String::new();
        while let Some((line, _)) = lines.next_if(|(line, _)| is_response(line)) {
            expected.push_str(line);
            expected.push('\n');
        }
        let actual = respond(number, &request).map_err(|why| format!("{name}:{why}"))?;
        if actual != expected && replay.difference.is_none() {
            replay.difference = Some(format!("{name}:{number}: expected\n{expected}got\n{actual}"));
        }
        replay.text.push_str(&actual);
    }
    Ok(replay)
}

/// Replays a transcript of requests on a fresh `target`.
pub fn replay_on(name: &str, text: &str, target: &mut impl Target) -> Result<Replay, String> {
    replay(name, text, |line, request| {
        let request = parse_request(line, request)?;
        Ok(render(&target.call(&request).map(Response::normalized)))
    })
}

#[cfg(test)]
mod tests;
