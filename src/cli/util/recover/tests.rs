//! A cluster loses its quorum, and another one begins with what is left.

use std::path::PathBuf;

use crate::node::api::RequestContext;
use crate::node::{InitialMember, Node, NodeConfig};
use crate::os::OsHost;
use crate::tests::{TestDisk, TestNet, TestRuntime, block_on};
use crate::types::{KeyRange, PutRequest, RangeRequest};

struct Cluster {
    root: PathBuf,
    members: Vec<InitialMember>,
}

impl Cluster {
    fn new(name: &str, size: usize) -> Self {
        let root = std::env::temp_dir().join(format!("etched-recover-{}-{name}", std::process::id()));
        let _ = std::fs::remove_dir_all(&root);
        let member = |n| {
            let url = format!("http://127.0.0.1:{}", TestNet::free_port());
            InitialMember { name: format!("n{n}"), peer_urls: vec![url] }
        };
        Cluster { root, members: (0..size).map(member).collect() }
    }

    fn directory(&self, n: usize) -> String {
        self.root.join(format!("n{n}")).display().to_string()
    }

    async fn start(&self, n: usize) -> Node<TestRuntime> {
        let InitialMember { name, peer_urls } = &self.members[n];
        let listen_peer = vec![peer_urls[0].replace("http://", "")];
        let config = NodeConfig { listen_peer, ..NodeConfig::new(name, self.members.clone()) };
        let disk = TestDisk::at(&self.root.join(format!("n{n}/member")));
        Node::open(config, TestNet, disk).await.expect("the node opens")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.root);
    }
}

fn run(arguments: &[&str]) -> Result<String, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(super::run(&OsHost, crate::cli::util::parser::given("recover", arguments)))
}

async fn put(node: &Node<TestRuntime>, value: &'static [u8]) {
    let put = PutRequest { key: b"k"[..].into(), value: value.into(), ..PutRequest::default() };
    node.put(put, RequestContext::default()).await.expect("a put");
}

#[test]
fn a_new_cluster_begins_with_the_newest_log() {
    let lost = Cluster::new("lost", 3);
    block_on(async {
        let mut nodes = Vec::new();
        for n in 0..3 {
            nodes.push(lost.start(n).await);
        }
        put(&nodes[0], b"1").await;
        nodes.pop().expect("the last").stop().await;
        put(&nodes[0], b"2").await;
        for node in nodes {
            node.stop().await;
        }
    });
    let [first, second, third] = [0, 1, 2].map(|n| lost.directory(n));
    let nowhere = lost.directory(9);
    let text = run(&[&nowhere, &first]).expect_err("no directory");
    assert!(text.contains("n9 is not a member's data directory"), "{text}");
    let text = run(&[&third, &first, &second]).expect("readable");
    assert!(
        text.contains("These members form a quorum") && !text.contains(&format!("newest is {third}")),
        "{text}"
    );
    let new = Cluster::new("new", 1);
    let (directory, url) = (new.directory(0), &new.members[0].peer_urls[0]);
    let member = [
        format!("--data-dir={directory}"),
        "--name=n0".to_owned(),
        format!("--initial-advertise-peer-urls={url}"),
        format!("--initial-cluster=n0={url}"),
    ];
    let text = run(&[&third, &first, &member[0], &member[1], &member[2], &member[3]]).expect("written");
    assert!(text.contains("was 3. The first start raises it"), "{text}");
    block_on(async {
        let node = new.start(0).await;
        let request = RangeRequest::newest(KeyRange::single(b"k"[..].to_vec()));
        let (response, header) = node.range(request, RequestContext::default()).await.expect("a read");
        assert_eq!(response.kvs[0].value(), b"2");
        assert!(header.revision > 1_000_000_000, "{header:?}");
        node.stop().await;
    });
    let text = run(&[&third, &second, "--data-dir", &directory]).expect_err("in use");
    assert!(text.contains("is not empty"), "{text}");
}

#[test]
fn a_single_member_may_lack_writes_and_raises_the_revision() {
    let lost = Cluster::new("single", 2);
    block_on(async {
        let nodes = [lost.start(0).await, lost.start(1).await];
        put(&nodes[0], b"1").await;
        for node in nodes {
            node.stop().await;
        }
    });
    for flags in [&["--name=a"][..], &["--truncate-log", "--data-dir=a"], &["--truncate-log", "other"]] {
        let text = run(&[&[lost.directory(1).as_str()], flags].concat()).expect_err("senseless");
        assert!(text.starts_with(flags[0].trim_end_matches("=a")), "{text}");
    }
    let text = run(&[&lost.directory(1), "--truncate-log"]).expect("intact");
    assert!(text.contains("Nothing was changed"), "{text}");
    let new = lost.directory(2);
    let text = run(&[&lost.directory(1), "--data-dir", &new]).expect("written");
    assert!(text.contains("Only 1 of 2 voters are present"), "{text}");
    assert!(text.contains("was 2. The first start raises it"), "{text}");
}
