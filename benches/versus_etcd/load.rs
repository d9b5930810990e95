//! Generates load: many clients, each with one request in flight, on few connections.

use std::time::Duration;

use etched::internals::{SecureNet, TlsSettings, TlsVersion};
use etched::os::{OsNet, OsRuntime};
use etched::runtime::{Instant, Net, Runtime, Task};
use etched_proto::etcdserverpb as pb;
use prost::Message;

use super::http2::{Connection, Method};

/// Number of keys that puts write and gets read.
pub const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 256;

/// The requests of a load.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    /// Puts.
    Put {
        /// The number of the key for the number of the request.
        key: fn(u64) -> u64,
    },
    /// Linearizable gets of random keys.
    Get,
    /// Lease grants.
    Grant {
        /// The time at which all leases expire, to the second.
        end: Instant,
    },
    /// Puts of one key for each lease.
    Attach,
    /// Lease keep-alives, on streams that stay open.
    KeepAlive {
        /// Number of leases.
        leases: u64,
    },
}

impl Work {
    fn method(self) -> Method {
        let (path, streams) = match self {
            Work::Put { .. } | Work::Attach => ("/etcdserverpb.KV/Put", false),
            Work::Get => ("/etcdserverpb.KV/Range", false),
            Work::Grant { .. } => ("/etcdserverpb.Lease/LeaseGrant", false),
            Work::KeepAlive { .. } => ("/etcdserverpb.Lease/LeaseKeepAlive", true),
        };
        Method { path, streams }
    }

    /// Encodes request number `count` of the load.
    fn message(self, count: u64) -> Vec<u8> {
        match self {
            Work::Put { key: number } => {
                let value = vec![b'v'; VALUE_BYTES].into();
                pb::PutRequest { key: key(number(count)), value, ..Default::default() }.encode_to_vec()
            }
            Work::Get => {
                pb::RangeRequest { key: key(scatter(count) % KEYS), ..Default::default() }.encode_to_vec()
            }
            Work::Grant { end } => {
                let left = (end - OsRuntime::now()).as_secs_f64();
                pb::LeaseGrantRequest { id: lease(count), ttl: left.round() as i64 }.encode_to_vec()
            }
            Work::Attach => {
                let key = format!("{LEASE_KEY_PREFIX}{count:012}").into();
                pb::PutRequest { key, lease: lease(count), ..Default::default() }.encode_to_vec()
            }
            Work::KeepAlive { leases } => {
                pb::LeaseKeepAliveRequest { id: lease(count % leases) }.encode_to_vec()
            }
        }
    }
}

/// Prefix of the keys with leases.
pub const LEASE_KEY_PREFIX: &str = "lease-";

/// The id of lease number `count`.
pub fn lease(count: u64) -> i64 {
    count as i64 + 1
}

/// A key of 16 bytes.
pub fn key(number: u64) -> bytes::Bytes {
    format!("key-{number:012}").into()
}

/// A pseudo-random number that depends on `count`.
pub fn scatter(count: u64) -> u64 {
    count.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24
}

/// Duration of a load.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    /// Responses to earlier requests are not counted.
    pub from: Instant,
    /// No request is sent after this time.
    pub to: Instant,
    /// Maximum number of requests.
    pub requests: u64,
}

/// Result of a load.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Sorted latencies of the counted responses in microseconds.
    pub latencies: Vec<u32>,
    /// Number of failed requests.
    pub errors: u64,
}

impl Outcome {
    /// The latency at the quantile `part`, in milliseconds.
    pub fn percentile_ms(&self, part: f64) -> f64 {
        let at = (self.latencies.len() as f64 * part) as usize;
        self.latencies
            .get(at.min(self.latencies.len().saturating_sub(1)))
            .map_or(0.0, |us| f64::from(*us) / 1e3)
    }
}

/// A running load.
pub struct Load(Vec<Task<Outcome>>);

impl Load {
    /// Starts `clients` clients on `connections` connections, which are spread over `addresses`.
    pub async fn start(work: Work, addresses: &[&str], connections: u64, clients: u64, span: Span) -> Load {
        let mut tasks = Vec::new();
        let net = SecureNet::<OsRuntime>::new(OsNet, any_server()).expect("no files are read");
        for n in 0..connections {
            let address = addresses[n as usize % addresses.len()].to_owned();
            let stream = net.dial(&address).await.expect("a connection");
            let slots = (clients / connections) as usize;
            let connection =
                Connection::new(stream, address.trim_start_matches("https://"), work.method(), slots);
            tasks.push(OsRuntime::spawn("connection", drive(work, connection, slots, n, connections, span)));
        }
        Load(tasks)
    }

    /// Waits for the end of the load.
    pub async fn outcome(self) -> Outcome {
        let mut outcome = Outcome::default();
        for task in self.0 {
            let part = task.await.expect("the connection holds");
            outcome.latencies.extend(part.latencies);
            outcome.errors += part.errors;
        }
        outcome.latencies.sort_unstable();
        outcome
    }
}

/// Makes `requests` puts, all of which must succeed. `key` gives the number of the key for that of the request.
pub async fn put_keys(
    addresses: &[&str],
    connections: u64,
    clients: u64,
    requests: u64,
    key: fn(u64) -> u64,
) {
    let from = OsRuntime::now();
    let span = Span { from, to: from + Duration::from_secs(600), requests };
    let outcome = Load::start(Work::Put { key }, addresses, connections, clients, span).await.outcome().await;
    assert_eq!(outcome.latencies.len() as u64, requests, "all puts succeed");
}

/// TLS without a check of the server's certificate, for `https://` addresses.
pub fn any_server() -> TlsSettings {
    TlsSettings {
        certificate: None,
        client_certificate: None,
        trusted_ca: None,
        client_cert_auth: false,
        revocation_list: None,
        allowed_names: Vec::new(),
        allowed_hosts: Vec::new(),
        checks_address: false,
        accepts_any_server: true,
        dials_only_tls: false,
        cipher_suites: Vec::new(),
        versions: (TlsVersion::Tls12, TlsVersion::Tls13),
        handshakes_at_a_time: 1,
        protocols: &["h2"],
    }
}

/// Runs the clients of connection number `n`, which sends every `connections`-th request of the load.
async fn drive<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin>(
    work: Work,
    mut connection: Connection<S>,
    slots: usize,
    n: u64,
    connections: u64,
    span: Span,
) -> Outcome {
    let mut outcome = Outcome::default();
    let mut count = n;
    let mut begun = vec![OsRuntime::now(); slots];
    let mut responses = Vec::new();
    let mut in_flight = 0;
    let mut idle: Vec<usize> = (0..slots).collect();
    loop {
        let now = OsRuntime::now();
        for slot in idle.drain(..) {
            if now < span.to && count < span.requests {
                connection.request(slot, &work.message(count));
                begun[slot] = now;
                count += connections;
                in_flight += 1;
            }
        }
        if in_flight == 0 {
            return outcome;
        }
        connection.exchange(&mut responses).await.expect("the server keeps the connection");
        let now = OsRuntime::now();
        for response in &responses {
            in_flight -= 1;
            idle.push(response.slot);
            if !response.is_ok {
                outcome.errors += 1;
            } else if begun[response.slot] >= span.from {
                outcome.latencies.push((now - begun[response.slot]).as_micros() as u32);
            }
        }
    }
}
