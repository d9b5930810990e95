//! A connection to any one member of a cluster, for commands that make several requests.

use std::time::Duration;

use super::client::{Client, explain, explain_all};
use super::flags::Given;
use super::host::UtilHost;
use crate::api::client::{CallError, GrpcChannel, OperatorClient};
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock};
use crate::types::Error;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request is repeated, and the pause before each further attempt.
const PATIENCE: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Link<R: Runtime> {
    pub client: Client<R>,
    /// The index of an endpoint, and the connection to it.
    current: Mutex<(usize, GrpcChannel)>,
}

impl<R: Runtime> Link<R> {
    /// Connects to the first endpoint that responds. Errors: one line with the remedy.
    pub async fn open(host: &impl UtilHost<Runtime = R>, given: &Given) -> Result<Link<R>, String> {
        let (client, mut errors) = (Client::new(host, given, COMMAND_TIMEOUT).await?, Vec::new());
        for index in 0..client.endpoints.len() {
            match client.dial(&client.endpoints[index]).await {
                Ok(channel) => return Ok(Link { client, current: Mutex::new((index, channel)) }),
                Err(error) => errors.push(error),
            }
        }
        Err(explain_all(client.endpoints.iter().zip(&errors)))
    }

    /// Sends a request that may be repeated. While the cluster is unavailable or busy, tries the endpoints in turn.
    pub async fn call<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        send: impl Fn(OperatorClient) -> F,
    ) -> Result<T, CallError> {
        let (end, endpoints) = (R::now() + PATIENCE, &self.client.endpoints);
        loop {
            let (index, channel) = lock(&self.current).clone();
            match self.client.call(&channel, Duration::ZERO, &send).await {
                Err(CallError::Known(
                    Error::TooManyRequests | Error::ReadBudgetExhausted | Error::AuthOldRevision,
                )) if R::now() < end => {}
                Err(error) if is_unavailable(&error, endpoints.len()) && R::now() < end => {
                    let next = (index + 1) % endpoints.len();
                    let dialed = self.client.dial(&endpoints[next]).await;
                    *lock(&self.current) = (next, dialed.unwrap_or(channel));
                }
                result => return result,
            }
            R::sleep(RETRY_PAUSE).await;
        }
    }

    /// One printable line with the remedy.
    pub fn explain(&self, error: &CallError) -> String {
        explain(&self.client.endpoints[lock(&self.current).0], error)
    }
}

fn is_unavailable(error: &CallError, endpoints: usize) -> bool {
    match error {
        CallError::Other(_) => true,
        CallError::Known(Error::NotForLearner) => endpoints > 1,
        CallError::Known(error) => matches!(error, Error::NoLeader | Error::Stopped | Error::Timeout),
        CallError::Unimplemented | CallError::Invalid(_) => false,
    }
}
