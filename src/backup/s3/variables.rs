//! Checks the variables of the services at the start. The library would panic at its first request, and it prints URLs
//! with their passwords.

use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;

/// Checks the value of a variable, and returns the value to use. Errors: one line with the remedy.
type Check = fn(&str, &str) -> Result<String, String>;

/// Each also stands for its aliases.
const AZURE: [(&str, Check); 15] = [
    ("AZURE_AUTHORITY_HOST", url),
    ("AZURE_CLIENT_ID", line),
    ("AZURE_CLIENT_SECRET", line),
    ("AZURE_FABRIC_CLUSTER_IDENTIFIER", line),
    ("AZURE_FABRIC_SESSION_TOKEN", line),
    ("AZURE_FABRIC_TOKEN_SERVICE_URL", url),
    ("AZURE_FABRIC_WORKLOAD_HOST", line),
    ("AZURE_FEDERATED_TOKEN_FILE", line),
    ("AZURE_MSI_ENDPOINT", url),
    ("AZURE_MSI_RESOURCE_ID", line),
    ("AZURE_OBJECT_ID", line),
    ("AZURE_STORAGE_ACCOUNT_NAME", word),
    ("AZURE_STORAGE_ENDPOINT", url),
    ("AZURE_STORAGE_TOKEN", line),
    ("AZURE_TENANT_ID", word),
];
/// The library reads these from the environment only.
const AZURE_FIXED: [(&str, Check); 3] =
    [("AZURITE_BLOB_STORAGE_URL", url), ("IDENTITY_ENDPOINT", url), ("IDENTITY_HEADER", line)];
const GOOGLE: [(&str, Check); 2] = [("GOOGLE_BASE_URL", url), ("GOOGLE_BEARER_TOKEN", line)];
const GOOGLE_FIXED: [(&str, Check); 3] =
    [("GCE_METADATA_HOST", host), ("GCE_METADATA_IP", host), ("GCE_METADATA_ROOT", host)];

/// A text for a header.
pub(super) fn line(name: &str, value: &str) -> Result<String, String> {
    if value.contains(char::is_control) {
        return Err(format!(
            "the variable {name} contains a line break or another control character; remove it"
        ));
    }
    Ok(value.to_owned())
}

/// A text for a part of a URL.
pub(super) fn word(name: &str, value: &str) -> Result<String, String> {
    match line(name, value)?.chars().find(|it| !it.is_ascii_alphanumeric() && !"-._:".contains(*it)) {
        Some(character) => {
            Err(format!("the variable {name} contains the character {character:?}; remove it"))
        }
        None => Ok(value.to_owned()),
    }
}

fn host(name: &str, value: &str) -> Result<String, String> {
    url(name, &format!("http://{}/", line(name, value)?))
}

/// A URL, without its user and password, which no request uses.
pub(super) fn url(name: &str, value: &str) -> Result<String, String> {
    let url = without_user(value.trim());
    if !is_url(&url) {
        return Err(format!("{:?} is not a valid URL; correct the variable {name}", without_secrets(value)));
    }
    Ok(url)
}

/// The library panics at a URL that one of its two parsers refuses.
pub(super) fn is_url(url: &str) -> bool {
    url.parse::<http::Uri>().is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https")))
        && url.parse::<reqwest::Url>().is_ok()
}

fn split_scheme(url: &str) -> (&str, &str) {
    url.split_at(url.find("://").map_or(0, |at| at + 3))
}

pub(super) fn without_user(url: &str) -> String {
    let (scheme, rest) = split_scheme(url);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    format!("{scheme}{}", &rest[authority.rfind('@').map_or(0, |at| at + 1)..])
}

/// A URL for a message, without its user, password and query. It may be malformed.
pub(crate) fn without_secrets(url: &str) -> String {
    let (scheme, rest) = split_scheme(url);
    let place = rest.rsplit('@').next().unwrap_or_default();
    let place =
        place.split_once('?').filter(|(_, query)| !query.is_empty()).map_or(place, |(place, _)| place);
    format!("{scheme}{place}")
}

/// A message of the library or of a service, as one line without the secrets of URLs.
pub(super) fn message(text: &str) -> String {
    let words = text.split(|it: char| it == ' ' || it.is_control());
    let shown = words.map(|word| if word.contains("://") { without_secrets(word) } else { word.to_owned() });
    shown.collect::<Vec<_>>().join(" ")
}

fn check_fixed(checks: &[(&str, Check)], variable: impl Fn(&str) -> Option<String>) -> Result<(), String> {
    checks.iter().try_for_each(|(name, check)| variable(name).map_or(Ok(()), |it| check(name, &it).map(drop)))
}

pub(super) fn azure(variable: impl Fn(&str) -> Option<String>) -> Result<MicrosoftAzureBuilder, String> {
    check_fixed(&AZURE_FIXED, variable)?;
    let mut builder = MicrosoftAzureBuilder::from_env();
    for (name, check) in AZURE {
        let key = name.to_ascii_lowercase().parse().map_err(|error| format!("{error}"))?;
        if let Some(value) = builder.get_config_value(&key).filter(|value| !value.is_empty()) {
            builder = builder.with_config(key, check(name, &value)?);
        }
    }
    Ok(builder)
}

pub(super) fn google(variable: impl Fn(&str) -> Option<String>) -> Result<GoogleCloudStorageBuilder, String> {
    check_fixed(&GOOGLE_FIXED, variable)?;
    let mut builder = GoogleCloudStorageBuilder::from_env();
    for (name, check) in GOOGLE {
        let key = name.to_ascii_lowercase().parse().map_err(|error| format!("{error}"))?;
        if let Some(value) = builder.get_config_value(&key).filter(|value| !value.is_empty()) {
            builder = builder.with_config(key, check(name, &value)?);
        }
    }
    Ok(builder)
}
