//! Faults in words.

use serde_json::Value;
use sim_workloads::timeline::members::Members;
use sim_workloads::timeline::{Event, Recording};

/// Each of these sets the rate of a member's clock, and so ends the one before.
const CLOCK_RATES: [&str; 3] = ["clock_rate", "clock_drift", "clock_freeze"];

/// A fault that had an effect.
pub struct Span<'a> {
    pub begin_ns: u64,
    /// `None` if it acts once. It may lie after the end of the recording.
    pub end_ns: Option<u64>,
    /// Its JSON form.
    pub fault: &'a Value,
    pub text: String,
    /// The member whose clock's rate it sets.
    clock: Option<u64>,
}

impl Span<'_> {
    /// Whether its end is the start of a member, which is an event of its own.
    pub fn ends_with_start(&self) -> bool {
        let kinds = ["kill", "power_cut", "stop"];
        parts(self.fault).is_some_and(|(name, _)| kinds.iter().any(|kind| name.starts_with(kind)))
    }

    fn end_by(&mut self, time_ns: u64) {
        self.end_ns = self.end_ns.map(|end_ns| end_ns.min(time_ns));
    }
}

/// The faults of a recording, in order.
pub fn spans(recording: &Recording) -> Vec<Span<'_>> {
    let (mut members, mut spans) = (recording.members.clone(), Vec::<Span<'_>>::new());
    for (time_ns, event) in &recording.events {
        match event {
            Event::Fault { fault, until_ns } => {
                let clock = clock_of(fault, &members);
                let replaced = spans.iter_mut().filter(|span| clock.is_some() && span.clock == clock);
                replaced.for_each(|span| span.end_by(*time_ns));
                let text = describe(fault, &members);
                spans.push(Span { begin_ns: *time_ns, end_ns: *until_ns, fault, text, clock });
            }
            Event::Healed => spans.iter_mut().for_each(|span| span.end_by(*time_ns)),
            _ => members.update(event),
        }
    }
    spans
}

fn clock_of(fault: &Value, members: &Members) -> Option<u64> {
    let (_, parameters) = parts(fault).filter(|(name, _)| CLOCK_RATES.contains(&name.as_str()))?;
    parameters["member"].as_u64().filter(|member| *member > 0).or(members.leader().map(u64::from))
}

fn parts(fault: &Value) -> Option<(&String, &Value)> {
    fault.as_object()?.iter().next()
}

/// The fault with the names of its members: `partition n1 | n2 n3`.
fn describe(fault: &Value, members: &Members) -> String {
    let Some((name, parameters)) = parts(fault) else { return fault.to_string() };
    let leader = || members.leader().map_or("leader (none)".to_string(), |node| format!("leader n{node}"));
    let mut text = match name.as_str() {
        "one_way" => "cut link".to_string(),
        "kill_leader" => format!("kill {}", leader()),
        name => name.replace('_', " "),
    };
    // Members come first, then the numbers.
    let is_number = |name: &str| !["member", "client", "a", "b", "from", "to", "group"].contains(&name);
    let mut parameters: Vec<_> = parameters.as_object().into_iter().flatten().collect();
    parameters.sort_by_key(|(name, _)| is_number(name));
    for (name, value) in parameters {
        let number = value.as_u64().unwrap_or(0);
        text += &match name.as_str() {
            _ if value.is_null() => String::new(),
            "member" if number == 0 => format!(" {}", leader()),
            "member" | "a" => format!(" n{number}"),
            "b" => format!(" and n{number}"),
            "client" => format!(" c{number}"),
            "operation" => format!(", {}", value.as_str().unwrap_or_default().replace('_', " ")),
            "from" | "to" => format!(" {name} n{number}"),
            "group" => {
                let (inside, outside): (Vec<u32>, Vec<u32>) =
                    members.numbers().partition(|node| number >> (node - 1) & 1 == 1);
                let join = |group: Vec<u32>| group.iter().map(|node| format!(" n{node}")).collect::<String>();
                format!("{} |{}", join(inside), join(outside))
            }
            name => with_unit(name, value),
        };
    }
    text
}

/// `forward_ms` of 12 as `, forward 12 ms`.
fn with_unit(name: &str, value: &Value) -> String {
    let (name, unit) = match name.rsplit_once('_') {
        _ if name == "ppm" => ("", " ppm"),
        Some((name, "ms")) => (name, " ms"),
        Some((name, "ppm")) => (name, " ppm"),
        _ => (name, ""),
    };
    let name = name.replace('_', " ");
    format!(", {}{value}{unit}", if name.is_empty() { name } else { name + " " })
}

#[test]
fn parameters_have_units_and_follow_the_member() {
    let fault = serde_json::json!({"clock_jump": {"forward_ms": 5, "member": 2, "wall_clock_ms": -7}});
    let text = describe(&fault, &Members::default());
    assert_eq!(text, "clock jump n2, forward 5 ms, wall clock -7 ms");
    let fault = serde_json::json!({"clock_rate": {"member": 1, "ppm": -9}});
    assert_eq!(describe(&fault, &Members::default()), "clock rate n1, -9 ppm");
}
