//! The key `expect` of a step: what should result.

use etched_testkit::Request;
use etched_testkit::transcript::StepRequest;
use serde::Deserialize;
use serde_json::Value;

use crate::names;

const WORDS: [&str; 6] = ["succeeds", "fails", "leader", "no_leader", "same_leader", "new_leader"];
const KEYS: [&str; 7] = ["value", "count", "lease", "revision", "branch", "error", "leader"];

#[derive(Clone, Debug, PartialEq)]
pub enum Expectation {
    Request(StepRequest, ExpectedOutcome),
    Leader(ExpectedLeader),
}

#[derive(Clone, Debug, PartialEq)]
pub enum ExpectedOutcome {
    Response(ExpectedFields),
    /// An error, no response or no connection.
    Failure,
    /// An error that has this code, or this text in its message.
    Error(String),
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct ExpectedFields {
    pub value: Option<String>,
    pub count: Option<u32>,
    pub lease: Option<i64>,
    pub revision: Option<i64>,
    pub branch: Option<Branch>,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Branch {
    Then,
    Else,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ExpectedLeader {
    Any,
    None,
    /// The member and the term from before the script's last fault.
    Same,
    /// Another member than that.
    New,
    Named(String),
}

impl Expectation {
    /// Reads `expect` for a step with this request.
    pub(super) fn parse(expect: &Value, request: Option<StepRequest>) -> Result<Expectation, String> {
        let of_leader = |leader| match request {
            None => Ok(Expectation::Leader(leader)),
            Some(_) => Err("it is about the leader, so move `request` to a step of its own".to_owned()),
        };
        let outcome = match expect {
            Value::String(word) => match word.as_str() {
                "succeeds" | "ok" => ExpectedOutcome::Response(ExpectedFields::default()),
                "fails" => ExpectedOutcome::Failure,
                "leader" => return of_leader(ExpectedLeader::Any),
                "no_leader" => return of_leader(ExpectedLeader::None),
                "same_leader" => return of_leader(ExpectedLeader::Same),
                "new_leader" => return of_leader(ExpectedLeader::New),
                _ => {
                    let unknown = names::unknown("outcome", word, WORDS);
                    return Err(format!("{unknown}, and tables such as {{ value = {word:?} }}"));
                }
            },
            Value::Object(table) if !table.is_empty() => {
                if let Some(key) = table.keys().find(|key| !KEYS.contains(&key.as_str())) {
                    return Err(names::unknown("key", key, KEYS));
                }
                let sole = |key: &str| {
                    let text = table[key].as_str().filter(|text| table.len() == 1 && !text.is_empty());
                    text.map(str::to_owned).ok_or(format!("`{key}` takes a text, and no other key beside it"))
                };
                if table.contains_key("leader") {
                    return of_leader(ExpectedLeader::Named(sole("leader")?));
                } else if table.contains_key("error") {
                    ExpectedOutcome::Error(sole("error")?)
                } else {
                    table
                        .keys()
                        .try_for_each(|key| request.iter().try_for_each(|it| check_field(key, it)))?;
                    ExpectedOutcome::Response(
                        ExpectedFields::deserialize(expect).map_err(|it| it.to_string())?,
                    )
                }
            }
            _ => return Err("write a word such as \"succeeds\", or a table such as { count = 1 }".to_owned()),
        };
        Ok(Expectation::Request(
            request.ok_or("it is about a response, so the step needs `request`")?,
            outcome,
        ))
    }
}

/// Rejects a field that the response to `request` cannot have.
fn check_field(key: &str, request: &StepRequest) -> Result<(), String> {
    let StepRequest::Store(request) = request else {
        return Err(format!("a renewal has no `{key}`; expect \"succeeds\", \"fails\" or an `error`"));
    };
    let needed = match (key, request) {
        ("value", Request::Range(get)) if !get.keys_only && !get.count_only => return Ok(()),
        ("lease", Request::Range(get)) if !get.count_only => return Ok(()),
        ("count", Request::Range(_) | Request::DeleteRange(_))
        | ("branch", Request::Txn(_))
        | ("revision", _) => {
            return Ok(());
        }
        ("count", _) => "a get or a del",
        ("branch", _) => "a txn",
        _ => "a get that returns it",
    };
    Err(format!("`{key}` needs {needed}"))
}
