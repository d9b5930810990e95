//! Keys, names and sizes as text for logs and terminals.

use std::fmt::{self, Write};

/// A key may take megabytes, so reports and logs keep only its beginning.
pub(super) const MAX_NAME_BYTES: usize = 256;

/// A copy of `name` that ends with an ellipsis if it was too long.
pub(crate) fn shortened(name: &[u8]) -> Vec<u8> {
    if name.len() <= MAX_NAME_BYTES {
        name.to_vec()
    } else {
        [&name[..MAX_NAME_BYTES], "…".as_bytes()].concat()
    }
}

/// Printable text. A backslash is doubled, and each byte of invalid UTF-8 or of a character that could control a
/// terminal or reorder a line becomes `\xNN`.
pub(crate) struct Escaped<'a>(pub &'a [u8]);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = |f: &mut fmt::Formatter<'_>, bytes: &[u8]| {
            bytes.iter().try_for_each(|it| write!(f, "\\x{it:02x}"))
        };
        for chunk in self.0.utf8_chunks() {
            for character in chunk.valid().chars() {
                match character {
                    '\\' => f.write_str("\\\\")?,
                    '"' | '\'' => f.write_char(character)?,
                    // A combining mark counts as printable only after another character.
                    _ if format!(" {character}").escape_debug().count() == 2 => f.write_char(character)?,
                    _ => hex(f, character.encode_utf8(&mut [0; 4]).as_bytes())?,
                }
            }
            hex(f, chunk.invalid())?;
        }
        Ok(())
    }
}

/// The inverse of [`Escaped`]. Any other backslash stands for itself.
pub(crate) fn unescaped(text: &str) -> Vec<u8> {
    let (mut bytes, mut rest) = (Vec::new(), text.as_bytes());
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    loop {
        let byte;
        (byte, rest) = match rest {
            [] => return bytes,
            [b'\\', b'x', high, low, rest @ ..]
                if let (Some(high), Some(low)) = (digit(high), digit(low)) =>
            {
                ((16 * high + low) as u8, rest)
            }
            [b'\\', byte @ b'\\', rest @ ..] | [byte, rest @ ..] => (*byte, rest),
        };
        bytes.push(byte);
    }
}

/// [`shortened`] and [`Escaped`] text in double quotes.
pub(crate) struct Quoted<T>(pub T);

impl<T: AsRef<[u8]>> fmt::Display for Quoted<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", Escaped(&shortened(self.0.as_ref())).to_string().replace('"', "\\\""))
    }
}

/// The first few of `texts`, each [`Quoted`].
pub(crate) fn quoted_list(texts: &[String]) -> String {
    const SHOWN: usize = 16;
    let more = (texts.len() > SHOWN).then(|| format!("and {} more", texts.len() - SHOWN));
    let shown: Vec<String> =
        texts.iter().take(SHOWN).map(|text| Quoted(text).to_string()).chain(more).collect();
    format!("[{}]", shown.join(" "))
}

/// The same for URLs, without the user and password that one may have.
pub(crate) fn quoted_urls(urls: &[String]) -> String {
    let public =
        |url: &String| url.rsplit_once('@').map_or_else(|| url.clone(), |(_, rest)| format!("…@{rest}"));
    quoted_list(&Vec::from_iter(urls.iter().map(public)))
}

/// A size as etcd's tools print it, with a decimal unit and two digits at least, such as `25 kB` or `1.3 MB`.
pub(crate) fn size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    let mut unit = 0;
    let mut value = bytes as f64;
    while value >= 1000.0 {
        value /= 1000.0;
        unit += 1;
    }
    let rounded = (value * 10.0).round() / 10.0;
    let digits = usize::from(unit > 0 && rounded < 10.0);
    format!("{rounded:.digits$} {}", UNITS[unit])
}
