//! Measures Etched and etcd on this machine: large stores, Kubernetes' load, failover, crashes and leases. `benches/all`
//! repeats the modes and compares the results.
//!
//! `cargo bench --bench versus_etcd -- MODE [OPTION...]`

mod churn;
mod failover;
mod faults;
#[path = "../shared/figure.rs"]
mod figure;
mod figures;
mod footprint;
#[path = "../shared/generator/mod.rs"]
mod generator;
mod http2;
mod journal;
mod kubernetes;
mod large_store;
#[path = "../../tests/launch.rs"]
mod launch;
mod leases;
mod load;
mod mass_delete;
mod million_keys;
mod paging;
mod resources;
mod servers;
mod speed;

use std::path::PathBuf;

use failover::fault::Fault;
use servers::Product;

const HELP: &str = "modes:
  speed            puts and linearizable gets: rate, latency and CPU per request (default)
  footprint        three members: peak memory during puts, bytes written for a put
  million-keys     memory, restart, a page of a range, a delete of all keys; also named memory and paging
  large-store      gigabytes of pods: memory, disk space, restart, catch-up, a delete of all keys
  kubernetes       the load of Kubernetes: latency at a series of rates
  incompressible   that load at one rate, with random values
  churn            30 GB of pods and history, rewritten twice: latency, memory, disk space, restart
  soak             that load at one rate: memory, disk space and descriptors each minute
  maintenance      that load during a snapshot, a catch-up and a backup: latency, memory; restart, restore
  failover         three members, the leader killed, frozen, stopped or slow: failed requests, longest wait
  crash            three members, all killed under load many times: acknowledged writes survive
  grants           three members: rate, CPU per grant, memory per lease, restart time
  keep-alives      one member, streams that stay open: rate and CPU per keep-alive
  expiry           three members, 1,000 leases with and without loss of the leader: delay of the expiry
  mass-expiry      three members, 100,000 leases that expire at once: latency of puts
options:
  --etcd PATH      the etcd program; default: etcd on PATH; `none` measures only etched
  --etched PATH    another build of Etched, or a script that starts it
  --only NAME      measure only `etched` or `etcd`
  --nodes N        number of members (speed: default both 1 and 3; grants, keep-alives, mass-expiry, kubernetes, churn, soak)
  --workloads A,B  only these workloads (speed): put-1, put-1000, get-1, get-1000
  --spread TARGET  connect many clients to `all` members (default) or to the `leader` (speed)
  --tls            encrypted connections of the clients (speed)
  --faults A,B     only these faults (failover): killed, frozen, stopped, slow (needs strace)
  --clients N      number of clients, each with one request in flight (grants, keep-alives)
  --connections N  number of connections (grants, keep-alives)
  --leases N       number of leases (grants, mass-expiry)
  --megabytes A,B  sizes of the data (kubernetes, incompressible, soak: default 400; maintenance: 1000; large-store: 4000; churn: 30000)
  --rate N         requests a second (kubernetes, churn: the first step, default 250; soak, maintenance: 500; incompressible: 2000)
  --minutes N      duration (soak); default 60
  --rounds N       repetitions
  --seconds N      duration of a measurement (failover: of the slow leader)
  --dir DIR        parent of the data directories; default: the system's temporary directory";

/// The command line.
pub struct Options {
    /// Number of members of a cluster.
    pub nodes: Option<usize>,
    /// Names of workloads. Empty means all.
    pub workloads: Vec<String>,
    /// Faults of the leader.
    pub faults: Vec<Fault>,
    /// Whether clients connect to all members instead of the leader.
    pub spread: bool,
    /// Whether the clients' connections are encrypted.
    pub tls: bool,
    /// Number of clients, each with one request in flight.
    pub clients: Option<usize>,
    /// Number of connections.
    pub connections: Option<usize>,
    /// Number of leases.
    pub leases: Option<usize>,
    /// Size of the data.
    pub megabytes: Option<u64>,
    /// Requests a second.
    pub rate: Option<u64>,
    /// Duration of a long run.
    pub minutes: usize,
    /// Duration of a measurement.
    pub seconds: u64,
    /// Parent of the data directories.
    pub dir: PathBuf,
}

fn main() {
    let (mut mode, mut rounds, mut sizes) = (None, 1, vec![None]);
    let (mut etched, mut etcd, mut only) = (None, None, None);
    let mut options = Options {
        nodes: None,
        workloads: Vec::new(),
        faults: Fault::ALL.to_vec(),
        spread: true,
        tls: false,
        clients: None,
        connections: None,
        leases: None,
        megabytes: None,
        rate: None,
        minutes: 60,
        seconds: 5,
        dir: std::env::temp_dir(),
    };
    // `cargo bench` passes `--bench`.
    let mut arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    while let Some(argument) = arguments.next() {
        let mut value =
            || arguments.next().unwrap_or_else(|| exit_with_help(&format!("{argument} needs a value")));
        match argument.as_str() {
            "--etcd" => etcd = Some(value()),
            "--etched" => etched = Some(value()),
            "--only" => only = Some(value()),
            "--nodes" => options.nodes = Some(number(&value())),
            "--faults" => options.faults = value().split(',').map(fault).collect(),
            "--workloads" => options.workloads = value().split(',').map(str::to_owned).collect(),
            "--spread" => options.spread = value() == "all",
            "--tls" => options.tls = true,
            "--clients" => options.clients = Some(number(&value())),
            "--connections" => options.connections = Some(number(&value())),
            "--leases" => options.leases = Some(number(&value())),
            "--megabytes" => sizes = value().split(',').map(positive).map(Some).collect(),
            "--rate" => options.rate = Some(positive(&value())),
            "--minutes" => options.minutes = number(&value()),
            "--rounds" => rounds = number(&value()),
            "--seconds" => options.seconds = number(&value()) as u64,
            "--dir" => options.dir = PathBuf::from(value()),
            "--help" => {
                println!("{HELP}");
                return;
            }
            _ if !argument.starts_with('-') && mode.is_none() => mode = Some(argument),
            _ => exit_with_help(&format!("{argument}: no such option")),
        }
    }
    let products = Product::find(etched.as_deref(), etcd.as_deref(), only.as_deref());
    for megabytes in sizes {
        options.megabytes = megabytes;
        repeat(mode.as_deref().unwrap_or("speed"), &options, &products, rounds);
    }
}

fn repeat(mode: &str, options: &Options, products: &[Product], rounds: usize) {
    if products.is_empty() {
        exit_with_help("no server was found");
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    for product in products.iter().cycle().take(rounds * products.len()) {
        let size = options.megabytes.map(|megabytes| format!(", {megabytes} MB")).unwrap_or_default();
        println!("{} {}{size}", product.name, product.version);
        runtime.block_on(run(mode, options, product));
    }
}

async fn run(mode: &str, options: &Options, product: &Product) {
    match mode {
        "speed" => speed::run(options, product).await,
        "footprint" => footprint::run(options, product).await,
        "million-keys" | "memory" | "paging" => million_keys::run(options, product).await,
        "large-store" => large_store::run(options, product).await,
        "kubernetes" => kubernetes::run(options, product).await,
        "incompressible" => kubernetes::incompressible(options, product).await,
        "churn" => churn::run(options, product).await,
        "soak" => kubernetes::soak(options, product).await,
        "maintenance" => kubernetes::maintenance::run(options, product).await,
        "failover" => failover::run(options, product).await,
        "crash" => faults::crash(options, product).await,
        "grants" => leases::cost::grants(options, product).await,
        "keep-alives" => leases::cost::keep_alives(options, product).await,
        "expiry" => leases::expiry::run(options, product).await,
        "mass-expiry" => leases::mass_expiry::run(options, product).await,
        other => exit_with_help(&format!("{other}: no such mode")),
    }
}

fn exit_with_help(error: &str) -> ! {
    eprintln!("{error}\n{HELP}");
    std::process::exit(2);
}

fn number(text: &str) -> usize {
    text.parse().unwrap_or_else(|_| exit_with_help(&format!("{text} is not a whole number")))
}

fn positive(text: &str) -> u64 {
    match number(text) {
        0 => exit_with_help("sizes and rates must be at least 1"),
        number => number as u64,
    }
}

fn fault(name: &str) -> Fault {
    let found = Fault::ALL.into_iter().find(|fault| fault.name() == name);
    found.unwrap_or_else(|| exit_with_help(&format!("{name}: no such fault")))
}
