//! The measured server process.

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::request_op::Request as Op;

pub use crate::single::Server;

pub const MIB: usize = 1 << 20;

impl Server {
    /// A line of `/proc/PID/status` in MiB.
    pub fn status_mib(&self, name: &str) -> usize {
        self.process.status(name).expect("it runs") as usize / 1024
    }

    /// Puts keys with `prefix`, with values of `bytes` in total.
    pub async fn fill(&self, prefix: &str, bytes: usize, value_bytes: usize) {
        let mut kv = KvClient::new(self.channel().await);
        let keys: Vec<usize> = (0..bytes / value_bytes).collect();
        let value = bytes::Bytes::from(vec![b'v'; value_bytes]);
        for part in keys.chunks((MIB / value_bytes).clamp(1, 128)) {
            let put = |n: &usize| pb::PutRequest {
                key: format!("{prefix}{n:09}").into(),
                value: value.clone(),
                ..Default::default()
            };
            let success =
                part.iter().map(|n| pb::RequestOp { request: Some(Op::RequestPut(put(n))) }).collect();
            kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("puts");
        }
    }
}
