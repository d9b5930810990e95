//! A member's settings as the operator means them, and as they reach the member.

use std::collections::BTreeMap;

use serde_json::json;
use sim_workloads::cluster::flags::Flags;
use sim_workloads::cluster::spelling;
use sim_world::rng::RandomStream;

/// Where the operator keeps the settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Flags,
    Variables,
    File,
}

/// What has gone wrong with one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Slip {
    Dropped,
    /// It is given under this flag, variable or key.
    Misspelled(String),
    /// It is a flag beside the configuration file.
    Misplaced,
    WrongValue(String),
    /// It has this value, although it is no longer meant to be given.
    LeftOn(String),
}

#[derive(Clone)]
pub struct Settings {
    pub form: Form,
    pub meant: Flags,
    pub slips: BTreeMap<String, Slip>,
}

/// What a process starts with.
#[derive(Default)]
pub struct Invocation {
    pub arguments: Vec<String>,
    pub variables: Vec<(String, String)>,
    /// The content of the configuration file.
    pub file: Option<String>,
}

impl Settings {
    /// Whether a reader of the settings would say that they ask for `name`, however badly.
    pub fn asks_for(&self, name: &str) -> bool {
        self.meant.contains_key(name) && self.slips.get(name) != Some(&Slip::Dropped)
    }

    /// The value that is given under the right name and in the right place.
    pub fn given(&self, name: &str) -> Option<&str> {
        match self.slips.get(name) {
            None => self.meant.get(name).map(String::as_str),
            Some(Slip::WrongValue(value) | Slip::LeftOn(value)) => Some(value),
            Some(Slip::Dropped | Slip::Misspelled(_) | Slip::Misplaced) => None,
        }
    }

    /// The flag, variable or key of a setting.
    fn spelling(&self, name: &str) -> String {
        match self.form {
            Form::Flags => name.to_owned(),
            Form::Variables => name.to_uppercase().replace('-', "_"),
            Form::File => spelling::key(name),
        }
    }

    /// A wrong way to write the setting `name`, which must be meant. It may also get the value `other`.
    pub fn garble(&self, name: &str, other: Option<String>, random: &mut RandomStream) -> Slip {
        let value = &self.meant[name];
        let without_unit = value.strip_suffix('h').filter(|number| number.parse::<u64>().is_ok());
        let without_scheme = value.strip_prefix("file://");
        let plain = value.starts_with("https:").then(|| value.replace("https:", "http:"));
        let values = [other, plain, without_unit.or(without_scheme).map(str::to_owned)];
        // These count twice, because few settings have any.
        let mut slips: Vec<Slip> =
            values.iter().chain(&values).flatten().cloned().map(Slip::WrongValue).collect();
        slips.push(Slip::Misspelled(mistype(&self.spelling(name), 0, random)));
        // The beginning of a path or a URL names a machine of the simulation.
        slips.push(Slip::WrongValue(mistype(value, value.len().saturating_sub(4), random)));
        slips.extend((self.form == Form::File).then_some(Slip::Misplaced));
        random.pick(&slips).expect("there are slips").clone()
    }

    /// `path` is that of the configuration file, if there is one.
    pub fn invocation(&self, path: &str) -> Invocation {
        let (mut invocation, mut file) = (Invocation::default(), json!({}));
        for name in self.meant.keys().chain(self.slips.keys().filter(|name| !self.meant.contains_key(*name)))
        {
            let (spelled, value) = match (self.slips.get(name), self.given(name)) {
                (Some(Slip::Misplaced), _) => {
                    invocation.arguments.push(format!("--{name}={}", self.meant[name]));
                    continue;
                }
                (Some(Slip::Misspelled(spelled)), _) => (spelled.clone(), self.meant[name].as_str()),
                (_, Some(value)) => (self.spelling(name), value),
                (_, None) => continue,
            };
            match self.form {
                Form::Flags => invocation.arguments.push(format!("--{spelled}={value}")),
                Form::Variables => invocation.variables.push((format!("ETCD_{spelled}"), value.to_owned())),
                Form::File => {
                    *spelled.split('.').fold(&mut file, |section, key| &mut section[key]) =
                        spelling::typed(name, value);
                }
            }
        }
        if self.form == Form::File {
            invocation.arguments.push(format!("--config-file={path}"));
            invocation.file = Some(file.to_string());
        }
        invocation
    }
}

/// `text` with one letter or digit from `first` on left out, doubled, or swapped with the next.
fn mistype(text: &str, first: usize, random: &mut RandomStream) -> String {
    let mut letters: Vec<char> = text.chars().collect();
    let is_letter = |at: &usize| letters.get(*at).is_some_and(char::is_ascii_alphanumeric);
    let places: Vec<usize> = (first..letters.len()).filter(is_letter).collect();
    let at = *random.pick(&places).expect("a setting ends with a letter or a digit");
    match random.below(3) {
        0 if letters.len() > 1 => _ = letters.remove(at),
        1 if is_letter(&(at + 1)) && letters[at] != letters[at + 1] => letters.swap(at, at + 1),
        _ => letters.insert(at, letters[at]),
    }
    letters.into_iter().collect()
}
