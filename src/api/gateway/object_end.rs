//! Finds the end of a JSON object that arrives in pieces, in one pass over its bytes.

use memchr::memchr2;

/// The state between two pieces.
#[derive(Default)]
pub struct ObjectEnd {
    /// Number of open objects and lists.
    depth: usize,
    /// The sum of the depths of all commas, objects and lists. The time of the conversion grows with it.
    pub cost: usize,
    is_in_text: bool,
    is_escaped: bool,
}

impl ObjectEnd {
    /// The end of the object in `bytes`, which follow those of the call before. Anything but an object ends at once,
    /// because its reader refuses it.
    pub fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut read = 0;
        loop {
            if self.is_in_text && !self.is_escaped {
                read += memchr2(b'"', b'\\', &bytes[read..])?;
            }
            let byte = bytes.get(read)?;
            read += 1;
            match byte {
                _ if std::mem::take(&mut self.is_escaped) => {}
                b'\\' if self.is_in_text => self.is_escaped = true,
                b'"' if self.depth > 0 => self.is_in_text = !self.is_in_text,
                b',' if self.depth > 0 => self.cost += self.depth,
                b'{' | b'[' => (self.cost, self.depth) = (self.cost + self.depth, self.depth + 1),
                b'}' | b']' if self.depth > 1 => self.depth -= 1,
                b'}' | b']' if self.depth == 1 => return Some(read),
                _ if self.depth == 0 && !byte.is_ascii_whitespace() => return Some(bytes.len()),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_end_at_their_brace() {
        for (text, object) in [
            (r#" {"a":"}\"}","b":[{},{}]} {}"#, r#" {"a":"}\"}","b":[{},{}]}"#),
            ("{}{}", "{}"),
            ("{ }", "{ }"),
            (r#"{"a":"\\"}"#, r#"{"a":"\\"}"#),
            ("null", "null"),
            ("]", "]"),
        ] {
            assert_eq!(ObjectEnd::default().find(text.as_bytes()), Some(object.len()), "{text}");
            let mut end = ObjectEnd::default();
            let found = text.bytes().position(|byte| end.find(&[byte]).is_some()).map(|last| last + 1);
            assert_eq!(found, Some(if object.starts_with(['n', ']']) { 1 } else { object.len() }), "{text}");
        }
        for incomplete in ["", "  ", "{", r#"{"a":"}"#, r#"{"a":{}"#] {
            assert_eq!(ObjectEnd::default().find(incomplete.as_bytes()), None, "{incomplete}");
        }
    }
}
