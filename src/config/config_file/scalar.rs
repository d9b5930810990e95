//! What a single YAML value means to etcd, whose parser follows YAML 1.1 and Go's number syntax.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// A single value. The flag that receives it decides whether it is text, a number or a switch.
pub struct Scalar {
    pub text: String,
    pub kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Null,
    /// The key `<<`.
    Merge,
    /// In quotes, or text by its tag.
    Text,
    /// Its spelling decides its type.
    Plain,
    /// Its tag does not fit its text.
    Invalid,
}

impl Scalar {
    pub fn new(mut text: String, tag: Option<&str>, is_plain: bool) -> Scalar {
        let is_null = ["", "~", "null", "Null", "NULL"].contains(&text.as_str());
        let kind = match tag.map(|tag| tag.strip_prefix("tag:yaml.org,2002:").unwrap_or(tag)) {
            None if !is_plain => Kind::Text,
            None | Some("merge" | "!") if text == "<<" => Kind::Merge,
            None | Some("null") if is_null => Kind::Null,
            Some("null") => Kind::Invalid,
            None | Some("bool" | "int" | "float") => Kind::Plain,
            Some("binary") => {
                STANDARD.decode(text.replace(['\r', '\n'], "")).map_or(Kind::Invalid, |bytes| {
                    text = String::from_utf8_lossy(&bytes).into_owned();
                    Kind::Text
                })
            }
            Some(_) => Kind::Text,
        };
        Scalar { text, kind }
    }

    /// The value for a flag that takes text. etcd refuses numbers and booleans there. Releases of Etched have taken
    /// `name: 007` as `7`, and the name of a member must not change.
    pub fn string(&self) -> String {
        let text = self.text.as_str();
        let in_radix = |(prefix, radix)| i64::from_str_radix(text.strip_prefix(prefix)?, radix).ok();
        match (self.kind, text) {
            (Kind::Null, _) => String::new(),
            (Kind::Plain, "True" | "TRUE" | "False" | "FALSE") => text.to_ascii_lowercase(),
            (Kind::Plain, _)
                if let Some(number) = [("0x", 16), ("0o", 8), ("", 10)].into_iter().find_map(in_radix) =>
            {
                number.to_string()
            }
            _ => text.to_owned(),
        }
    }

    pub fn boolean(&self) -> Option<bool> {
        match self.text.to_ascii_lowercase().as_str() {
            "y" | "yes" | "on" | "true" => Some(true),
            "n" | "no" | "off" | "false" => Some(false),
            _ => None,
        }
    }

    /// The whole number in any of the forms `10_000`, `0x10`, `0o17`, `017`, `0b11` and `8.5e+09`.
    pub fn integer(&self) -> Option<i128> {
        if self.kind != Kind::Plain || self.text.starts_with('_') {
            return None;
        }
        let text = self.text.replace('_', "").to_ascii_lowercase();
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(&text);
        let (radix, digits) = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8)]
            .into_iter()
            .find_map(|(prefix, radix)| Some((radix, unsigned.strip_prefix(prefix)?)))
            .unwrap_or((10, unsigned));
        match u64::from_str_radix(digits, radix) {
            Ok(_) if digits.starts_with('+') => None,
            Ok(number) if text.starts_with('-') => Some(-i128::from(number)),
            Ok(number) => Some(i128::from(number)),
            // etcd converts the file to JSON, where a whole float has no fraction.
            Err(_) => text.parse::<f64>().ok()?.to_string().parse().ok(),
        }
    }
}
