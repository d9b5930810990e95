//! Writes JSON as Go does: fields in order, and characters of HTML escaped.

use std::fmt::{Display, Write};

use crate::runtime::WallTime;

#[derive(Default)]
pub(super) struct Json {
    text: String,
    needs_comma: bool,
}

impl Json {
    /// An object with the fields that `fields` writes.
    pub fn of(fields: impl FnOnce(&mut Json)) -> Json {
        let mut json = Json::default();
        json.object(fields);
        json
    }

    pub fn len(&self) -> usize {
        self.text.len()
    }

    /// Takes what is written so far.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.text)
    }

    /// The same with a line break.
    pub fn line(mut self) -> String {
        self.take() + "\n"
    }

    /// A number, `true`, `false` or `null`.
    pub fn literal(&mut self, value: impl Display) {
        if std::mem::replace(&mut self.needs_comma, true) {
            self.text.push(',');
        }
        write!(self.text, "{value}").expect("a string takes any text");
    }

    pub fn open(&mut self, bracket: char) {
        self.literal(bracket);
        self.needs_comma = false;
    }

    pub fn close(&mut self, bracket: char) {
        self.text.push(bracket);
        self.needs_comma = true;
    }

    pub fn object(&mut self, fields: impl FnOnce(&mut Json)) {
        self.open('{');
        fields(self);
        self.close('}');
    }

    /// `None` is written as `null`.
    pub fn list<T>(
        &mut self,
        items: Option<impl IntoIterator<Item = T>>,
        mut write: impl FnMut(&mut Json, T),
    ) {
        let Some(items) = items else { return self.literal("null") };
        self.open('[');
        items.into_iter().for_each(|item| write(self, item));
        self.close(']');
    }

    /// Its value follows.
    pub fn field(&mut self, name: &str) -> &mut Json {
        self.string(name);
        self.text.push(':');
        self.needs_comma = false;
        self
    }

    /// Each byte that is not UTF-8 becomes a replacement character.
    pub fn string(&mut self, bytes: impl AsRef<[u8]>) {
        self.literal('"');
        for chunk in bytes.as_ref().utf8_chunks() {
            for character in chunk.valid().chars() {
                match character {
                    '"' | '\\' => self.text.extend(['\\', character]),
                    '\n' => self.text += "\\n",
                    '\r' => self.text += "\\r",
                    '\t' => self.text += "\\t",
                    ..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                        write!(self.text, "\\u{:04x}", u32::from(character))
                            .expect("a string takes any text");
                    }
                    _ => self.text.push(character),
                }
            }
            self.text.extend(chunk.invalid().iter().map(|_| "\\ufffd"));
        }
        self.text.push('"');
    }

    pub fn id(&mut self, id: u64) {
        self.string(format!("{id:x}"));
    }

    pub fn time(&mut self, time: WallTime) {
        self.string(time.to_string());
    }
}
