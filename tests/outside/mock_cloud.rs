//! One HTTP server that is the bucket `b` of S3, Google or Azure, a source of credentials, and a proxy to itself.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

const DATE: &str = "Thu, 01 Jan 2026 00:00:00 GMT";

#[derive(Default)]
pub struct State {
    pub objects: BTreeMap<String, Vec<u8>>,
    /// The head of each request.
    pub requests: Vec<String>,
    /// Reads of objects that are still to be refused with 503.
    pub refusals: u32,
    /// Whether each request is refused with 403.
    pub forbids: bool,
    /// Replaces the listing of each section.
    pub section_page: Option<String>,
    /// The end of the tokens that are issued, in JSON.
    pub token: &'static str,
    /// Keys that were issued. Each has expired at once.
    keys: u32,
}

pub struct Cloud {
    pub url: String,
    state: Arc<Mutex<State>>,
}

impl Cloud {
    pub fn start() -> Cloud {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        #[expect(clippy::disallowed_methods, reason = "it serves a real process")]
        std::thread::spawn(move || listener.incoming().flatten().for_each(|it| drop(serve(it, &shared))));
        Cloud { url, state }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic")
    }

    /// Whether a request had all these texts in its head.
    pub fn has_seen(&self, texts: &[&str]) -> bool {
        self.state().requests.iter().any(|head| texts.iter().all(|text| head.contains(text)))
    }
}

fn serve(stream: TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut head)? > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body)?;
    let [method, target, ..] = head.split(' ').collect::<Vec<_>>()[..] else { return Ok(()) };
    let url = reqwest::Url::parse("http://x").and_then(|base| base.join(target)).expect("a URL");
    let mut state = state.lock().expect("no panic");
    let (status, body) = state.respond(method, target, &url, body);
    state.requests.push(head);
    let headers = format!("content-length: {}\r\netag: \"1\"\r\nlast-modified: {DATE}", body.len());
    let head = format!("HTTP/1.1 {status} -\r\nconnection: close\r\n{headers}\r\n\r\n");
    stream.get_mut().write_all(&[head.as_bytes(), &body].concat())
}

impl State {
    fn respond(&mut self, method: &str, target: &str, url: &reqwest::Url, body: Vec<u8>) -> (u16, Vec<u8>) {
        // `url` has lost the segments `.` and `..`.
        let path = target.split('?').next().filter(|_| target.starts_with('/')).unwrap_or(url.path());
        let path = path.replace("%2F", "/").replace("%2D", "-").replace("%2E", ".").replace("%09", "\t");
        let name = path.rsplit_once("/b/").map_or(&path[1..], |(_, name)| name).to_owned();
        let query: BTreeMap<_, _> = url.query_pairs().collect();
        match (method, path.as_str()) {
            _ if self.forbids => (403, Vec::new()),
            (_, "/latest/api/token") => (200, b"token".into()),
            (_, "/latest/meta-data/iam/security-credentials/") => (200, b"role".into()),
            (_, "/latest/meta-data/iam/security-credentials/role" | "/pod") => {
                self.keys += 1;
                let rest = r#""SecretAccessKey":"s","Expiration":"2020-01-01T00:00:00Z""#;
                (
                    200,
                    format!(r#"{{"AccessKeyId":"key{}","Token":"t{}",{rest}}}"#, self.keys, self.token)
                        .into(),
                )
            }
            ("PUT", _) => {
                self.objects.insert(name, body);
                (200, Vec::new())
            }
            ("DELETE", _) => (self.objects.remove(&name).map_or(404, |_| 204), Vec::new()),
            _ if query.contains_key("prefix") => {
                (200, self.list(&query["prefix"], query.contains_key("restype")).into())
            }
            _ if self.refusals > 0 => {
                self.refusals -= 1;
                (503, Vec::new())
            }
            _ => self.objects.get(&name).map_or((404, Vec::new()), |object| (200, object.clone())),
        }
    }

    fn list(&self, prefix: &str, is_azure: bool) -> String {
        let is_section = prefix.contains("-000001/0");
        if let Some(page) = self.section_page.clone().filter(|_| is_section) {
            return page;
        }
        let inside = self.objects.keys().filter_map(|name| name.strip_prefix(prefix));
        let names: BTreeSet<&str> = inside.filter_map(|rest| rest.split_inclusive('/').next()).collect();
        let row = |name: &str| match (is_azure, name.ends_with('/')) {
            (false, true) => format!("<CommonPrefixes><Prefix>{prefix}{name}</Prefix></CommonPrefixes>"),
            (false, false) => format!(
                "<Contents><Key>{prefix}{name}</Key><Size>1</Size>\
                 <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            ),
            (true, true) => format!("<BlobPrefix><Name>{prefix}{name}</Name></BlobPrefix>"),
            (true, false) => format!(
                "<Blob><Name>{prefix}{name}</Name><Properties><Last-Modified>{DATE}</Last-Modified>\
                 <Content-Length>1</Content-Length><Content-Type>x</Content-Type></Properties></Blob>"
            ),
        };
        let rows: String = names.into_iter().map(row).collect();
        match is_azure {
            true => format!("<EnumerationResults><Blobs>{rows}</Blobs><NextMarker /></EnumerationResults>"),
            false => format!("<ListBucketResult>{rows}<IsTruncated>false</IsTruncated></ListBucketResult>"),
        }
    }
}
