//! Clients of the v2 API: some that write and read a small tree, and some that watch it.

use std::sync::Mutex;
use std::time::Duration;

use etched::runtime::{Runtime, select, timeout};
use futures_util::future::{join, join_all};
use http::{Response, Version};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;
use sim_check::Violation;
use sim_check::v2::{FIRST_INDEX, Request, V2History, Write};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime, lock};

use super::transport::WINDOW_BYTES;
use super::transport::plain::{self, HttpClient, Reply};
use crate::cluster::{CLIENT_PORT, certificates};
use crate::counters::Counter;
use crate::run_context::RunContext;

const KEYS: [&str; 7] = ["/a", "/a/x", "/a/y", "/a/x/z", "/b", "/b/x", "/queue"];
/// The only key that is refreshed, always with this TTL.
const REFRESHED: (&str, u64) = ("/lock", 2);
const DIRECTORY_TTL_S: u64 = 2;
const TIMEOUT: Duration = Duration::from_millis(1500);
/// Writers pause when they are this far ahead of the model, so that no watch loses its history.
const MAX_LEAD: u64 = 500;

struct Shared {
    run: RunContext,
    node: NodeId,
    history: Mutex<V2History>,
    /// Each member's clock and the true one at the last reading, and the sum of the greatest steps between readings.
    clocks: Mutex<(Vec<u64>, u64)>,
}

/// Runs `writers` clients until the run is over, and the watchers until all keys with a TTL have expired.
pub async fn run(run: RunContext, node: NodeId, writers: u32, rate: u32) {
    let shared = Shared { run, node, history: Mutex::default(), clocks: Mutex::default() };
    let client = |number| Client::new(&shared, number);
    let working = async {
        join_all((0..writers).map(|number| client(number).work(rate))).await;
        client(writers).finish().await;
    };
    let watching = join(client(writers + 1).watch(&[""]), client(writers + 2).watch(&KEYS));
    let reading_clocks = async {
        loop {
            shared.now_ns();
            SimRuntime::sleep(Duration::from_millis(20)).await;
        }
    };
    select(working, select(watching, reading_clocks)).await;
}

impl Shared {
    /// At least as fast as the clock of any leader.
    fn now_ns(&self) -> u64 {
        let world = &self.run.world;
        let now: Vec<u64> =
            self.run.members.iter().map(|it| world.clock(*it).now_ns()).chain([world.now_ns()]).collect();
        let (before, sum) = &mut *lock(&self.clocks);
        *sum += now.iter().zip(&*before).map(|(now, before)| now.saturating_sub(*before)).max().unwrap_or(0);
        *before = now;
        *sum
    }

    fn sent(&self, request: Request) -> usize {
        lock(&self.history).sent(request, self.now_ns())
    }

    fn answered(&self, call: usize, index: u64, body: Value) {
        self.run.judge(lock(&self.history).answered(call, index, body, self.now_ns()));
    }

    fn malformed(&self, what: impl std::fmt::Debug) {
        self.run
            .judge(Err(Violation::new("v2:linearizable", format!("the response {what:?} is not expected"))));
    }
}

struct Client<'a> {
    shared: &'a Shared,
    number: u32,
    random: RandomStream,
    http: Option<HttpClient>,
    /// The last key that it has seen, with its value and index.
    seen: (String, Option<String>, u64),
    values: u64,
}

impl<'a> Client<'a> {
    fn new(shared: &'a Shared, number: u32) -> Self {
        let random = RandomStream::new(shared.run.world.seed(), "v2 client", shared.node.0, number, 0);
        Client {
            shared,
            number,
            random,
            http: None,
            seen: (KEYS[0].to_owned(), None, FIRST_INDEX),
            values: 0,
        }
    }

    /// `None` if the connection fails. The caller drops it then, and goes on with any member.
    async fn send(&mut self, method: &str, target: &str) -> Option<Response<Incoming>> {
        if self.http.is_none() {
            let (run, version) =
                (&self.shared.run, if self.random.coin() { Version::HTTP_11 } else { Version::HTTP_2 });
            let address = certificates::address(&run.world, *self.random.pick(&run.members)?, CLIENT_PORT);
            let net = certificates::client_net(&run.world, self.shared.node);
            self.http = Some(HttpClient::connect(&net, &address, version, WINDOW_BYTES).await.ok()?);
        }
        self.http
            .as_ref()?
            .send(plain::request(method, &format!("/v2/keys{target}"), &[], plain::whole("")))
            .await
            .ok()
    }

    /// Sends a write or a get, and has its response judged. Returns whether there was one.
    async fn call(&mut self, request: Request) -> bool {
        let (method, target) = match &request {
            Request::Write(write) => (write.method, target(write)),
            Request::Get { key, is_quorum } => ("GET", format!("{key}?recursive=true&quorum={is_quorum}")),
            Request::Watch { .. } => unreachable!("a watch has several responses"),
        };
        let (shared, call) = (self.shared, self.shared.sent(request));
        let reply = timeout::<SimRuntime, _>(TIMEOUT, async {
            Reply::read(self.send(method, &target).await?).await.ok()
        });
        let parsed = reply.await.flatten().and_then(|reply| {
            let parsed = serde_json::from_slice::<Value>(&reply.body)
                .ok()
                .zip(reply.header("x-etcd-index").parse().ok());
            if parsed.is_none() {
                shared.malformed(&reply);
            }
            parsed
        });
        shared.run.count(Counter::Operations, 1);
        let Some((body, index)) = parsed.filter(|(body, _)| body["errorCode"] != 300) else {
            shared.run.count(Counter::UnknownOutcomes, 1);
            self.http = None;
            return false;
        };
        if let Some((key, index)) = body["node"]["key"].as_str().zip(body["node"]["modifiedIndex"].as_u64()) {
            self.seen = (key.to_owned(), body["node"]["value"].as_str().map(str::to_owned), index);
        }
        shared.answered(call, index, body);
        true
    }

    async fn work(mut self, rate: u32) {
        while !self.shared.run.is_over() {
            SimRuntime::sleep(Duration::from_micros(1 + self.random.below(2_000_000 / u64::from(rate))))
                .await;
            if self.random.below(4) == 0 {
                self.http = None;
            }
            let request = match self.random.below(8) {
                _ if self.seen.2 > lock(&self.shared.history).index() + MAX_LEAD => continue,
                0..=2 => Request::Get { key: self.key(), is_quorum: self.random.below(4) > 0 },
                _ => Request::Write(self.draw_write()),
            };
            self.call(request).await;
        }
    }

    fn key(&mut self) -> String {
        KEYS[self.random.below(KEYS.len() as u64) as usize].to_owned()
    }

    fn draw_write(&mut self) -> Write {
        self.values += 1;
        let value = Some(format!("{}.{}", self.number, self.values));
        let ttl_s = (self.random.below(3) == 0).then(|| self.random.between(1, 3));
        let put = Write { method: "PUT", key: self.key(), value, ttl_s, ..Write::default() };
        let delete = Write { method: "DELETE", key: put.key.clone(), ..Write::default() };
        let ((key, prev_value, index), lock) =
            (self.seen.clone(), (REFRESHED.0.to_owned(), Some(REFRESHED.1)));
        match self.random.below(14) {
            0..=2 => put,
            3 => Write { prev_exist: Some(self.random.coin()), ..put },
            4 => Write { key, prev_value, ..put },
            5 => {
                let prev_value = prev_value.filter(|_| self.random.coin());
                Write { key, prev_index: Some(index - self.random.below(3) / 2), prev_value, ..put }
            }
            6 => Write { method: "POST", key: "/queue".to_owned(), ..put },
            7 => Write { is_directory: true, value: None, ttl_s: ttl_s.and(Some(DIRECTORY_TTL_S)), ..put },
            8 => Write { key: lock.0, ttl_s: lock.1, prev_exist: Some(false), ..put },
            9 => Write {
                key: lock.0,
                ttl_s: lock.1,
                prev_exist: Some(true),
                is_refresh: true,
                value: None,
                ..put
            },
            10 => Write { key, prev_index: Some(index), ..delete },
            11 => Write { is_directory: self.random.coin(), ..delete },
            _ => Write { is_recursive: true, ..delete },
        }
    }

    /// An event after the last refresh lets the model catch up with all responses.
    async fn finish(mut self) {
        let last = Write { method: "PUT", key: "/end".to_owned(), ..Write::default() };
        while !self.shared.run.is_broken() {
            self.values += 1;
            let is_written = self
                .call(Request::Write(Write { value: Some(format!("end.{}", self.values)), ..last.clone() }))
                .await;
            SimRuntime::sleep(Duration::from_millis(500)).await;
            if is_written && lock(&self.shared.history).is_settled() {
                return;
            }
        }
    }

    /// Watches one of `keys` after the other, each from where the last watch has ended.
    async fn watch(mut self, keys: &[&str]) {
        let mut since = FIRST_INDEX + 1;
        loop {
            let key = keys[self.random.below(keys.len() as u64) as usize];
            since = since.max(lock(&self.shared.history).index().saturating_sub(MAX_LEAD / 10));
            let (before, patience) = (since, self.random.log_uniform_ms(100, 5000));
            timeout::<SimRuntime, _>(patience, self.follow(key, &mut since)).await;
            if since == before {
                self.http = None;
                SimRuntime::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    async fn follow(&mut self, key: &str, since: &mut u64) -> Option<()> {
        let target =
            format!("{key}?wait=true&recursive=true&waitIndex={since}&stream={}", self.random.coin());
        let (mut body, mut unread) = (self.send("GET", &target).await?.into_body(), Vec::new());
        let mut removed = None;
        loop {
            unread.extend(body.frame().await?.ok()?.into_data().ok()?);
            while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = unread.drain(..=end).collect();
                let event = serde_json::from_slice::<Value>(&line).unwrap_or_default();
                let Some(index) = event["node"]["modifiedIndex"].as_u64() else {
                    return (event["errorCode"] != 300)
                        .then(|| self.shared.malformed(String::from_utf8_lossy(&line)));
                };
                // As in etcd, a stream gets the removal of its own key twice.
                if removed.take() != Some(index) {
                    removed =
                        (event["node"]["key"] == key && event["node"]["value"].is_null()).then_some(index);
                    self.shared.run.count(Counter::WatchEvents, 1);
                    let call = self.shared.sent(Request::Watch { key: key.to_owned(), since: *since });
                    self.shared.answered(call, index, event);
                    *since = index + 1;
                }
            }
        }
    }
}

fn target(write: &Write) -> String {
    let flags =
        [("dir", write.is_directory), ("recursive", write.is_recursive), ("refresh", write.is_refresh)];
    let given = [
        ("value", write.value.clone()),
        ("ttl", write.ttl_s.map(|it| it.to_string())),
        ("prevExist", write.prev_exist.map(|it| it.to_string())),
        ("prevValue", write.prev_value.clone()),
        ("prevIndex", write.prev_index.map(|it| it.to_string())),
    ];
    let given = given.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)));
    let query: Vec<String> =
        flags.iter().map(|(name, is_set)| format!("{name}={is_set}")).chain(given).collect();
    format!("{}?{}", write.key, query.join("&"))
}
