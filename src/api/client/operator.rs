//! The calls of `etched util`. None has a timeout of its own.

use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use etched_proto::etcdserverpb::{
    AuthenticateRequest, SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
};
use etched_proto::etchedpb::insight_client::InsightClient;
use etched_proto::etchedpb::tenants_client::TenantsClient;
use etched_proto::etchedpb::{
    ActivityRequest, ActivityResponse, Allowance, HistoryRequest, HistoryResponse, ListRequest,
    SetLimitsRequest, SetQuotaRequest, UsageRequest, UsageResponse,
};
use etched_proto::health::HealthCheckRequest;
use etched_proto::health::health_client::HealthClient;
use futures_util::{Stream, TryStreamExt};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Request, Status};

use super::GrpcChannel;
use crate::types::Error;

pub(crate) type Token = MetadataValue<Ascii>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CallError {
    /// The server is etcd, a proxy, or a release without the method.
    Unimplemented,
    Known(Error),
    /// The server finds the request wrong, whatever its state.
    Invalid(String),
    /// The text may come from the server.
    Other(String),
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        match Error::from_text(status.message()) {
            Some(error) => CallError::Known(error),
            None if status.code() == Code::Unimplemented => CallError::Unimplemented,
            None if status.code() == Code::InvalidArgument => CallError::Invalid(status.message().to_owned()),
            None => CallError::Other(status.message().to_owned()),
        }
    }
}

#[derive(Clone)]
pub(crate) struct OperatorClient {
    pub channel: GrpcChannel,
    pub token: Option<Token>,
}

impl OperatorClient {
    /// Any server answers this at once, if only with an error.
    pub async fn ping(self) -> Result<(), CallError> {
        match HealthClient::new(self.channel).check(HealthCheckRequest::default()).await {
            Err(broken) if std::error::Error::source(&broken).is_some() => Err(broken.into()),
            _ => Ok(()),
        }
    }

    /// `None` while authentication is disabled.
    pub async fn log_in(self, name: String, password: String) -> Result<Option<Token>, CallError> {
        match AuthClient::new(self.channel)
            .authenticate(AuthenticateRequest { name, password })
            .await
            .map_err(CallError::from)
        {
            Ok(response) => Ok(response.into_inner().token.parse().ok()),
            Err(CallError::Known(Error::AuthNotEnabled)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub async fn status(self) -> Result<StatusResponse, CallError> {
        let request = self.request(StatusRequest {});
        Ok(MaintenanceClient::new(self.channel).status(request).await?.into_inner())
    }

    pub async fn usage(self, request: UsageRequest) -> Result<UsageResponse, CallError> {
        let request = self.request(request);
        Ok(InsightClient::new(self.channel).usage(request).await?.into_inner())
    }

    pub async fn activity(self, request: ActivityRequest) -> Result<ActivityResponse, CallError> {
        let request = self.request(request);
        Ok(InsightClient::new(self.channel).activity(request).await?.into_inner())
    }

    pub async fn history(self, request: HistoryRequest) -> Result<HistoryResponse, CallError> {
        let (request, client) = (self.request(request), InsightClient::new(self.channel));
        Ok(client.max_decoding_message_size(usize::MAX).history(request).await?.into_inner())
    }

    pub async fn set_quota(self, request: SetQuotaRequest) -> Result<(), CallError> {
        let request = self.request(request);
        Ok(TenantsClient::new(self.channel).set_quota(request).await.map(drop)?)
    }

    pub async fn set_limits(self, request: SetLimitsRequest) -> Result<(), CallError> {
        let request = self.request(request);
        Ok(TenantsClient::new(self.channel).set_limits(request).await.map(drop)?)
    }

    pub async fn allowances(self) -> Result<Vec<Allowance>, CallError> {
        let (request, client) = (self.request(ListRequest {}), TenantsClient::new(self.channel));
        Ok(client.max_decoding_message_size(usize::MAX).list(request).await?.into_inner().allowances)
    }

    pub async fn snapshot(
        self,
    ) -> Result<impl Stream<Item = Result<SnapshotResponse, CallError>> + Unpin, CallError> {
        let request = self.request(SnapshotRequest {});
        Ok(MaintenanceClient::new(self.channel).snapshot(request).await?.into_inner().err_into())
    }

    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }
}
