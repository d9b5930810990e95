//! Tries the product's TLS with certificates that no member of a working cluster could be given: the chains for which
//! tests/certificates/ has the verdicts of Go's `crypto/x509`. Both ends run on the tester's own machine.

use std::io;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etched::runtime::{Listener, Net, Stream};
use etched::transport::tls::{SecureNet, TlsSettings, expiry_of, self_signed};
use futures_util::future::join;
use rustls::pki_types::ServerName;
use serde::Deserialize;
use sim_check::credentials::certificate::{Certificate, Identity, Usage, bundle};
use sim_check::credentials::tls::{SUITES, handshake};
use sim_check::{Checked, violation};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime, World};
use tokio::io::AsyncReadExt;
use tokio_rustls::TlsConnector;

use crate::cluster::certificates::{settings, write_identity};
use crate::counters::Counter;
use crate::run_context::RunContext;

const TABLE: &str = include_str!("../../../chains.txt");
/// Chains that Go accepts, and Etched refuses as insecure (docs/reference/differences.md).
const INSECURE: [&str; 5] = [
    "version 1 anchor with CA:FALSE",
    "signed by pinned: version 1",
    "signed by pinned: version 2",
    "signature: RSA-1024",
    "signature: P-224",
];
/// This many consecutive seeds try all chains.
const SEEDS: usize = 5;
const FOLDER: &str = "chains";
const SYSTEM_CAS: &str = "/etc/ssl/cert.pem";

/// A line of the table. Certificates are given by their number.
#[derive(Deserialize)]
struct Case {
    about: String,
    trusted: Vec<usize>,
    presented: Vec<usize>,
    host: String,
    /// The common name, if a client with this chain is accepted.
    client: Option<String>,
    /// Whether the server `host` with this chain is accepted.
    server: bool,
}

/// Tries the chains of this seed.
pub async fn run(context: RunContext, node: NodeId, _number: u64) {
    context.judge(try_chains(&context, node).await);
    context.judge(try_automatic_certificate(&context.world, node));
}

async fn try_chains(run: &RunContext, node: NodeId) -> Checked {
    let world = &run.world;
    let mut random = RandomStream::new(world.seed(), "chain tester", node.0, 0, 0);
    let lines = |kind| TABLE.lines().filter_map(|line| line.strip_prefix(kind)).collect::<Vec<_>>();
    let (certificates, key) = (lines("certificate "), STANDARD.decode(lines("key ")[0]).expect("base64"));
    let decode = |numbers: &[usize]| -> Vec<Vec<u8>> {
        numbers.iter().map(|at| STANDARD.decode(certificates[*at]).expect("base64")).collect()
    };
    write_identity(world, FOLDER, &Certificate::root(1).identity());
    for line in lines("case ").into_iter().skip(world.seed() as usize % SEEDS).step_by(SEEDS) {
        let case: Case = serde_json::from_str(line).expect("a case");
        let mut settings = TlsSettings { client_cert_auth: true, ..settings(FOLDER, FOLDER) };
        settings.trusted_ca.take_if(|_| random.below(8) == 0);
        let path = settings.trusted_ca.as_ref().map_or(SYSTEM_CAS, |file| file.path.as_str());
        world.write_file(path, bundle(&decode(&case.trusted)));
        world.net().add_name(node, &case.host);
        let identity = Identity { chain: decode(&case.presented), key: key.clone() };
        let verdicts = match SecureNet::<SimRuntime>::new(world.net_of(node), settings) {
            Ok(product) => {
                let mut trial =
                    Trial { world, node, product, identity, suite: SUITES[random.below(2) as usize] };
                let verdicts = (trial.as_client().await.ok(), trial.as_server(&case.host).await.is_ok());
                if random.below(3) == 0 {
                    trial.as_object_store(&case, verdicts.1, random.below(4) != 0).await?;
                }
                verdicts
            }
            Err(_) => (None, false),
        };
        let expected =
            if INSECURE.contains(&case.about.as_str()) { (None, false) } else { (case.client, case.server) };
        if verdicts != expected {
            let about = case.about;
            violation!(
                "cluster:valid-certificate",
                "the chain `{about}` gives the user and server {verdicts:?}, not {expected:?}"
            );
        }
        run.count(Counter::ChainsTried, 1);
    }
    Ok(())
}

struct Trial<'a> {
    world: &'a World,
    node: NodeId,
    product: SecureNet<SimRuntime>,
    identity: Identity,
    suite: rustls::CipherSuite,
}

impl Trial<'_> {
    /// Presents the chain, and waits until the product closes the connection.
    async fn present(
        &self,
        socket: impl Future<Output = io::Result<impl Stream>>,
        usage: Usage,
    ) -> io::Result<u8> {
        let socket = socket.await?;
        handshake(socket, usage, self.suite, false, Some(self.identity.clone())).await?.read_u8().await
    }

    /// The user that the product takes a client with the chain for.
    async fn as_client(&self) -> io::Result<String> {
        let (net, listener) =
            (self.world.net_of(self.node), self.product.listen("https://localhost:1").await?);
        // The binary accepts clients through a share of the socket for each thread.
        let mut listener = listener.share(|socket| Ok(vec![socket]))?.remove(0);
        let accept = async {
            let mut stream = listener.accept().await?;
            if stream.read_u8().await.is_ok() {
                return Ok("(readable before the handshake)".to_owned());
            }
            stream.establish().await?;
            Ok(stream.user_name().unwrap_or_default().to_string())
        };
        join(accept, self.present(net.dial("localhost:1"), Usage::Client)).await.0
    }

    async fn as_server(&self, host: &str) -> io::Result<()> {
        let mut listener = self.world.net_of(self.node).listen("localhost:2").await?;
        let dial = async { self.product.dial(&format!("https://{host}:2")).await.map(drop) };
        join(dial, self.present(listener.accept(), Usage::Server)).await.0
    }

    /// The HTTP library of backups dials by itself. It must accept the servers that members accept, if they have the key.
    async fn as_object_store(&mut self, case: &Case, is_accepted: bool, has_key: bool) -> Checked {
        // rustls drops a final dot.
        let Some(name) = ServerName::try_from(case.host.clone()).ok().filter(|_| !case.host.ends_with('.'))
        else {
            return Ok(());
        };
        if !has_key {
            self.identity.key = Certificate::root(0).key();
        }
        let net = self.world.net_of(self.node);
        let mut listener = net.listen("localhost:3").await.expect("the tester's own port");
        let dial = async {
            let socket = net.dial("localhost:3").await?;
            let config = self.product.inspect_library_config().map_err(io::Error::other)?;
            TlsConnector::from(Arc::new(config)).connect(name, socket).await.map(drop)
        };
        let dialled = join(dial, self.present(listener.accept(), Usage::Server)).await.0;
        if dialled.is_ok() != (is_accepted && has_key) {
            let (about, key) = (&case.about, if has_key { "with" } else { "without" });
            violation!(
                "cluster:valid-certificate",
                "an object store with the chain `{about}`, {key} its key: {dialled:?}"
            );
        }
        Ok(())
    }
}

/// A new automatic certificate loads and expires when it should. Its key is random, so it stays off the network.
fn try_automatic_certificate(world: &World, node: NodeId) -> Checked {
    let (now, year) = (world.clock(node).unix_seconds(), 365 * 86_400);
    let (certificate, key) = self_signed(&[node.ip()], now, year).unwrap_or_default();
    for (name, content) in [("cert", &certificate), ("ca", &certificate), ("key", &key)] {
        world.write_file(&format!("{FOLDER}/{name}.pem"), content.clone().into_bytes());
    }
    let settings = settings(FOLDER, FOLDER);
    let left = settings.certificates().find_map(expiry_of::<SimRuntime>).map(|expiry| expiry - now);
    let error = SecureNet::<SimRuntime>::new(world.net_of(node), settings).err();
    if left != Some(year) || error.is_some() {
        violation!(
            "cluster:valid-certificate",
            "an automatic certificate for a year lasts {left:?} s; error: {error:?}"
        );
    }
    Ok(())
}
