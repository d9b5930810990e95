//! The notation of messages in transcripts: `name=value`, `name{...}`, and one entry for each element of a list.
//!
//! In a value, `\0` is a zero byte, `v*3` is `vvv`, and `$x` is a variable. An expected response names only the fields that
//! matter. There, `?x` sets a variable, `1..3` is a number from 1 to 3, and `name#2` is a field with two elements.

use std::collections::BTreeMap;

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value};

pub type Variables = BTreeMap<String, Value>;

pub struct Field {
    name: String,
    content: Content,
}

enum Content {
    Text(String),
    Count(usize),
    Message(Vec<Field>),
}

pub fn parse(text: &str) -> Vec<Field> {
    parse_until_brace(&mut text.replace('{', "{ ").replace('}', " } ").split_whitespace())
}

fn parse_until_brace<'a>(words: &mut impl Iterator<Item = &'a str>) -> Vec<Field> {
    let mut fields = Vec::new();
    while let Some(word) = words.next().filter(|word| *word != "}") {
        let (name, rest) = word.split_at(word.find(['=', '#', '{']).expect("a field"));
        let content = match rest.split_at(1) {
            ("=", text) => Content::Text(text.to_owned()),
            ("#", count) => Content::Count(count.parse().expect("a count")),
            _ => Content::Message(parse_until_brace(words)),
        };
        fields.push(Field { name: name.to_owned(), content });
    }
    fields
}

fn describe(field: &Field, kind: &MessageDescriptor) -> FieldDescriptor {
    kind.get_field_by_name(&field.name).unwrap_or_else(|| panic!("{} has no {}", kind.name(), field.name))
}

fn scalar(text: &str, kind: &Kind, variables: &Variables) -> Option<Value> {
    if let Some(name) = text.strip_prefix('$') {
        return variables.get(name).cloned();
    }
    let (part, times) = text.split_once('*').unwrap_or((text, "1"));
    let text = part.replace("\\0", "\0").repeat(times.parse().ok()?);
    Some(match kind {
        Kind::Bytes => Value::Bytes(text.into()),
        Kind::String => Value::String(text),
        Kind::Bool => Value::Bool(text.parse().ok()?),
        Kind::Uint64 => Value::U64(text.parse().ok()?),
        Kind::Enum(names) => {
            Value::EnumNumber(names.get_value_by_name(&text).map(|it| it.number()).or(text.parse().ok())?)
        }
        _ => Value::I64(text.parse().ok()?),
    })
}

pub fn build(fields: &[Field], kind: &MessageDescriptor, variables: &Variables) -> DynamicMessage {
    let mut message = DynamicMessage::new(kind.clone());
    for field in fields {
        let descriptor = describe(field, kind);
        let value = match (&field.content, descriptor.kind()) {
            (Content::Message(inner), Kind::Message(kind)) => {
                Some(Value::Message(build(inner, &kind, variables)))
            }
            (Content::Text(text), kind) => scalar(text, &kind, variables),
            _ => None,
        };
        let value = value.unwrap_or_else(|| panic!("the value of {} is invalid", field.name));
        match message.get_field_mut(&descriptor) {
            Value::List(list) => list.push(value),
            single => *single = value,
        }
    }
    message
}

/// Whether `message` has the expected fields.
pub fn matches(fields: &[Field], message: &DynamicMessage, variables: &mut Variables) -> bool {
    fields.iter().enumerate().all(|(at, field)| {
        let descriptor = describe(field, &message.descriptor());
        let value = message.get_field(&descriptor);
        let is_absent = descriptor.supports_presence() && !message.has_field(&descriptor);
        let values = if is_absent { &[] } else { elements(&value) };
        let namesakes = |fields: &[Field]| fields.iter().filter(|other| other.name == field.name).count();
        let found = values.get(namesakes(&fields[..at])).filter(|_| values.len() == namesakes(fields));
        match (&field.content, found) {
            (Content::Count(count), _) => values.len() == *count,
            (Content::Message(inner), Some(Value::Message(found))) => matches(inner, found, variables),
            (Content::Text(text), Some(found)) => matches_scalar(text, found, &descriptor.kind(), variables),
            _ => false,
        }
    })
}

fn matches_scalar(text: &str, found: &Value, kind: &Kind, variables: &mut Variables) -> bool {
    if let Some(name) = text.strip_prefix('?') {
        variables.insert(name.to_owned(), found.clone());
        return true;
    }
    if let (Some((low, high)), Value::I64(number)) = (text.split_once(".."), found) {
        return low
            .parse()
            .is_ok_and(|low: i64| high.parse().is_ok_and(|high| (low..=high).contains(number)));
    }
    scalar(text, kind, variables).as_ref() == Some(found)
}

fn elements(value: &Value) -> &[Value] {
    value.as_list().unwrap_or(std::slice::from_ref(value))
}

/// The fields that are set, with long values cut short.
pub fn show(message: &DynamicMessage) -> String {
    let show_one = |name: &str, value: &Value| match value {
        Value::Message(inner) => format!("{name}{{{}}}", show(inner)),
        Value::Bytes(bytes) => format!("{name}={}", bytes[..bytes.len().min(20)].escape_ascii()),
        other => format!("{name}={other:?}"),
    };
    let shown = message
        .fields()
        .flat_map(|(field, value)| elements(value).iter().map(move |one| show_one(field.name(), one)));
    shown.collect::<Vec<_>>().join(" ")
}
