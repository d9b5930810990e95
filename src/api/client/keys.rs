//! Keys of another etcd cluster, read and written as one of its users.

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::mvccpb;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Request, Status};

use super::{GrpcChannel, GrpcChannelError};
use crate::runtime::{Net, Runtime};

/// A connection to a cluster.
pub struct KeysClient {
    keys: KvClient<GrpcChannel>,
    /// `None` without a user.
    token: Option<MetadataValue<Ascii>>,
}

/// A key that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundKey {
    /// The key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
    /// The revision at which it was created.
    pub create_revision: i64,
}

/// The reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub enum KeysError {
    /// There is no connection, or the cluster is not available. Another attempt may succeed.
    Unavailable(String),
    /// The cluster refuses the request.
    Refused(String),
}

impl From<GrpcChannelError> for KeysError {
    fn from(error: GrpcChannelError) -> Self {
        KeysError::Unavailable(error.to_string())
    }
}

impl From<Status> for KeysError {
    fn from(status: Status) -> Self {
        let reason = status.message().to_owned();
        // A lost connection has the code Unknown.
        match status.code() {
            Code::Unavailable | Code::DeadlineExceeded | Code::Unknown => KeysError::Unavailable(reason),
            _ => KeysError::Refused(reason),
        }
    }
}

impl KeysClient {
    /// Connects to `address`, in the form that `net` accepts, and logs in if `user` has a name and a password. Has no
    /// timeout of its own.
    pub async fn connect<R: Runtime>(
        net: &impl Net,
        address: &str,
        user: Option<&(String, String)>,
    ) -> Result<KeysClient, KeysError> {
        let channel = GrpcChannel::connect::<R>(net, address).await?;
        let mut token = None;
        if let Some((name, password)) = user.cloned() {
            let login = pb::AuthenticateRequest { name, password };
            let response = AuthClient::new(channel.clone()).authenticate(login).await?;
            let parsed = response.into_inner().token.parse();
            token = Some(parsed.map_err(|_| KeysError::Refused("the token is not usable".to_owned()))?);
        }
        Ok(KeysClient { keys: KvClient::new(channel), token })
    }

    /// The keys from `first` on and before `end`, in order.
    pub async fn range(&mut self, first: &str, end: &str) -> Result<Vec<FoundKey>, KeysError> {
        let (key, range_end) = (first.to_owned().into(), end.to_owned().into());
        let request = self.request(pb::RangeRequest { key, range_end, ..Default::default() });
        let response = self.keys.range(request).await?;
        let found = |kv: mvccpb::KeyValue| FoundKey {
            key: kv.key.to_vec(),
            value: kv.value.to_vec(),
            create_revision: kv.create_revision,
        };
        Ok(response.into_inner().kvs.into_iter().map(found).collect())
    }

    /// Sets a key.
    pub async fn put(&mut self, key: &str, value: &str) -> Result<(), KeysError> {
        let (key, value) = (key.to_owned().into(), value.to_owned().into());
        let request = self.request(pb::PutRequest { key, value, ..Default::default() });
        self.keys.put(request).await?;
        Ok(())
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }
}
