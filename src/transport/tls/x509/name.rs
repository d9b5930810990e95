//! The distinguished names of subjects and issuers.

use std::fmt;

use x509_parser::asn1_rs::{Any, Class, Tag, ToDer};
use x509_parser::oid_registry::{OID_X509_COMMON_NAME, OID_X509_ORGANIZATION_NAME};

use super::decode::{children, identifier, sequence};

/// Characters of a name in a message. Anybody who connects can choose one.
const SHOWN_CHARACTERS: usize = 128;

/// A distinguished name.
#[derive(Debug, Default)]
pub struct Name {
    /// Names are equal if these bytes are.
    pub der: Vec<u8>,
    /// The last common name, as in Go. Empty without one.
    pub common_name: String,
    organization: String,
}

impl Name {
    /// `None` if any attribute is malformed.
    pub(super) fn parse(element: &Any<'_>) -> Option<Name> {
        let mut name = Name { der: element.to_der_vec().ok()?, ..Name::default() };
        for set in sequence(element)? {
            for attribute in children(&set).filter(|_| set.tag() == Tag::Set)? {
                let fields = sequence(&attribute)?;
                let (kind, value) = (identifier(fields.first()?)?, text(fields.get(1)?)?);
                if kind == OID_X509_COMMON_NAME.as_bytes() {
                    name.common_name = value;
                } else if kind == OID_X509_ORGANIZATION_NAME.as_bytes() {
                    name.organization = value;
                }
            }
        }
        Some(name)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, value) = match self.common_name.is_empty() && !self.organization.is_empty() {
            true => ("O", &self.organization),
            false => ("CN", &self.common_name),
        };
        let shown: String = value.chars().take(SHOWN_CHARACTERS).collect();
        write!(f, "'{kind}={}'", shown.escape_debug())
    }
}

/// Decodes the string types that Go knows, with Go's character sets.
fn text(value: &Any<'_>) -> Option<String> {
    if value.class() != Class::Universal || value.header.is_constructed() {
        return None;
    }
    let latin_1 = |is_allowed: fn(&u8) -> bool| {
        value.data.iter().map(|byte| is_allowed(byte).then_some(char::from(*byte))).collect()
    };
    match value.tag() {
        Tag::Utf8String => String::from_utf8(value.data.to_vec()).ok(),
        Tag::PrintableString => {
            latin_1(|byte| byte.is_ascii_alphanumeric() || b" &'()*+,-./:=?".contains(byte))
        }
        Tag::NumericString => latin_1(|byte| byte.is_ascii_digit() || *byte == b' '),
        Tag::Ia5String => latin_1(u8::is_ascii),
        Tag::T61String => latin_1(|_| true),
        Tag::BmpString => {
            let character = |pair: &[u8]| match u16::from_be_bytes(pair.try_into().ok()?) {
                0xfdd0..=0xfdef | 0xfffe.. => None,
                unit => char::from_u32(unit.into()),
            };
            value.data.strip_suffix(&[0, 0]).unwrap_or(value.data).chunks(2).map(character).collect()
        }
        _ => None,
    }
}
