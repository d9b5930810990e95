//! The parameters of a request, as Go reads them from a form and a query.

use memchr::{memchr, memchr_iter, memchr2};

/// The parameters that the API knows.
const NAMES: [&str; 14] = [
    "value",
    "ttl",
    "dir",
    "refresh",
    "prevExist",
    "prevValue",
    "prevIndex",
    "recursive",
    "sorted",
    "quorum",
    "wait",
    "waitIndex",
    "stream",
    "noValueOnSuccess",
];

/// The first value of each parameter.
#[derive(Default)]
pub(super) struct Form([Option<Vec<u8>>; NAMES.len()]);

impl Form {
    /// Adds the parameters that it does not have yet. Errors: Go's text.
    pub fn add(&mut self, text: &[u8]) -> Result<(), String> {
        let mut start = 0;
        for end in memchr_iter(b'&', text).chain([text.len()]) {
            let pair = &text[std::mem::replace(&mut start, end + 1)..end];
            if memchr(b';', pair).is_some() {
                return Err("invalid semicolon separator in query".to_owned());
            }
            let mut parts = pair.splitn(2, |byte| *byte == b'=').map(|part| unescape(part, b' '));
            let (name, value) = (parts.next().transpose()?.unwrap_or_default(), parts.next().transpose()?);
            if let Some(at) = NAMES.iter().position(|known| known.as_bytes() == name) {
                self.0[at].get_or_insert(value.unwrap_or_default());
            }
        }
        Ok(())
    }

    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.0[NAMES.iter().position(|known| *known == name).expect("a known parameter")].as_deref()
    }

    /// The inner `None` stands for an absent parameter, the outer one for an invalid one.
    pub fn number(&self, name: &str) -> Option<Option<u64>> {
        let Some(text) = self.get(name) else { return Some(None) };
        std::str::from_utf8(text).ok().filter(|text| !text.starts_with('+'))?.parse().ok().map(Some)
    }

    /// As [`Form::number`].
    pub fn switch(&self, name: &str) -> Option<Option<bool>> {
        match self.get(name) {
            None => Some(None),
            Some(b"1" | b"t" | b"T" | b"true" | b"TRUE" | b"True") => Some(Some(true)),
            Some(b"0" | b"f" | b"F" | b"false" | b"FALSE" | b"False") => Some(Some(false)),
            Some(_) => None,
        }
    }
}

/// Decodes percent escapes, and each `+` as `plus`. Errors: Go's text.
pub(super) fn unescape(mut text: &[u8], plus: u8) -> Result<Vec<u8>, String> {
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(plain) = memchr2(b'%', b'+', text) {
        decoded.extend_from_slice(&text[..plain]);
        text = &text[plain..];
        let digit = |at: usize| char::from(*text.get(at)?).to_digit(16);
        let (byte, length) = match (text[0], digit(1).zip(digit(2))) {
            (b'+', _) => (plus, 1),
            (_, Some((high, low))) => ((high * 16 + low) as u8, 3),
            (_, None) => {
                return Err(format!(
                    "invalid URL escape {:?}",
                    String::from_utf8_lossy(&text[..text.len().min(3)])
                ));
            }
        };
        decoded.push(byte);
        text = &text[length..];
    }
    decoded.extend_from_slice(text);
    Ok(decoded)
}
