//! The parameters of a request, as Go reads them from a form and a query.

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
        for pair in text.split(|byte| *byte == b'&') {
            if pair.contains(&b';') {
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
    while let Some((byte, rest)) = text.split_first() {
        let digit = |at: usize| char::from(*rest.get(at)?).to_digit(16);
        let (byte, length) = match (byte, digit(0).zip(digit(1))) {
            (b'%', Some((high, low))) => ((high * 16 + low) as u8, 3),
            (b'%', None) => {
                return Err(format!(
                    "invalid URL escape {:?}",
                    String::from_utf8_lossy(&text[..text.len().min(3)])
                ));
            }
            (b'+', _) => (plus, 1),
            (byte, _) => (*byte, 1),
        };
        decoded.push(byte);
        text = &text[length..];
    }
    Ok(decoded)
}
