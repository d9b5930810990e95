//! One step of a script: what it waits for, the faults or the request that follow, and what should result.

use std::fmt;
use std::num::{NonZeroU16, NonZeroU32};

use etched_testkit::transcript::{StepRequest, parse_step_request};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sim_world::rng::RandomStream;
use sim_world::{Activity, NodeId};

use super::cast::Cast;
use super::expectation::{Expectation, ExpectedLeader};
use crate::faults::Event;
use crate::faults::{Draw, Fault, FaultKind};
use crate::names;

const KEYS: [&str; 18] = [
    "at_ms",
    "after_ms",
    "when",
    "mark",
    "file",
    "count",
    "on",
    "except",
    "as",
    "do",
    "for_ms",
    "request",
    "timeout_ms",
    "expect",
    "within_ms",
    "holds_ms",
    "background",
    "repeat",
];
/// The parameters of faults that hold members.
const MEMBER_KEYS: [&str; 6] = ["member", "group", "from", "to", "a", "b"];

/// A `[[step]]` of a scenario. sim/data/steps.md describes the keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Step {
    pub at_ms: u32,
    pub after_ms: u32,
    pub when: Option<Event>,
    pub mark: Option<String>,
    file: Option<String>,
    pub count: Option<NonZeroU16>,
    on: Option<String>,
    except: Vec<String>,
    #[serde(rename = "as")]
    pub name: Option<String>,
    #[serde(rename = "do")]
    pub fault: Option<FaultKind>,
    pub for_ms: Option<u32>,
    /// A request to the step's member, as in a transcript: `put k v`.
    #[serde(skip_serializing_if = "Option::is_none")]
    request: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<NonZeroU32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expect: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within_ms: Option<NonZeroU32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holds_ms: Option<NonZeroU32>,
    /// Whether the next step begins before the request has ended or the expectation is decided.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub background: bool,
    pub(super) repeat: Option<NonZeroU16>,
    /// The parameters of the fault.
    #[serde(flatten)]
    pub parameters: Map<String, Value>,
}

impl Step {
    pub fn has_trigger(&self) -> bool {
        self.when.is_some() || self.mark.is_some()
    }

    /// Whether the step is about one member, which is the default target of its fault.
    pub fn has_subject(&self) -> bool {
        self.has_trigger() || self.on.is_some() || self.has_request()
    }

    pub fn has_request(&self) -> bool {
        self.request.is_some()
    }

    pub fn request(&self) -> Result<Option<StepRequest>, String> {
        let parsed = self.request.as_ref().map(|text| parse_step_request(text.trim())).transpose();
        parsed.map_err(|error| format!("`request`, line {error}"))
    }

    /// Whether the step demands an outcome or has a time limit.
    pub fn has_expectation(&self) -> bool {
        self.expect.is_some() || self.within_ms.is_some() || self.holds_ms.is_some()
    }

    /// A request with a time limit must succeed unless `expect` says otherwise.
    pub fn expectation(&self) -> Result<Option<Expectation>, String> {
        let implied = (self.has_request() && self.has_expectation()).then(|| json!("succeeds"));
        let Some(expect) = self.expect.as_ref().or(implied.as_ref()) else { return Ok(None) };
        Expectation::parse(expect, self.request()?).map(Some).map_err(|error| format!("`expect`: {error}"))
    }

    pub fn is_triggered_by(&self, activity: Activity<'_>) -> bool {
        match (activity, &self.mark, &self.file) {
            (Activity::Marked(hit), Some(mark), _) => hit == mark,
            (Activity::Renamed(path) | Activity::Synced(path), _, Some(file)) if !path.ends_with(file) => {
                false
            }
            _ => self.when.is_some() && self.when == Event::of(activity),
        }
    }

    /// The members that could be the step's subject now.
    pub fn subjects(&self, cast: &Cast) -> Result<Vec<NodeId>, String> {
        let mut subjects = cast.matching(self.on.as_deref().unwrap_or("any"), None)?;
        for word in &self.except {
            let excluded = cast.matching(word, None)?;
            subjects.retain(|node| !excluded.contains(node));
        }
        Ok(subjects)
    }

    /// One fault for each member or link that the parameters name. Empty while one of their roles is vacant.
    pub fn faults(
        &self,
        cast: &Cast,
        subject: Option<NodeId>,
        random: &mut RandomStream,
    ) -> Result<Vec<Fault>, String> {
        let Some(kind) = self.fault else { return Ok(Vec::new()) };
        let template = self.template(kind, &mut Draw { members: cast.size(), random })?;
        let mut all = vec![template.clone()];
        for key in MEMBER_KEYS.into_iter().filter(|key| template.contains_key(*key)) {
            let members = self.members(key, cast, subject, random)?.into_iter().map(|node| node.0);
            let values: Vec<u32> = match key {
                "group" => members.map(|number| 1 << (number - 1)).reduce(|a, b| a | b).into_iter().collect(),
                _ => members.collect(),
            };
            all = all
                .iter()
                .flat_map(|one| values.iter().map(move |value| with(one, key, json!(value))))
                .collect();
        }
        for (from, to) in [("from", "to"), ("a", "b")] {
            all.retain(|one| !one.contains_key(from) || one.get(from) != one.get(to));
        }
        all.iter().map(|parameters| fault(kind, parameters)).collect()
    }

    /// The parameters of the fault, with arbitrary members. The seed draws those that are required but not given.
    fn template(&self, kind: FaultKind, draw: &mut Draw<'_>) -> Result<Map<String, Value>, String> {
        let drawn = json!(kind.draw(draw))[kind.to_string()].as_object().cloned().unwrap_or_default();
        if let Some(key) = self.parameters.keys().find(|key| !drawn.contains_key(*key)) {
            return Err(names::unknown("key", key, drawn.keys().map(String::as_str).chain(KEYS)));
        }
        let mut template = drawn.clone();
        for (key, value) in drawn.into_iter().filter(|(key, _)| !MEMBER_KEYS.contains(&key.as_str())) {
            template.remove(&key);
            if let Some(given) = self.parameters.get(&key) {
                template.insert(key.clone(), given.clone());
                let checked = fault(kind, &template).and_then(|_| check_range(&key, given));
                checked.map_err(|error| format!("`{key}`: {error}"))?;
            } else if fault(kind, &template).is_err() {
                template.insert(key, value);
            }
        }
        Ok(template)
    }

    /// The code for which its ambush waits.
    pub fn code(&self) -> Option<&str> {
        self.parameters.get("code")?.as_str()
    }

    /// The members for the parameter `key`.
    fn members(
        &self,
        key: &str,
        cast: &Cast,
        subject: Option<NodeId>,
        random: &mut RandomStream,
    ) -> Result<Vec<NodeId>, String> {
        let Some(given) = self.parameters.get(key) else {
            let node =
                subject.ok_or_else(|| format!("the fault needs `on` or `{key}`, such as on = \"leader\""))?;
            let starts_at_subject =
                !self.parameters.contains_key("from") && !self.parameters.contains_key("a");
            let is_far_end = matches!(key, "to" | "b") && starts_at_subject;
            return if is_far_end { cast.matching("others", subject) } else { Ok(vec![node]) };
        };
        let mut members = Vec::new();
        let mut is_vacant = false;
        for word in given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice) {
            let word = word
                .as_str()
                .ok_or_else(|| format!("`{key}` takes roles or names, such as \"leader\" or \"n1\""))?;
            let mut matching = cast.matching(word, subject)?;
            matching.retain(|node| !members.contains(node));
            is_vacant |= matching.is_empty();
            match Cast::is_plural(word) {
                true => members.extend(matching),
                false => members.extend(random.pick(&matching).copied()),
            }
        }
        Ok(if is_vacant { Vec::new() } else { members })
    }

    /// Finds the mistakes that need no run. `cast` has the names of earlier steps, and receives that of this one.
    pub(super) fn check(&self, cast: &mut Cast) -> Result<(), String> {
        if let Some(key) = self.parameters.keys().next().filter(|_| self.fault.is_none()) {
            return Err(names::unknown("key", key, KEYS));
        }
        let is_of_file = matches!(self.when, Some(Event::RenamedFile | Event::SyncedFile));
        let mistakes = [
            (*self == Step::default(), "the step is empty"),
            (self.when.is_some() && self.mark.is_some(), "a step has `when` or `mark`, not both"),
            (self.file.is_some() && !is_of_file, "`file` needs when = \"renamed_file\" or \"synced_file\""),
            (self.count.is_some() && !self.has_trigger(), "`count` needs `when` or `mark`"),
            (self.for_ms.is_some() && self.fault.is_none(), "`for_ms` needs `do`; to wait, use `after_ms`"),
            (self.has_request() && self.fault.is_some(), "a step has `do` or `request`, not both"),
            (self.name.is_some() && !self.has_subject(), "`as` needs `on`, `when` or `mark`"),
            (!self.except.is_empty() && !self.has_subject(), "`except` needs `on`, `when` or `mark`"),
            (
                self.on.as_deref().is_some_and(Cast::is_plural),
                "`on` is one member; put several into `member`",
            ),
        ];
        if let Some((_, mistake)) = mistakes.into_iter().find(|(applies, _)| *applies) {
            return Err(mistake.to_owned());
        }
        self.request()?;
        self.subjects(cast)?;
        if let Some(name) = &self.name {
            cast.bind(name, NodeId(1))?;
        }
        self.check_expectation(cast)?;
        let subject = self.has_subject().then_some(NodeId(1));
        self.faults(cast, subject, &mut RandomStream::new(0, "script", 0, 0, 0)).map(drop)
    }

    fn check_expectation(&self, cast: &Cast) -> Result<(), String> {
        let has_outcome = self.has_request() || self.expect.is_some();
        let uses_member =
            self.has_request() || self.has_trigger() || self.fault.is_some() || self.name.is_some();
        let mistake = match self.expectation()? {
            _ if self.background && !has_outcome => "`background` needs `request` or `expect`",
            _ if self.holds_ms.is_some() && !has_outcome => "`holds_ms` needs `request` or `expect`",
            _ if self.timeout_ms.is_some() && !self.has_request() => {
                "`timeout_ms` needs `request`; the time limit of a step is `within_ms`"
            }
            None if self.within_ms.is_some() && !self.has_subject() => {
                "`within_ms` needs `request`, `expect`, `when`, `mark` or `on`"
            }
            Some(_) if self.on.is_some() && !uses_member => {
                "all members are asked for the leader; remove `on`, or write expect = { leader = \"NAME\" }"
            }
            Some(Expectation::Leader(ExpectedLeader::Named(name))) => match Cast::is_role(&name) {
                true => "`expect`: `leader` takes n1 to n9 or a name from `as`, not a role",
                false => return cast.matching(&name, None).map(drop),
            },
            _ => return Ok(()),
        };
        Err(mistake.to_owned())
    }
}

/// The keys that are set, as in the file.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (own, unset) = (json!(self), json!(Step::default()));
        let keys = KEYS.iter().copied().chain(self.parameters.keys().map(String::as_str));
        let set = keys.filter(|key| own[*key] != unset[*key]).map(|key| format!("{key} = {}", own[key]));
        f.write_str(&set.collect::<Vec<_>>().join(", "))
    }
}

fn with(parameters: &Map<String, Value>, key: &str, value: Value) -> Map<String, Value> {
    let mut parameters = parameters.clone();
    parameters.insert(key.to_owned(), value);
    parameters
}

fn fault(kind: FaultKind, parameters: &Map<String, Value>) -> Result<Fault, String> {
    serde_json::from_value(json!({ kind.to_string(): parameters })).map_err(|error| error.to_string())
}

/// Refuses clocks and links that stand still, and times that overflow.
fn check_range(key: &str, value: &Value) -> Result<(), String> {
    const YEAR_MS: i64 = 366 * 24 * 3_600_000;
    let (least, most) = match key {
        "ppm" => (-999_000, 100_000_000),
        "bytes_per_second" => (1, 1_000_000_000_000),
        _ if key.ends_with("_ms") => (-YEAR_MS, YEAR_MS),
        _ => return Ok(()),
    };
    let is_inside = value.as_i64().is_some_and(|value| (least..=most).contains(&value));
    if is_inside { Ok(()) } else { Err(format!("{value} is not between {least} and {most}")) }
}
