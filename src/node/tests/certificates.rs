//! Members that know each other by certificate.

use std::path::Path;

use etched_testkit::certificates::{Authority, Issued};

use super::*;
use crate::transport::tls::{CertificateFiles, FileFlag, TlsSettings};

/// Writes the files into `folder`, and returns the settings of a member with this certificate.
fn settings(folder: &Path, name: &str, issued: &Issued, authority: &Authority) -> TlsSettings {
    std::fs::create_dir_all(folder).expect("a folder");
    let write = |kind: &str, text: &str| {
        let path = folder.join(format!("{name}.{kind}"));
        std::fs::write(&path, text).expect("a file");
        FileFlag { flag: "peer-cert-file", path: path.display().to_string() }
    };
    let (certificate, key) = (write("pem", &issued.certificate), write("key", &issued.key));
    TlsSettings {
        certificate: Some(CertificateFiles { certificate, key }),
        trusted_ca: Some(write("ca", &authority.certificate)),
        client_cert_auth: true,
        checks_address: true,
        ..TlsSettings::default()
    }
}

fn use_https(config: &mut NodeConfig) {
    config.listen_peer[0].insert_str(0, "https://");
    for member in &mut config.initial_cluster {
        member.peer_urls[0] = member.peer_urls[0].replace("http://", "https://");
    }
}

/// The revoked member has no list, so it would go on with any connection, whoever has dialled it.
#[test]
fn a_revoked_member_loses_its_connections_and_gets_no_new_ones() {
    block_on(async {
        let (mut cluster, mut authority) = (Cluster::new("revoked", 3), Authority::new(32));
        let issued = [(); 3].map(|()| authority.issue("member", &["127.0.0.1"]));
        let path = cluster.root.join("list").display().to_string();
        for (n, config) in cluster.configs.iter_mut().enumerate() {
            config.peer_tls = settings(&cluster.root, &config.name, &issued[n], &authority);
            config.peer_tls.revocation_list =
                (n < 2).then(|| FileFlag { flag: "peer-crl-file", path: path.clone() });
            use_https(config);
        }
        let revoke = async |list: Vec<u8>| {
            std::fs::write(&path, list).expect("a file");
            TestRuntime::sleep(Duration::from_millis(1100)).await;
        };
        revoke(authority.revoke(&[])).await;
        let (first, second, third) = (cluster.start(0).await, cluster.start(1).await, cluster.start(2).await);
        third.put(put("a", "before"), RequestContext::default()).await.expect("a put");
        revoke(b"unreadable".to_vec()).await;
        third.put(put("a", "meanwhile"), RequestContext::default()).await.expect("open connections stay");
        revoke(authority.revoke(&[issued[2].serial])).await;
        let revision = third.view().revision();
        // It may have led.
        TestRuntime::sleep(Duration::from_secs(3)).await;
        first.put(put("a", "secret"), RequestContext::default()).await.expect("a quorum of two");
        third.put(put("a", "forged"), RequestContext::default()).await.expect_err("it is shut out");
        TestRuntime::sleep(Duration::from_secs(10)).await;
        assert_eq!(third.view().revision(), revision);
        assert_eq!(get(&second, "a").await.as_deref(), Some(b"secret".as_slice()));
        revoke(authority.revoke(&[])).await;
        assert_eq!(get(&third, "a").await.as_deref(), Some(b"secret".as_slice()));
        for node in [first, second, third] {
            node.stop().await;
        }
    });
}

#[test]
fn a_member_whose_ca_is_dropped_loses_its_connections() {
    block_on(async {
        let mut cluster = Cluster::new("distrusted", 3);
        let (mut kept, mut dropped) = (Authority::new(33), Authority::new(34));
        let (both, root) = (format!("{}{}", kept.certificate, dropped.certificate), cluster.root.clone());
        let trust =
            |n: usize, bundle: &str| std::fs::write(root.join(format!("n{n}.ca")), bundle).expect("a file");
        for (n, config) in cluster.configs.iter_mut().enumerate() {
            let issued = if n == 2 { &mut dropped } else { &mut kept }.issue("member", &["127.0.0.1"]);
            config.peer_tls = settings(&root, &config.name, &issued, &kept);
            trust(n, &both);
            use_https(config);
        }
        let (first, second, third) = (cluster.start(0).await, cluster.start(1).await, cluster.start(2).await);
        third.put(put("a", "before"), RequestContext::default()).await.expect("a put");
        (0..2).for_each(|n| trust(n, &kept.certificate));
        // It may have led.
        TestRuntime::sleep(Duration::from_secs(6)).await;
        let revision = third.view().revision();
        first.put(put("a", "secret"), RequestContext::default()).await.expect("a quorum of two");
        TestRuntime::sleep(Duration::from_secs(2)).await;
        assert_eq!(third.view().revision(), revision);
        for node in [first, second, third] {
            node.stop().await;
        }
    });
}

#[test]
fn members_exchange_messages_over_tls_and_exclude_others() {
    block_on(async {
        let mut cluster = Cluster::new("certificates", 3);
        let (mut authority, mut other) = (Authority::new(30), Authority::new(31));
        for config in &mut cluster.configs {
            let issued = authority.issue("member", &["127.0.0.1"]);
            config.peer_tls = settings(&cluster.root, &config.name, &issued, &authority);
            use_https(config);
        }
        let (first, second) = (cluster.start(0).await, cluster.start(1).await);
        cluster.found_without_third([&first, &second]).await;
        settings(&cluster.root, "n2", &other.issue("member", &["127.0.0.1"]), &authority);
        let excluded = cluster.start(2).await;
        TestRuntime::sleep(Duration::from_secs(3)).await;
        first.put(put("a", "b"), RequestContext::default()).await.expect("a quorum of two");
        assert_eq!(get(&second, "a").await.as_deref(), Some(b"b".as_slice()));
        assert_eq!(excluded.inspect_status().0.leader, 0, "the third member has no valid certificate");
        assert_eq!(excluded.view().revision(), 1);
        // The member reads its new certificate with the next handshake.
        let issued = authority.issue("member", &["127.0.0.1"]);
        settings(&cluster.root, "n2", &issued, &authority);
        assert_eq!(get(&excluded, "a").await.as_deref(), Some(b"b".as_slice()));
        for node in [first, second, excluded] {
            node.stop().await;
        }
    });
}
