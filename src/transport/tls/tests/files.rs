//! Files with several revocation lists or CAs, however they were put together, and damaged ones.

use super::*;
use crate::transport::tls::x509::{Pool, Revoked};
use crate::transport::tls::{expiries, file_conditions};

/// Two blocks of PEM in one file, in several ways.
fn joined(one: &str, two: &str) -> Vec<String> {
    let key = Authority::new(1).issue("other", &[]).key;
    vec![
        format!("{one}{two}"),
        format!("{one}{two}").replace('\n', "\r\n"),
        format!("{one}{two}").replace('\n', " \n\n"),
        format!("\u{feff}{one}\u{feff}{two}"),
        format!("{}{}", one.trim_end(), two.trim_end()),
        format!("0 Zürich\n{one}\n-----\n\tIssuer: CN = two\n{key}{two}the end"),
    ]
}

#[test]
fn every_list_in_a_file_counts() {
    let mut authority = Authority::new(1);
    let issued = [2, 200, 300].map(|serial| authority.issue_numbered(serial, "a", &[]).certificate).concat();
    let (clients, _) = Pool::read(issued.as_bytes());
    let (one, two) = (authority.revoke(&[2]), authority.revoke(&[7, 200]));
    let (first, second) = (pem("X509 CRL", &one), pem("X509 CRL", &two));
    let mut files: Vec<_> = joined(&first, &second).into_iter().map(String::into_bytes).collect();
    files.extend([
        [&one[..], &authority.revoke(&[]), &two].concat(),
        [&one[..], b"\r\n", &two, b"\n"].concat(),
        [&one, second.as_bytes()].concat(),
        [first.as_bytes(), authority.certificate.as_bytes(), &two].concat(),
        pem("CRL", &[one, two].concat()).into_bytes(),
    ]);
    for (number, file) in files.iter().enumerate() {
        let revoked = Revoked::read(file).unwrap_or_else(|fault| panic!("file {number}: {fault}"));
        let verdicts: Vec<_> = clients.certificates().iter().map(|one| revoked.contains(one)).collect();
        assert_eq!(verdicts, [true, true, false], "file {number}");
    }
}

#[test]
fn a_damaged_list_is_an_error_beside_a_good_one() {
    let der = Authority::new(1).revoke(&[2]);
    let text = pem("X509 CRL", &der);
    let without_markers: String = text.split_inclusive('\n').filter(|line| !line.starts_with('-')).collect();
    let mut damaged = Vec::from(
        [
            without_markers,
            text.replace("-----BEGIN", " -----BEGIN"),
            text.replace("\nM", "\n!"),
            text.replace('\n', " "),
            pem("X509 CRL", &der[..50]),
            pem("X509 CRL", &[&der, &der[..50]].concat()),
            pem("PKCS7", b"may hold lists"),
        ]
        .map(String::into_bytes),
    );
    damaged.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
    damaged.extend((1..der.len()).map(|length| der[..length].to_vec()));
    // Five dashes alone may be a separator.
    damaged.extend((6..text.len() - 1).map(|length| text.as_bytes()[..length].to_vec()));
    for bad in &damaged {
        for good in [text.as_bytes(), &der] {
            assert!(Revoked::read(&[good, bad].concat()).is_err(), "last: {}", bad.escape_ascii());
            assert!(Revoked::read(&[bad, good].concat()).is_err(), "first: {}", bad.escape_ascii());
        }
    }
    for file in ["", "text", &Authority::new(1).certificate] {
        assert!(Revoked::read(file.as_bytes()).is_err(), "{file}");
    }
}

#[test]
fn nobody_connects_while_the_lists_are_unreadable() {
    let (folder, mut authority) = (Folder::new("unreadable"), Authority::new(1));
    let alice = authority.issue("alice", &[]);
    let mut settings = folder.settings("server", &authority.issue("server", &["127.0.0.1"]), &authority);
    let list = folder.write("list", authority.revoke(&[]));
    settings.revocation_list = Some(list.clone());
    let (server, client) = (net(settings), net(folder.settings("alice", &alice, &authority)));
    block_on(async {
        folder.write("list", &authority.revoke(&[alice.serial])[..90]);
        for _ in 0..2 {
            assert!(refusal(connect(&server, &client).await).contains("no DER or PEM CRL"));
        }
        std::fs::remove_file(&list.path).expect("removed");
        assert!(refusal(connect(&server, &client).await).contains("does not exist"));
        folder.write("list", authority.revoke(&[]));
        folder.write("server.key", "");
        folder.write("server.ca", "");
        assert!(connect(&server, &client).await.1.is_ok(), "the previous key and CA stay in use");
        folder.write("list", authority.revoke(&[alice.serial]));
        let (accepted, received) = connect(&server, &client).await;
        assert_eq!(
            accepted.expect_err("refused").to_string(),
            "certificate 'CN=alice' (serial 0x2) is revoked"
        );
        assert!(received.is_err());
    });
}

#[test]
fn every_ca_in_a_bundle_counts_unless_it_is_commented_out() {
    let [one, two] = [1, 2].map(|number| Authority::new(number).certificate);
    let count = |file: &str| {
        let (pool, fault) = Pool::read(file.as_bytes());
        assert_eq!(fault, None, "{file}");
        pool.certificates().len()
    };
    for file in joined(&one, &two) {
        assert_eq!(count(&file), 2, "{file}");
    }
    assert_eq!(count(&format!("# {one}{two}")), 1);
}

#[test]
fn a_damaged_ca_stops_the_start_and_does_not_keep_a_removed_one_trusted() {
    let (folder, mut authority) = (Folder::new("bundle"), Authority::new(1));
    let client = net(folder.settings("alice", &authority.issue("alice", &[]), &authority));
    let next = Authority::new(2).certificate;
    for damaged in [pem("CERTIFICATE", b"damaged"), next[..100].to_owned()] {
        let settings = folder.settings("server", &authority.issue("server", &["127.0.0.1"]), &authority);
        let server = net(settings.clone());
        folder.write("server.ca", format!("{next}{damaged}"));
        assert!(refusal(block_on(connect(&server, &client))).contains("unknown CA"));
        let error = SecureNet::<OsRuntime>::new(OsNet, settings).err().expect("no start");
        assert!(error.0.contains("server.ca: PEM block 2"), "{error}");
    }
}

#[test]
fn the_expiry_is_that_of_the_certificate_in_use() {
    let (folder, mut authority) = (Folder::new("in-use"), Authority::new(1));
    let settings = folder.settings("server", &authority.issue_until("server", &[], 2100), &authority);
    let file = settings.certificate.clone().expect("given").certificate;
    let nets = [net(settings)];
    let last = || expiries(std::slice::from_ref(&file), &nets)[0].validity.1;
    let is_usable = || file_conditions(&nets).iter().all(|(_, is_usable)| *is_usable);
    let (before, renewed) = (last(), authority.issue_until("server", &[], 2200));
    folder.write("server.pem", &renewed.certificate);
    assert_eq!(last(), before, "the key is still the old one");
    assert!(!is_usable(), "a restart would fail");
    folder.write("server.key", &renewed.key);
    assert!(last() > before && is_usable());
}

#[test]
fn every_part_of_a_chain_has_an_expiry() {
    let (folder, mut authority) = (Folder::new("chain-expiry"), Authority::new(1));
    let mut issued = authority.issue_until("server", &[], 2300);
    let until = |serial: u64, year| {
        // The serial number decides the key.
        let mut authority = Authority::new(2);
        authority.issue_numbered(serial - 1, "before", &[]);
        authority.issue_until("ca", &[], year).certificate
    };
    issued.certificate += &[until(5, 2250), until(6, 2200)].concat();
    let mut settings = folder.settings("server", &issued, &authority);
    // The first of these has been renewed.
    folder.write("server.ca", [until(7, 2050), until(7, 2400), until(8, 2100)].concat());
    settings.revocation_list = Some(folder.write("server.crl", authority.revoke(&[])));
    let files = Vec::from_iter(settings.certificates().cloned());
    let nets = [net(settings)];
    let years = || {
        let year = |seconds: i64| 1970 + (seconds + 2 * 86_400) / 31_556_952;
        Vec::from_iter(expiries(&files, &nets).iter().map(|it| (it.kind.name(), year(it.validity.1))))
    };
    assert_eq!(years(), [("leaf", 2300), ("intermediate", 2200), ("ca", 2100), ("crl", 4000)]);
    let usable = || Vec::from_iter(file_conditions(&nets).into_iter().map(|(_, is_usable)| is_usable));
    assert_eq!(usable(), [true; 3]);
    folder.write("server.ca", "damaged");
    folder.write("server.crl", "damaged");
    assert_eq!(usable(), [true, false, false]);
    assert_eq!(years()[2..], [("ca", 2100)], "the earlier CAs stay in use");
}
