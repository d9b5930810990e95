//! Plays a transcript against a new member.
//!
//! | Line | Meaning |
//! |---|---|
//! | `Method @user +name=value FIELDS => EXPECTED` | A call, with the token in variable `user` and other metadata |
//! | `label: Method ...` | A call that stays open |
//! | `label: FIELDS => EXPECTED` | A further request of that call, further responses, or both |
//! | `close label`, `cancel label` | The client closes its sending side, or abandons the call |
//! | `start flag=value`, `stop` | Kills and starts the member; stops it gracefully |
//! | `sleep MS` | A pause |
//! | `repeat N LINE` | `LINE` with each number from 00 to N - 1 in place of `%` |
//!
//! `EXPECTED` is a list, separated by `;`, of [fields](super::fields), `!Code end of the message` and `nothing`. A call
//! with neither a label nor `=>` must succeed. An indented line continues the one before it.

use std::collections::BTreeMap;
use std::time::Duration;

use etched::runtime::timeout;
use prost_reflect::Value;
use sim_check::{Checked, Violation};
use sim_workloads::clients::transport::plain::HttpClient;
use sim_world::SimRuntime;

use super::super::examiner::{Examiner, pause};
use super::super::startup::program::Program;
use super::call::Call;
use super::fields::{self, Variables};

/// Enough for a member to respond, and to finish a few writes.
const SILENCE: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(3);

struct Player<'a> {
    it: &'a Examiner,
    program: Program,
    http: Option<HttpClient>,
    calls: BTreeMap<String, Call>,
    variables: Variables,
}

pub async fn play(it: &Examiner, transcript: &str) -> Checked {
    let program = Program::new(it, "a");
    let mut player = Player { it, program, http: None, calls: BTreeMap::new(), variables: Variables::new() };
    let joined = transcript.replace("\n ", " ");
    for line in joined.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).flat_map(unroll) {
        let with_line =
            |failed: Violation| Violation::new(failed.checker, format!("`{line}`: {}", failed.message));
        player.step(&line).await.map_err(with_line)?;
    }
    Ok(())
}

fn unroll(line: &str) -> Vec<String> {
    let Some((count, line)) = line.strip_prefix("repeat ").map(first_word) else {
        return vec![line.to_owned()];
    };
    (0..count.parse().expect("a count"))
        .map(|number: u32| line.replace('%', &format!("{number:02}")))
        .collect()
}

fn first_word(text: &str) -> (&str, &str) {
    text.trim().split_once(' ').unwrap_or((text.trim(), ""))
}

impl Player<'_> {
    async fn step(&mut self, line: &str) -> Checked {
        match first_word(line) {
            ("start", flags) => self.start(flags).await?,
            ("stop", _) => self.program.stop(self.it).await?,
            ("sleep", ms) => pause(ms.parse().expect("a time")).await,
            ("close", label) => self.calls.get_mut(label).expect("an open call").close(),
            ("cancel", label) => drop(self.calls.remove(label)),
            (word, rest) => match word.strip_suffix(':') {
                Some(label) => self.exchange(label, rest).await?,
                None if line.contains("=>") => self.exchange("", line).await?,
                None => self.exchange("", &format!("{line} =>")).await?,
            },
        }
        Ok(())
    }

    async fn start(&mut self, flags: &str) -> Checked {
        for (flag, value) in flags.split_whitespace().filter_map(|flag| flag.split_once('=')) {
            self.program.set(flag, value);
        }
        self.program.start().expect_ready(self.it).await?;
        self.http = Some(HttpClient::Two(self.program.channel(self.it).await?));
        Ok(())
    }

    async fn exchange(&mut self, label: &str, line: &str) -> Checked {
        let mut parts = line.split("=>");
        let request = parts.next().unwrap_or_default().trim();
        let is_new = request.starts_with(char::is_uppercase) && !first_word(request).0.contains('=');
        let (mut call, request) = match is_new {
            true => self.open(request),
            false => (self.calls.remove(label).expect("an open call"), request),
        };
        if is_new || !request.is_empty() {
            call.send(&fields::build(&fields::parse(request), &call.method.input(), &self.variables));
        }
        for expected in parts.flat_map(|list| list.split(';')) {
            self.expect(&mut call, expected.trim()).await?;
        }
        self.calls.insert(label.to_owned(), call);
        Ok(())
    }

    /// Opens a call. Returns it with the fields of its first request.
    fn open<'a>(&self, request: &'a str) -> (Call, &'a str) {
        let ((method, mut rest), mut metadata) = (first_word(request), Vec::new());
        while let (word, others) = first_word(rest)
            && word.starts_with(['@', '+'])
        {
            let name = &word[1..];
            let token = self.variables.get(name).and_then(Value::as_str).unwrap_or(name);
            metadata.push(name.split_once('=').unwrap_or(("token", token)));
            rest = others;
        }
        (Call::open(self.http.as_ref().expect("a started member"), method, &metadata), rest)
    }

    async fn expect(&mut self, call: &mut Call, expected: &str) -> Checked {
        let is_silent = expected == "nothing";
        let received =
            timeout::<SimRuntime, _>(if is_silent { SILENCE } else { PATIENCE }, call.responses.recv());
        let found = match (received.await.flatten(), expected.strip_prefix('!').map(first_word)) {
            (None, _) => "nothing".to_owned(),
            (Some(Ok(message)), None)
                if !is_silent && fields::matches(&fields::parse(expected), &message, &mut self.variables) =>
            {
                expected.to_owned()
            }
            (Some(Err(status)), Some((code, text)))
                if format!("{:?}", status.code()) == code && status.message().ends_with(text) =>
            {
                expected.to_owned()
            }
            (Some(Ok(message)), _) => format!("{{{}}}", fields::show(&message)),
            (Some(Err(status)), _) => format!("!{:?} {}", status.code(), status.message()),
        };
        self.it.expect("the response", found.as_str(), expected)
    }
}
