//! The words of one line of a request. Each must be taken exactly once, so that none is ignored.

use std::collections::VecDeque;
use std::iter::Peekable;
use std::str::Bytes;

/// The options that need neither dashes nor a value.
const BARE_FLAGS: &str =
    "prev_kv ignore_value ignore_lease serializable keys_only count_only physical no_arm";
/// The options whose value may be the next word, if they have dashes.
const VALUED: &str = "limit rev order target sort_by consistency lease ttl id min_mod max_mod min_create \
    max_create min_mod_rev max_mod_rev min_create_rev max_create_rev";
/// The flags that only etcdctl has. Without dashes they are ordinary words.
const DASHED_FLAGS: &str = "prefix from_key range";
/// Editors turn `--` into the last two.
const DASHES: [char; 3] = ['-', '–', '—'];

fn is_in(list: &str, name: &str) -> bool {
    list.split(' ').any(|known| known == name)
}

pub(super) struct Word {
    pub bytes: Vec<u8>,
    /// In quotes or after `--`, and so never an option.
    pub is_literal: bool,
}

impl Word {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }

    pub fn number(&self) -> Result<i64, String> {
        self.text().parse().map_err(|_| format!("`{}` is no number", self.text()))
    }

    /// Whether it is probably an option whose dashes were forgotten.
    pub fn resembles_option(&self) -> bool {
        let name = self.text().to_lowercase().replace('-', "_");
        !self.is_literal && [BARE_FLAGS, DASHED_FLAGS].iter().any(|list| is_in(list, &name))
    }
}

/// An option, spelled as it was written.
struct Given {
    spelling: String,
    value: Option<String>,
}

impl Given {
    fn name(&self) -> String {
        self.spelling.strip_prefix("--").unwrap_or(&self.spelling).replace('-', "_")
    }
}

pub(super) struct Words {
    pub verb: String,
    pub operands: VecDeque<Word>,
    options: Vec<Given>,
    /// The options that the verb has asked for.
    known: Vec<String>,
    /// False for transcripts, which send invalid requests on purpose.
    pub is_strict: bool,
}

impl Words {
    pub fn of(line: &str, is_strict: bool) -> Result<Words, String> {
        let mut rest = split(line)?.into_iter().peekable();
        rest.next_if(|word| word.bytes == b"etcdctl");
        let mut verb = rest.next().map(|word| word.text()).unwrap_or_default();
        if let Some(second) = rest.next_if(|_| verb == "lease") {
            verb = format!("lease {}", second.text());
        }
        let (mut operands, mut options) = (VecDeque::new(), Vec::new());
        while let Some(word) = rest.next() {
            let text = word.text();
            let (name, value) = text.split_once('=').map_or((&*text, None), |(name, it)| (name, Some(it)));
            let has_dashes =
                text.starts_with(DASHES) && text.trim_start_matches(DASHES).starts_with(char::is_alphabetic);
            let has_name = value.is_some() && !["", "!", "<", ">"].contains(&name);
            if word.is_literal {
                operands.push_back(word);
            } else if text == "--" {
                operands.extend(rest.by_ref().map(|word| Word { is_literal: true, ..word }));
            } else if has_dashes || has_name || is_in(BARE_FLAGS, name) {
                let value = value.map(|value| value.trim_matches(['"', '\'']).to_owned());
                let mut given = Given { spelling: name.to_owned(), value };
                if given.value.is_none() && is_in(VALUED, &given.name()) {
                    given.value = rest.next().map(|word| word.text());
                }
                options.push(given);
            } else if is_strict && (text.starts_with(['#', '“', '‘']) || text.contains('\\')) {
                return Err(format!("`{text}` is ambiguous; remove it, or put it in double quotes"));
            } else {
                operands.push_back(word);
            }
        }
        Ok(Words { verb, operands, options, known: Vec::new(), is_strict })
    }

    /// The next operand, which the error calls `what`.
    pub fn operand(&mut self, what: &str) -> Result<Word, String> {
        match (self.operands.pop_front(), self.options.first()) {
            (Some(word), _) => Ok(word),
            _ if !self.is_strict => Ok(Word { bytes: Vec::new(), is_literal: true }),
            (None, Some(Given { spelling, .. })) => {
                Err(format!("`{}` needs {what}; without quotes, `{spelling}` is an option", self.verb))
            }
            (None, None) => Err(format!("`{}` needs {what}", self.verb)),
        }
    }

    /// Takes the option that has these names, of which the first is etcdctl's.
    fn take(&mut self, names: &str) -> Result<Option<Given>, String> {
        self.known.extend(names.split(' ').next().map(|name| format!("--{}", name.replace('_', "-"))));
        let mut found = self.options.extract_if(.., |given| is_in(names, &given.name()));
        match (found.next(), found.next()) {
            (_, Some(again)) => Err(format!("`{}` is given twice; remove one", again.spelling)),
            (given, None) => Ok(given),
        }
    }

    /// The spelling and the value of an option.
    pub fn option(&mut self, names: &str) -> Result<Option<(String, String)>, String> {
        let Some(Given { spelling, value }) = self.take(names)? else { return Ok(None) };
        let value = value.ok_or_else(|| format!("`{spelling}` needs a value"))?;
        Ok(Some((spelling, value)))
    }

    pub fn number(&mut self, names: &str) -> Result<Option<i64>, String> {
        let Some((name, value)) = self.option(names)? else { return Ok(None) };
        value.parse().map(Some).map_err(|_| format!("`{name}={value}` is no number"))
    }

    pub fn flag(&mut self, name: &str) -> Result<bool, String> {
        let Some(Given { spelling, value }) = self.take(name)? else { return Ok(false) };
        match value.as_deref() {
            None | Some("true" | "1") => Ok(true),
            Some("false" | "0") => Ok(false),
            Some(other) => Err(format!("`{spelling}` is true or false, not `{other}`")),
        }
    }

    /// The position of `word` among `choices`, each of which may have several names.
    pub fn choice(&self, word: &str, choices: &[&str]) -> Result<i32, String> {
        const UNDEFINED: i32 = 99;
        match choices.iter().position(|names| is_in(names, &word.to_lowercase())) {
            Some(position) => Ok(position as i32),
            None if self.is_strict => {
                Err(format!("`{word}` is none of {}", choices.join(" ").replace(' ', ", ")))
            }
            None => Ok(UNDEFINED),
        }
    }

    /// Rejects the words that are left.
    pub fn finish(&self) -> Result<(), String> {
        let verb = &self.verb;
        if let Some(Given { spelling, .. }) = self.options.first() {
            let known = if self.known.is_empty() { "none".to_owned() } else { self.known.join(", ") };
            let advice = format!(", which has {known}; if it is a key or a value, put it in quotes");
            return Err(format!(
                "`{spelling}` is no option of `{verb}`{}",
                if self.is_strict { &advice } else { "" }
            ));
        }
        let Some(word) = self.operands.front() else { return Ok(()) };
        let advice = match verb.as_str() {
            "txn" | "if" | "then" | "else" => "give each compare and operation an indented line of its own",
            _ => "put text with spaces in quotes, and -- before the name of an option",
        };
        Err(format!("`{}` is one word too many for `{verb}`; {advice}", word.text()))
    }
}

/// Splits a line. Quotes at the beginning of a word keep spaces, and double ones allow escapes.
pub(super) fn split(line: &str) -> Result<Vec<Word>, String> {
    let (mut words, mut letters) = (Vec::new(), line.bytes().peekable());
    while let Some(first) = letters.find(|letter| !letter.is_ascii_whitespace()) {
        let is_literal = matches!(first, b'"' | b'\'');
        let mut bytes = if is_literal { quoted(first, &mut letters)? } else { vec![first] };
        while let Some(letter) = letters.next_if(|letter| !letter.is_ascii_whitespace()) {
            if is_literal {
                return Err("a space must follow a closing quote".to_owned());
            }
            bytes.push(letter);
        }
        let word = Word { bytes, is_literal };
        if !is_literal && word.text().contains(char::is_whitespace) {
            return Err(format!("{:?} contains an unusual space; replace it, or use quotes", word.text()));
        }
        words.push(word);
    }
    Ok(words)
}

fn quoted(quote: u8, letters: &mut Peekable<Bytes<'_>>) -> Result<Vec<u8>, String> {
    const BROKEN: &str = r#"an escape is broken; write \0, \n, \r, \t, \xHH, \\ or \""#;
    let mut word = Vec::new();
    loop {
        match letters.next().ok_or("a quote is not closed")? {
            letter if letter == quote => return Ok(word),
            b'\\' if quote == b'"' => word.push(escape(letters).ok_or(BROKEN)?),
            other => word.push(other),
        }
    }
}

fn escape(letters: &mut Peekable<Bytes<'_>>) -> Option<u8> {
    match letters.next()? {
        b'0' => Some(0),
        b'n' => Some(b'\n'),
        b'r' => Some(b'\r'),
        b't' => Some(b'\t'),
        b'x' => {
            let mut digit = || char::from(letters.next()?).to_digit(16);
            u8::try_from(digit()? * 16 + digit()?).ok()
        }
        other => (!other.is_ascii_alphanumeric()).then_some(other),
    }
}
