//! Requests to the simulated S3 service, and their signatures (AWS Signature Version 4).

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use data_encoding::HEXLOWER;

/// A request with its path and query decoded.
pub struct Request {
    pub method: String,
    pub path: String,
    pub query: BTreeMap<String, String>,
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

pub const ACCESS_KEY: &str = "simulated-user";
pub const SECRET_KEY: &str = "simulated/secret+key";

/// What a signature must name besides the key.
#[derive(Clone)]
pub struct Account {
    pub host: String,
    pub region: &'static str,
    pub session_token: Option<&'static str>,
}

impl Account {
    /// Whether the request is signed by this account. As in S3, the signed text is rebuilt from the decoded request.
    pub fn has_signed(&self, request: &Request) -> bool {
        let header = |name: &str| request.headers.get(name).map(String::as_str);
        let (time, body_hash) = (header("x-amz-date").unwrap_or_default(), sha256(&request.body));
        let time_form: String = time.chars().map(|it| if it.is_ascii_digit() { '0' } else { it }).collect();
        if time_form != "00000000T000000Z"
            || header("host") != Some(&self.host)
            || header("x-amz-content-sha256") != Some(&body_hash)
            || header("x-amz-security-token") != self.session_token
        {
            return false;
        }
        let must_be_signed =
            |name: &str| ["host", "content-type"].contains(&name) || name.starts_with("x-amz-");
        let signed = request.headers.iter().filter(|(name, _)| must_be_signed(name));
        let names = signed.clone().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(";");
        let query = request.query.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value)));
        let canonical = [
            request.method.clone(),
            request.path.split('/').map(encode).collect::<Vec<_>>().join("/"),
            query.collect::<Vec<_>>().join("&"),
            signed.map(|(name, value)| format!("{name}:{value}\n")).collect(),
            names.clone(),
            body_hash,
        ];
        let scope = format!("{}/{}/s3/aws4_request", &time[..8], self.region);
        let text = ["AWS4-HMAC-SHA256", time, &scope, &sha256(canonical.join("\n").as_bytes())].join("\n");
        let sign = |key: Vec<u8>, part: &str| {
            hmac::sign(&hmac::Key::new(HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
        };
        let signature = HEXLOWER
            .encode(&sign(scope.split('/').fold(format!("AWS4{SECRET_KEY}").into_bytes(), sign), &text));
        let right = format!(
            "AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope},SignedHeaders={names},Signature={signature}"
        );
        header("authorization").is_some_and(|given| given.replace(", ", ",") == right)
    }
}

fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, bytes).as_ref())
}

fn encode(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => encoded.push(byte.into()),
            _ => encoded += &format!("%{byte:02X}"),
        }
    }
    encoded
}

pub fn decode(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
