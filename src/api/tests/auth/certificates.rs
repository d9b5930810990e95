//! Users by the common name of their client certificate (etcd:A16).

use etched_testkit::certificates::{Authority, Issued};

use super::*;
use crate::transport::tls::{CertificateFiles, FileFlag, SecureNet, TlsSettings};

/// Writes the files into `folder`, and returns the settings of a server or client with this certificate.
fn settings(folder: &std::path::Path, name: &str, issued: &Issued, authority: &Authority) -> TlsSettings {
    let write = |kind: &str, text: &str| {
        let path = folder.join(format!("{name}.{kind}"));
        std::fs::write(&path, text).expect("a file");
        FileFlag { flag: "cert-file", path: path.display().to_string() }
    };
    TlsSettings {
        certificate: Some(CertificateFiles {
            certificate: write("pem", &issued.certificate),
            key: write("key", &issued.key),
        }),
        trusted_ca: Some(write("ca", &authority.certificate)),
        client_cert_auth: true,
        protocols: &["h2"],
        ..TlsSettings::default()
    }
}

fn secure(settings: TlsSettings) -> SecureNet<TestRuntime> {
    SecureNet::new(TestNet, settings).expect("usable files")
}

#[test]
fn the_common_name_is_the_user_of_requests_without_a_token() {
    block_on(async {
        let member = start("common-name", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (mut authority, folder) = (Authority::new(20), member.data_dir.clone());
        let server = settings(&folder, "server", &authority.issue("server", &["127.0.0.1"]), &authority);
        let listener = secure(server).listen("https://127.0.0.1:0").await.expect("a port");
        let address = format!("https://{}", listener.local_address());
        let serving = serve(member.node.clone(), listener, ServerOptions::default(), None);
        let serving = TestRuntime::spawn("server", serving);
        let (mut clients, mut channels) = (Vec::new(), Vec::new());
        for name in ["ann", "nobody", ""] {
            let client = settings(&folder, name, &authority.issue(name, &[]), &authority);
            let channel = GrpcChannel::connect::<TestRuntime>(&secure(client), &address).await;
            let channel = channel.expect("a connection");
            clients.push(KvClient::new(channel.clone()));
            channels.push(channel);
        }
        let put = |key: &str| pb::PutRequest { key: key.to_string().into(), ..Default::default() };
        let [ann, nobody, unnamed] = &mut clients[..] else { panic!("three clients") };
        ann.put(put("a")).await.expect("permitted");
        assert_eq!(ann.put(put("x")).await.expect_err("not hers").message(), DENIED);
        assert_eq!(nobody.put(put("a")).await.expect_err("no such user").message(), DENIED);
        assert_eq!(unnamed.put(put("a")).await.expect_err("no name").message(), NO_USER);
        let token = login(&mut auth, "root").await;
        ann.put(with(&token, put("x"))).await.expect("the token counts, not the certificate");
        let mut forwarded = Request::new(put("a"));
        forwarded.metadata_mut().insert("grpcgateway-accept", "*/*".parse().expect("ascii"));
        assert_eq!(
            ann.put(forwarded).await.expect_err("the certificate is the gateway's").message(),
            NO_USER
        );
        let (mut leases, grant) =
            (LeaseClient::new(channels.remove(0)), pb::LeaseGrantRequest { id: 0, ttl: 60 });
        let id = leases.lease_grant(grant).await.expect("any user may").into_inner().id;
        let delete = pb::AuthUserDeleteRequest { name: "ann".into() };
        auth.user_delete(with(&token, delete)).await.expect("deleted");
        let keep_alive = futures_util::stream::iter([pb::LeaseKeepAliveRequest { id }]);
        let errors = [
            leases.lease_grant(grant).await.err(),
            leases.lease_revoke(pb::LeaseRevokeRequest { id }).await.err(),
            leases.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: false }).await.err(),
            leases.lease_leases(pb::LeaseLeasesRequest {}).await.err(),
            async { leases.lease_keep_alive(keep_alive).await?.into_inner().message().await }.await.err(),
        ];
        errors.iter().for_each(|error| assert_eq!(error.as_ref().map(tonic::Status::message), Some(DENIED)));
        drop((clients, channels, leases, auth));
        member.node.stop().await;
        serving.await.expect("the server ends with its node");
        member.stop().await;
    });
}
