//! Text to requests: the lines of a request and how they nest. sim/data/requests.md describes the syntax.

use std::iter::Peekable;

use etched_proto::etcdserverpb as pb;
use pb::request_op::Request as Op;

use super::verbs;
use super::words::Words;
use crate::Request;

/// What a step of a simulator script sends.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq)]
pub enum StepRequest {
    Store(Request),
    /// One keep-alive of this lease.
    Renew(i64),
}

struct Line {
    number: usize,
    indent: usize,
    words: Words,
}

type Lines = Peekable<std::vec::IntoIter<Line>>;

impl Line {
    /// Reads the line with `read`, which must take all its words.
    fn read<T>(&mut self, read: impl FnOnce(&mut Words) -> Result<T, String>) -> Result<T, String> {
        let whole = read(&mut self.words).and_then(|read| self.words.finish().map(|()| read));
        whole.map_err(|why| format!("{}: {why}", self.number))
    }
}

/// Parses a request that begins on line `first_line`. The error begins with the line number.
pub fn parse_request(first_line: usize, text: &str) -> Result<Request, String> {
    parse(first_line, text, false, request)
}

/// The same for a script, where a missing key or an unknown sort order is a mistake and not a test of the server.
#[doc(hidden)]
pub fn parse_step_request(text: &str) -> Result<StepRequest, String> {
    parse(1, text, true, |mut line, rest| match line.words.verb.as_str() {
        "renew" | "lease keep-alive" => line.read(verbs::renewal).map(StepRequest::Renew),
        _ => request(line, rest).map(StepRequest::Store),
    })
}

fn parse<T>(
    first_line: usize,
    text: &str,
    is_strict: bool,
    read: fn(Line, &mut Lines) -> Result<T, String>,
) -> Result<T, String> {
    let mut lines = Vec::new();
    for (content, number) in text.lines().zip(first_line..).filter(|(line, _)| !line.trim().is_empty()) {
        let words = Words::of(content, is_strict).map_err(|why| format!("{number}: {why}"))?;
        lines.push(Line { number, indent: content.len() - content.trim_start().len(), words });
    }
    let mut lines = lines.into_iter().peekable();
    let first = lines.next().ok_or_else(|| format!("{first_line}: the request is empty"))?;
    let request = read(first, &mut lines)?;
    match lines.next() {
        Some(extra) => Err(format!("{}: does not belong to the request above", extra.number)),
        None => Ok(request),
    }
}

fn request(mut line: Line, rest: &mut Lines) -> Result<Request, String> {
    match line.read(verbs::request)? {
        Request::Txn(_) => txn(line.indent, rest).map(Request::Txn),
        request => Ok(request),
    }
}

fn txn(indent: usize, lines: &mut Lines) -> Result<pb::TxnRequest, String> {
    let (mut compare, mut success, mut failure) = (Vec::new(), None, None);
    while let Some(mut line) = lines.next_if(|line| line.indent > indent) {
        let is_late = line.words.is_strict && (success.is_some() || failure.is_some());
        match line.words.verb.as_str() {
            "if" if !is_late => compare.push(line.read(verbs::compare)?),
            "then" if success.is_none() => success = Some(branch(line, lines)?),
            "else" if failure.is_none() => failure = Some(branch(line, lines)?),
            "if" | "then" | "else" => {
                return Err(format!(
                    "{}: a txn has its compares, then one `then` and one `else`",
                    line.number
                ));
            }
            verb => return Err(format!("{}: `{verb}` where if, then or else belongs", line.number)),
        }
    }
    Ok(pb::TxnRequest { compare, success: success.unwrap_or_default(), failure: failure.unwrap_or_default() })
}

fn branch(mut head: Line, lines: &mut Lines) -> Result<Vec<pb::RequestOp>, String> {
    head.read(|_| Ok(()))?;
    let mut ops = Vec::new();
    while let Some(mut line) = lines.next_if(|line| line.indent > head.indent) {
        if line.words.verb == "nothing" {
            ops.push(line.read(|_| Ok(pb::RequestOp { request: None }))?);
            continue;
        }
        let number = line.number;
        let op = match request(line, lines)? {
            Request::Range(range) => Op::RequestRange(range),
            Request::Put(put) => Op::RequestPut(put),
            Request::DeleteRange(delete) => Op::RequestDeleteRange(delete),
            Request::Txn(txn) => Op::RequestTxn(txn),
            _ => return Err(format!("{number}: not an operation of a transaction")),
        };
        ops.push(pb::RequestOp { request: Some(op) });
    }
    Ok(ops)
}
