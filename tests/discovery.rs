//! A new cluster whose members find each other in the registry of another cluster.

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::program::{Member, TempDir, run};
use etched_testkit::free_port;

/// Puts a key through the JSON gateway. Both texts are in base64.
fn put(member: &Member, key: &str, value: &str) {
    let body = format!("{{\"key\":\"{key}\",\"value\":\"{value}\"}}");
    let mut stream = TcpStream::connect(member.client_address).expect("a connection");
    let head = "POST /v3/kv/put HTTP/1.1\r\nhost: x\r\nconnection: close";
    write!(stream, "{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[test]
fn members_find_each_other_in_a_registry() {
    let folder = TempDir::new("registry");
    let registry = Member::start(&folder.path("registry"), &[]);
    let endpoints = format!("--discovery-endpoints={}", registry.client_address);
    let common = [endpoints.as_str(), "--discovery-token=new"];
    let ports = ["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];
    let refused = run(&[&common[..], &ports].concat(), &[], &folder.0);
    assert_eq!(refused.code, Some(1));
    assert!(refused.stderr.contains("etcdctl put /_etcd/registry/new/_config/size 3"), "{refused:?}");
    // "/_etcd/registry/new/_config/size" and "2".
    put(&registry, "L19ldGNkL3JlZ2lzdHJ5L25ldy9fY29uZmlnL3NpemU=", "Mg==");
    let start = |name: &str| {
        let url = format!("http://127.0.0.1:{}", free_port());
        let [name_flag, advertise, listen] = [
            format!("--name={name}"),
            format!("--initial-advertise-peer-urls={url}"),
            format!("--listen-peer-urls={url}"),
        ];
        Member::start(&folder.path(name), &[&common[..], &[&name_flag, &advertise, &listen]].concat())
    };
    let members: Vec<Member> = std::thread::scope(|scope| {
        let starting = ["a", "b"].map(|name| scope.spawn(move || start(name)));
        starting.into_iter().map(|one| one.join().expect("started")).collect()
    });
    // A member serves clients once both are there.
    put(&members[0], "YQ==", "MQ==");
    let late = run(&[&common[..], &ports, &["--name=c"]].concat(), &[], &folder.0);
    assert!(late.code == Some(1) && late.stderr.contains("the cluster is full"), "{late:?}");
    for member in members {
        let output = member.stop();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
