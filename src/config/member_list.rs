//! Members of a new cluster as text: `name=URL,name=URL`.

use super::urls;
use super::values::FlagValues;
use crate::node::InitialMember;
use crate::types::stored_url;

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
