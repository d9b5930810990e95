//! The message of a violation in a shorter form.

use sim_workloads::timeline::members::Members;
use sim_workloads::timeline::operation::client;

use super::numbers::numbers;
use super::subject::Subject;

/// Characters shown of each of two values that differ.
const MAX_DIFFERENCE: usize = 160;
/// Longest message that is shown whole.
const MAX_MESSAGE: usize = 600;

/// The message with the names of members and clients. Of two long values that differ, only the difference
/// is shown.
pub fn shorten(message: &str, members: &Members, subject: &Subject<'_>) -> String {
    let text = without_wrappers(&members.replace_ids(message));
    let record_of = |text: &str| text.find("KeyValue {").map(|at| text[at..].to_string());
    if let Some((name, event)) = text.split_once(": Event {")
        && let Some((actual, expected)) = event.split_once(" differs from the change ")
        && let (Some(actual), Some(expected)) = (record_of(actual), record_of(expected))
    {
        let (actual, expected) = difference(&actual, &expected);
        let name = name_operations(name, subject);
        return format!("{name}: an event has `{actual}`, it must have `{expected}`");
    }
    let text = name_operations(&without_requests(&text), subject);
    if text.len() > MAX_MESSAGE / 2
        && let Some((_, response)) = text.split_once("has the response ")
        && let Some((actual, expected)) = response.split_once("; ")
        && let Some((_, expected)) = expected.split_once("it is ")
    {
        let expected = expected.trim_start_matches("Ok(");
        let (actual, expected) = difference(actual, expected);
        return format!("the response has `{actual}`, it must have `{expected}`");
    }
    shorten_records(&text).chars().take(MAX_MESSAGE).collect()
}

/// Replaces `Some(5)` by `5`, `None` by `none`, and positions in the log by their index.
fn without_wrappers(text: &str) -> String {
    let text = text.replace("index None", "index 0").replace(" None", " none");
    let mut parts = text.split("Some(");
    let first = parts.next().unwrap_or_default().to_string();
    let plain = parts.fold(first, |text, part| match part.split_once(')') {
        Some((inside, rest)) => text + inside + rest,
        None => text + "Some(" + part,
    });
    let mut parts = plain.split("LogPosition { ");
    let first = parts.next().unwrap_or_default().to_string();
    parts.fold(first, |text, part| match part.split_once(" }") {
        Some((position, rest)) => {
            let index = position.rsplit(", ").next().unwrap_or_default();
            text + &index.replace(':', "") + rest
        }
        None => text + part,
    })
}

/// Replaces the numbers of operations and watch streams by `#5 of c3`.
fn name_operations(text: &str, subject: &Subject<'_>) -> String {
    let known = numbers(text).into_iter().filter(|number| subject.known.contains(number));
    known.fold(text.to_string(), |text, number| {
        let call = subject.calls.get(&number).map_or(String::new(), |call| format!(" ({})", call.call.text));
        let name = format!("#{} of {}{call}", number & 0xffff_ffff, client(number));
        text.replace(&number.to_string(), &name)
    })
}

/// Leaves out `(client 3) Txn(TxnRequest { .. })` behind the number of an operation.
fn without_requests(text: &str) -> String {
    let Some((before, rest)) = text.split_once(" (client ") else { return text.to_string() };
    let Some((_, request)) = rest.split_once(") ") else { return text.to_string() };
    let mut depth = 0;
    let end = request.char_indices().find(|(_, letter)| {
        depth += i32::from(*letter == '(') - i32::from(*letter == ')');
        depth == 0 && *letter == ')'
    });
    end.map_or(text.to_string(), |(at, _)| format!("{before}{}", &request[at + 1..]))
}

/// Replaces each record by its key and its revision.
fn shorten_records(text: &str) -> String {
    let mut parts = text.split("KeyValue { key: b\"");
    let mut short = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let (record, rest) = part.split_once(" }").unwrap_or((part, ""));
        let key = record.split_once("\", create_revision").map_or(record, |(key, _)| key);
        let revision =
            record.split_once("mod_revision: ").and_then(|(_, revision)| revision.split(',').next());
        short += &format!("{key} of revision {}{rest}", revision.unwrap_or("?"));
    }
    short
}

/// The parts of two texts from the field with the first difference on.
fn difference(a: &str, b: &str) -> (String, String) {
    let common = a.char_indices().zip(b.chars()).find(|((_, a), b)| a != b).map_or(0, |((at, _), _)| at);
    let start = a[..common].rfind([',', '{', '[']).map_or(0, |at| at + 1);
    let part = |text: &str| {
        let field = text[start..].trim().trim_end_matches([' ', '}', ')']);
        field.chars().take(MAX_DIFFERENCE).collect()
    };
    (part(a), part(b))
}

#[test]
fn only_the_difference_of_two_responses_is_shown() {
    let same = "kvs: [1, 2], ".repeat(20);
    let message = format!(
        "5 Range has the response R {{ {same}more: true }}; at revision 7 it is Ok(R {{ {same}more: false }})"
    );
    let text = shorten(&message, &Members::default(), &Subject::default());
    assert_eq!(text, "the response has `more: true`, it must have `more: false`");
    assert_eq!(numbers(&message), [5, 7].into());
}

#[test]
fn records_are_shortened_and_names_are_no_numbers() {
    let record = "KeyValue { key: b\"a\", create_revision: 2, mod_revision: 3, version: 1 }";
    assert_eq!(shorten_records(&format!("Some({record}) twice")), "Some(a of revision 3) twice");
    assert_eq!(numbers("n2 reads at index Some(45) in term 7"), [45].into());
}

#[test]
fn positions_are_shown_by_their_index() {
    let message = "up to None, but Some(LogPosition { term: 1, leader: 0, index: 194 }) is after Some(7)";
    assert_eq!(without_wrappers(message), "up to none, but index 194 is after 7");
    assert_eq!(without_wrappers("n3 reads at index None"), "n3 reads at index 0");
}
