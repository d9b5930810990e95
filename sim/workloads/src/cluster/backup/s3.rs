//! An S3 service on the simulated network. It verifies signatures, lists in short pages, closes connections, and during an
//! outage fails before or after it has carried out a request, also with the status of a success.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::{Listener, Net, Runtime, Stream, timeout};
use sim_member::host::set_variable;
use sim_world::rng::RandomStream;
use sim_world::{Files, SimRuntime, World, lock};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::settings::Settings;
use super::signature::{ACCESS_KEY, Account, Request, SECRET_KEY, decode};

const IDLE_TIMEOUT: Duration = Duration::from_millis(800);

struct State {
    buckets: BTreeMap<String, Files>,
    error_ppm: u32,
    is_hung: bool,
    random: RandomStream,
}

#[derive(Clone)]
pub struct Service {
    account: Account,
    settings: Settings,
    /// The backup's folder in each bucket: empty, or with a `/` at its end.
    folder: &'static str,
    state: Arc<Mutex<State>>,
}

/// Status and body.
type Response = (u16, Vec<u8>);

fn error(status: u16, code: &str) -> Response {
    (status, format!("<Error><Code>{code}</Code><Message>simulated</Message></Error>").into_bytes())
}

impl Service {
    /// Starts the service with an empty `bucket`, and sets the variables that lead to it.
    pub fn start(world: &World, bucket: &str) -> Service {
        let (node, mut random) = (world.add_node("s3"), world.stream("s3", 0));
        let address = node.address(if random.coin() { 80 } else { 9000 });
        let settings = Settings::draw(world, node);
        let account = Account {
            host: address.replace(&node.ip(), &settings.host).trim_end_matches(":80").to_owned(),
            region: if random.coin() { "us-east-1" } else { "sim-north-2" },
            session_token: random.coin().then_some("simulated/session=="),
        };
        set_variable(world, "AWS_ACCESS_KEY_ID", ACCESS_KEY);
        set_variable(world, "AWS_SECRET_ACCESS_KEY", SECRET_KEY);
        set_variable(world, "AWS_SESSION_TOKEN", account.session_token.unwrap_or_default());
        let endpoint = format!("http://{}{}", account.host, if random.coin() { "/" } else { "" });
        let mut set_either = |[preferred, fallback]: [&str; 2], value: &str, overruled: &str| {
            set_variable(world, fallback, overruled);
            set_variable(world, if random.coin() { preferred } else { fallback }, value);
        };
        set_either(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"], &endpoint, &settings.closed_endpoint());
        if account.region != "us-east-1" {
            set_either(["AWS_REGION", "AWS_DEFAULT_REGION"], account.region, "sim-south-1");
        }
        let folder = random
            .pick(&["", "etcd/", "r&d/<ü>+'a'=\"~&lt;\"/", "a//ü-+/", "../a/./"])
            .copied()
            .unwrap_or_default();
        let state = State {
            buckets: BTreeMap::from([(bucket.to_owned(), Files::new())]),
            error_ppm: 0,
            is_hung: false,
            random,
        };
        let service = Service { account, settings, folder, state: Arc::new(Mutex::new(state)) };
        let (net, served) = (world.net_of(node), service.clone());
        world.start(node, async move {
            let mut listener = net.listen(&address).await.expect("the port is free");
            while let Ok(stream) = listener.accept().await {
                SimRuntime::spawn("s3 connection", served.clone().serve(stream)).detach();
            }
        });
        service
    }

    pub fn url(&self, bucket: &str) -> String {
        format!("s3://{bucket}/{}", self.folder)
    }

    pub fn endpoint(&self) -> String {
        format!("http://{}", self.account.host)
    }

    pub fn closed_endpoint(&self) -> String {
        self.settings.closed_endpoint()
    }

    /// Answers no more requests.
    pub fn hang(&self) {
        lock(&self.state).is_hung = true;
    }

    pub fn set_error_ppm(&self, error_ppm: u32) {
        lock(&self.state).error_ppm = error_ppm;
    }

    /// The names in the backup's folder.
    pub fn names(&self, bucket: &str) -> Vec<String> {
        lock(&self.state).buckets[bucket].keys().filter_map(|key| self.name(key)).collect()
    }

    pub fn objects(&self, bucket: &str) -> Files {
        let state = lock(&self.state);
        state.buckets[bucket]
            .iter()
            .filter_map(|(key, content)| Some((self.name(key)?, content.clone())))
            .collect()
    }

    pub fn set_objects(&self, bucket: &str, objects: &Files) {
        let objects =
            objects.iter().map(|(name, content)| (format!("{}{name}", self.folder), content.clone()));
        lock(&self.state).buckets.insert(bucket.to_owned(), objects.collect());
    }

    fn name(&self, key: &str) -> Option<String> {
        key.strip_prefix(self.folder).map(str::to_owned)
    }

    fn respond(&self, mut request: Request) -> Response {
        let Some(bucket) = self.settings.bucket_in_host(&request, &self.account.host) else {
            return error(400, "InvalidURI");
        };
        let host = format!("{bucket}{}", self.account.host);
        if !(Account { host, ..self.account.clone() }).has_signed(&request) {
            return error(403, "SignatureDoesNotMatch");
        }
        if !self.settings.has_right_headers(&request) {
            return error(400, "InvalidRequest");
        }
        if let Some(bucket) = bucket.strip_suffix('.') {
            request.path = format!("/{bucket}{}", request.path);
        }
        lock(&self.state).respond(request)
    }

    async fn serve(self, stream: impl Stream) -> Option<()> {
        let mut stream = BufReader::new(stream);
        let mut request = read_request(&mut stream).await?;
        loop {
            if lock(&self.state).is_hung {
                pending::<()>().await;
            }
            let (status, body) = self.respond(request);
            let head = format!("HTTP/1.1 {status} \r\netag: \"1\"\r\ncontent-length: {}\r\n\r\n", body.len());
            stream.write_all(&[head.into_bytes(), body].concat()).await.ok()?;
            request = timeout::<SimRuntime, _>(IDLE_TIMEOUT, read_request(&mut stream)).await??;
            // The close of an idle connection crosses the next request.
            if lock(&self.state).random.below(30) == 0 {
                return None;
            }
        }
    }
}

async fn read_request(stream: &mut BufReader<impl Stream>) -> Option<Request> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        stream.read_line(&mut head).await.ok().filter(|length| *length > 0)?;
    }
    let (method, target) = head.lines().next()?.strip_suffix(" HTTP/1.1")?.split_once(' ')?;
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let query = query.split('&').filter_map(|pair| pair.split_once('='));
    let query = query.map(|(name, value)| decode(name).zip(decode(value))).collect::<Option<_>>()?;
    let headers = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    let headers: BTreeMap<_, _> =
        headers.map(|(name, value)| (name.to_lowercase(), value.trim().to_owned())).collect();
    let mut body = vec![0; headers.get("content-length").map_or(Some(0), |length| length.parse().ok())?];
    stream.read_exact(&mut body).await.ok()?;
    Some(Request { method: method.to_owned(), path: decode(path)?, query, headers, body })
}

impl State {
    fn respond(&mut self, request: Request) -> Response {
        if !self.random.chance_ppm(self.error_ppm) {
            return self.carry_out(request);
        }
        let is_listing = request.query.contains_key("list-type");
        match self.random.below(5) {
            0 => error(503, "SlowDown"),
            1 => error(404, "NoSuchBucket"),
            2 if is_listing || request.method != "GET" => error(200, "InternalError"),
            3 if is_listing => (200, NO_NEXT_PAGE.into()),
            _ => {
                self.carry_out(request);
                error(500, "InternalError")
            }
        }
    }

    fn carry_out(&mut self, Request { method, path, query, body, .. }: Request) -> Response {
        let path = path.strip_prefix('/').unwrap_or_default();
        let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
        let Some(objects) = self.buckets.get_mut(bucket) else { return error(404, "NoSuchBucket") };
        match (method.as_str(), key) {
            ("GET", "") => list(objects, &query, self.random.log_uniform(1, 60) as usize),
            ("GET", _) => {
                objects.get(key).map_or_else(|| error(404, "NoSuchKey"), |content| (200, content.clone()))
            }
            ("PUT", _) => {
                objects.insert(key.to_owned(), body);
                (200, Vec::new())
            }
            // Services differ in what they answer for a missing object.
            ("DELETE", _) if objects.remove(key).is_none() && self.random.coin() => error(404, "NoSuchKey"),
            ("DELETE", _) => (204, Vec::new()),
            _ => error(405, "MethodNotAllowed"),
        }
    }
}

const NO_NEXT_PAGE: &str = "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>";
const MODIFIED: &str = "<LastModified>2026-01-01T00:00:00Z</LastModified>";

/// One page of ListObjectsV2, with at most `limit` names.
fn list(objects: &Files, query: &BTreeMap<String, String>, limit: usize) -> Response {
    let [kind, prefix, delimiter, after] = ["list-type", "prefix", "delimiter", "continuation-token"]
        .map(|name| query.get(name).map_or("", String::as_str));
    if (kind, delimiter) != ("2", "/") {
        return error(400, "InvalidArgument");
    }
    let names = objects.keys().filter_map(|key| {
        Some(key.strip_prefix(prefix)?.find('/').map_or(&key[..], |end| &key[..=prefix.len() + end]))
    });
    let names: BTreeSet<&str> = names.filter(|name| *name > after).collect();
    let escapes = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;")];
    let escape =
        |text: &str| escapes.iter().fold(text.to_owned(), |text, (from, to)| text.replace(*from, to));
    let is_truncated = names.len() > limit;
    let mut xml = format!(
        "<ListBucketResult><Prefix>{}</Prefix><IsTruncated>{is_truncated}</IsTruncated>",
        escape(prefix)
    );
    if let Some(last) = names.iter().nth(limit - 1).filter(|_| is_truncated) {
        xml += &format!("<NextContinuationToken>{}</NextContinuationToken>", escape(last));
    }
    for name in names.into_iter().take(limit).map(escape) {
        xml += &match name.ends_with('/') {
            true => format!("<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"),
            false => format!("<Contents><Key>{name}</Key><Size>1</Size>{MODIFIED}</Contents>"),
        };
    }
    (200, (xml + "</ListBucketResult>").into_bytes())
}
