//! Names that `transcript` had in earlier releases.

#![expect(deprecated)]

use super::{Target, parse_request, render, replay};
use crate::{Failure, Request, Response};

#[doc(hidden)]
#[deprecated(note = "use `replay`")]
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub line: usize,
    pub request: Request,
    pub expected: String,
}

#[doc(hidden)]
#[deprecated(note = "use `replay`")]
pub fn parse(name: &str, text: &str) -> Result<Vec<Step>, String> {
    let lines: Vec<&str> = text.lines().collect();
    let mut steps = Vec::new();
    replay(name, text, |line, request| {
        let after = lines[line..].iter().skip_while(|line| line.starts_with(' '));
        let expected =
            after.take_while(|line| line.starts_with(['=', '!'])).flat_map(|line| [line, "\n"]).collect();
        steps.push(Step { line, request: parse_request(line, request)?, expected });
        Ok(String::new())
    })?;
    Ok(steps)
}

#[doc(hidden)]
#[deprecated(note = "use `replay`")]
pub fn check(name: &str, step: &Step, response: Result<Response, Failure>) -> Result<(), String> {
    let (Step { line, expected, .. }, actual) = (step, render(&response.map(Response::normalized)));
    if actual == *expected {
        Ok(())
    } else {
        Err(format!("{name}:{line}: expected\n{expected}got\n{actual}"))
    }
}

#[doc(hidden)]
#[deprecated(note = "use `replay_on`")]
pub fn run(name: &str, text: &str, target: &mut impl Target) -> Result<(), String> {
    parse(name, text)?.iter().try_for_each(|step| check(name, step, target.call(&step.request)))
}
