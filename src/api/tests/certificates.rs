//! Members whose flags require client certificates.

use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_testkit::certificates::{Authority, Issued};
use futures_util::{StreamExt, stream};

use super::v2::start;
use super::*;
use crate::runtime::timeout;
use crate::transport::tls::{CertificateFiles, FileFlag, SecureNet, TlsSettings};

/// A member that trusts the CAs in the file `ca`, unless the file `crl` objects.
struct Guarded {
    member: Member,
    folder: PathBuf,
}

impl Guarded {
    async fn start(name: &str, trusted: &[&Authority], more: &[&str]) -> Guarded {
        let folder = std::env::temp_dir().join(format!("etched-files-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a folder");
        let bundle: String = trusted.iter().map(|authority| authority.certificate.as_str()).collect();
        std::fs::write(folder.join("ca"), bundle).expect("a file");
        std::fs::write(folder.join("crl"), trusted[0].revoke(&[])).expect("a file");
        let issued = Authority::new(99).issue("member", &["127.0.0.1"]);
        std::fs::write(folder.join("own"), issued.certificate + &issued.key).expect("a file");
        let files = [("trusted-ca", "ca"), ("client-crl", "crl"), ("cert", "own"), ("key", "own")];
        let files = files.map(|(flag, name)| format!("--{flag}-file={}", folder.join(name).display()));
        let https = "--listen-client-urls=https://127.0.0.1:0";
        let flags: Vec<&str> =
            files.iter().map(String::as_str).chain([https]).chain(more.iter().copied()).collect();
        Guarded { member: start(name, &flags).await, folder }
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> FileFlag {
        std::fs::write(self.folder.join(name), content).expect("a file");
        FileFlag { flag: "cert-file", path: self.folder.join(name).display().to_string() }
    }

    async fn connect(&self, issued: &Issued) -> GrpcChannel {
        let (certificate, key) = (self.write("cert", &issued.certificate), self.write("key", &issued.key));
        let certificate = Some(CertificateFiles { certificate, key });
        let settings =
            TlsSettings { certificate, accepts_any_server: true, protocols: &["h2"], ..Default::default() };
        let net = SecureNet::<TestRuntime>::new(TestNet, settings).expect("usable files");
        let address = format!("https://{}", self.member.address);
        GrpcChannel::connect::<TestRuntime>(&net, &address).await.expect("a connection")
    }

    /// A watch that has been created, and gets no events.
    async fn watch(&self, issued: &Issued) -> tonic::Streaming<pb::WatchResponse> {
        let create = pb::WatchCreateRequest { key: "idle".into(), ..Default::default() };
        let request =
            pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
        let mut client = WatchClient::new(self.connect(issued).await);
        let responses = client.watch(stream::iter([request]).chain(stream::pending())).await;
        let mut responses = responses.expect("a stream").into_inner();
        assert!(responses.message().await.expect("a response").is_some_and(|response| response.created));
        responses
    }

    async fn stop(self) {
        self.member.stop().await;
        std::fs::remove_dir_all(self.folder).expect("removed");
    }
}

async fn ends(watch: &mut tonic::Streaming<pb::WatchResponse>) -> bool {
    timeout::<TestRuntime, _>(Duration::from_millis(2500), watch.message())
        .await
        .is_some_and(|it| it.is_err())
}

#[test]
fn a_changed_crl_or_ca_ends_the_streams_of_those_it_shuts_out() {
    block_on(async {
        let (mut first, mut second) = (Authority::new(40), Authority::new(41));
        let guarded = Guarded::start("revoked-clients", &[&first, &second], &[]).await;
        let mut revoked = guarded.watch(&first.issue_numbered(1001, "a", &[])).await;
        let mut innocent = guarded.watch(&first.issue_numbered(1002, "b", &[])).await;
        let mut distrusted = guarded.watch(&second.issue_numbered(1003, "c", &[])).await;
        guarded.write("crl", first.revoke(&[1001]));
        assert!(ends(&mut revoked).await);
        // A bundle that is being rewritten.
        guarded.write("ca", &first.certificate);
        TestRuntime::sleep(Duration::from_millis(900)).await;
        guarded.write("ca", format!("{}{}", second.certificate, first.certificate));
        assert!(!ends(&mut distrusted).await);
        // One bad file does not hold back the other.
        guarded.write("crl", "unreadable");
        guarded.write("ca", &first.certificate);
        assert!(ends(&mut distrusted).await);
        assert!(!ends(&mut innocent).await);
        drop(innocent);
        guarded.stop().await;
    });
}

#[test]
fn a_plain_port_for_http_serves_no_keys_beside_one_that_needs_certificates() {
    block_on(async {
        let address = format!("127.0.0.1:{}", TestNet::free_port());
        let flags = [&format!("--listen-client-http-urls=http://{address}"), "--enable-v2"];
        let status = async |route| http1(&address, route).await[9..12].to_owned();
        let grpc_code = async || {
            let channel =
                GrpcChannel::connect::<TestRuntime>(&TestNet, &address).await.expect("a connection");
            refusal(KvClient::new(channel).put(put("a", "b")).await).0
        };
        let routes = ["GET /health", "POST /v3/maintenance/status", "GET /v2/keys/"];
        let guarded = Guarded::start("http-port", &[&Authority::new(42)], &flags).await;
        assert_eq!(futures_util::future::join_all(routes.map(&status)).await, ["200", "403", "403"]);
        assert_eq!(grpc_code().await, Code::Unimplemented);
        guarded.stop().await;
        let open = start("open-http-port", &flags).await;
        assert_eq!(futures_util::future::join_all(routes.map(&status)).await, ["200"; 3]);
        assert_eq!(grpc_code().await, Code::Unimplemented);
        open.stop().await;
    });
}
