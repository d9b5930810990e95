//! Members of a new cluster as text: `name=URL,name=URL`.

use std::io;

use super::values::FlagValues;
use super::{flags, urls};
use crate::node::{InitialMember, MembersFile};
use crate::types::stored_url;

pub const FILE_FLAG: &str = "members-file";

/// Reads the members. One with several URLs is listed once for each. Errors: the fault, and what is allowed.
pub fn parse(text: &str) -> Result<Vec<InitialMember>, String> {
    let mut members: Vec<InitialMember> = Vec::new();
    for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        let Some((name, url)) = part.split_once('=').filter(|(_, url)| urls::are_urls(url)) else {
            return Err(format!("{part:?} is not of the form name=http://HOST:PORT"));
        };
        match members.iter_mut().find(|member| member.name == name) {
            Some(member) => member.peer_urls.push(stored_url(url)),
            None => members.push(InitialMember { name: name.to_owned(), peer_urls: vec![stored_url(url)] }),
        }
    }
    if members.is_empty() { Err("specify it as name=http://HOST:PORT,...".to_owned()) } else { Ok(members) }
}

/// Reads the `content` of the `--members-file` at `path`, in which lines separate members too. Errors: one line.
pub fn parse_file(path: &str, content: io::Result<Vec<u8>>) -> Result<Vec<InitialMember>, String> {
    let content =
        content.map_err(|error| format!("cannot read --{FILE_FLAG} {path}: {error}; put the file there"))?;
    let text = String::from_utf8_lossy(&content).replace('\n', ",");
    parse(&text).map_err(|fault| format!("--{FILE_FLAG} {path}: {fault}; correct the file"))
}

/// Gives `--initial-cluster` the members in `--members-file`, which is read with `read_file`.
pub fn take_from_file(values: &mut FlagValues, read_file: impl FnOnce(&str) -> io::Result<Vec<u8>>) {
    let Some(path) = values.given(FILE_FLAG).filter(|path| !path.is_empty()).map(str::to_owned) else {
        return;
    };
    if !values.is_on("replace-lost-member") {
        let line =
            format!("--{FILE_FLAG} needs --replace-lost-member, by which new members join; add that flag");
        values.problems.add(line);
    }
    if values.given("initial-cluster").is_some_and(|list| !list.is_empty()) {
        values
            .problems
            .add(format!("--{FILE_FLAG} takes the place of --initial-cluster; remove one of them"));
    }
    match parse_file(&path, read_file(&path)) {
        Ok(members) => {
            let flag = flags::find("initial-cluster").expect("the flag exists");
            values.set(flag, members.iter().map(write).collect::<Vec<_>>().join(","), "");
        }
        Err(line) => values.problems.add(line),
    }
}

/// `--members-file`, after [`take_from_file`].
pub fn file(values: &FlagValues) -> Option<MembersFile> {
    let path = values.given(FILE_FLAG).filter(|path| !path.is_empty())?.to_owned();
    Some(MembersFile { path, members: parse(values.given("initial-cluster")?).ok()?, parse: parse_file })
}

/// A member as [`parse`] reads it.
pub fn write(member: &InitialMember) -> String {
    let urls = member.peer_urls.iter().map(|url| format!("{}={url}", member.name));
    urls.collect::<Vec<_>>().join(",")
}

/// The members that the flags name, as far as they can be read. This one has the URLs that it advertises.
pub fn intended(values: &FlagValues) -> Vec<InitialMember> {
    let mut members = values.given("initial-cluster").and_then(|text| parse(text).ok()).unwrap_or_default();
    if let Some(advertised) = values.given("initial-advertise-peer-urls") {
        let own = InitialMember { name: values.text("name").to_owned(), peer_urls: urls::split(advertised) };
        members.retain(|member| member.name != own.name && member.peer_urls != own.peer_urls);
        members.push(own);
    }
    members
}
