//! etcdserverpb.Auth: users, roles and tokens (etcd:A1–A18).

use etched_proto::etcdserverpb as pb;
use tonic::{Request, Response, Status};

use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::sharing::Origin;
use crate::runtime::Runtime;
use crate::server::convert::{self, response_header};
use crate::server::grpc::metadata::{anonymous_context, context};
use crate::server::grpc::status::status;
use crate::types::{AuthCommand, KeyRange};

/// The Auth service of one member.
pub struct Auth<R: Runtime>(pub Node<R>);

impl<R: Runtime> Auth<R> {
    /// Changes users or roles. Returns the header of the response.
    async fn change<T>(&self, request: &Request<T>, command: AuthCommand) -> Result<Header, Status> {
        let context = context(&self.0, request.metadata()).await?;
        self.0.auth_change(command, context).await.map_err(status)
    }
}

#[tonic::async_trait]
impl<R: Runtime> pb::auth_server::Auth for Auth<R> {
    async fn auth_enable(
        &self,
        request: Request<pb::AuthEnableRequest>,
    ) -> Result<Response<pb::AuthEnableResponse>, Status> {
        let header = self.change(&request, AuthCommand::Enable).await?;
        Ok(Response::new(pb::AuthEnableResponse { header: Some(response_header(&header)) }))
    }

    async fn auth_disable(
        &self,
        request: Request<pb::AuthDisableRequest>,
    ) -> Result<Response<pb::AuthDisableResponse>, Status> {
        let header = self.change(&request, AuthCommand::Disable).await?;
        Ok(Response::new(pb::AuthDisableResponse { header: Some(response_header(&header)) }))
    }

    async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Result<Response<pb::AuthStatusResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (enabled, auth_revision, header) = self.0.auth_status(context).await.map_err(status)?;
        Ok(Response::new(pb::AuthStatusResponse {
            header: Some(response_header(&header)),
            enabled,
            auth_revision,
        }))
    }

    /// A token is ignored: a client that logs in again may still send its expired one.
    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        let connection = request.extensions().get().map_or(0, |origin: &Origin| origin.connection);
        let context = RequestContext { connection, ..anonymous_context(&self.0, request.metadata())? };
        let pb::AuthenticateRequest { name, password } = request.into_inner();
        let (token, header) = self.0.authenticate(name, password, context).await.map_err(status)?;
        Ok(Response::new(pb::AuthenticateResponse { header: Some(response_header(&header)), token }))
    }

    async fn user_add(
        &self,
        request: Request<pb::AuthUserAddRequest>,
    ) -> Result<Response<pb::AuthUserAddResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let given = request.into_inner();
        let password = match given.options {
            Some(options) if options.no_password => None,
            _ => Some(convert::password_of_new_user(given.password, &given.hashed_password).map_err(status)?),
        };
        let header = self.0.user_add(given.name, password, context).await.map_err(status)?;
        Ok(Response::new(pb::AuthUserAddResponse { header: Some(response_header(&header)) }))
    }

    async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Result<Response<pb::AuthUserGetResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (roles, header) = self.0.user_get(&request.get_ref().name, context).await.map_err(status)?;
        Ok(Response::new(pb::AuthUserGetResponse { header: Some(response_header(&header)), roles }))
    }

    async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Result<Response<pb::AuthUserListResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (users, header) = self.0.user_list(context).await.map_err(status)?;
        Ok(Response::new(pb::AuthUserListResponse { header: Some(response_header(&header)), users }))
    }

    async fn user_change_password(
        &self,
        request: Request<pb::AuthUserChangePasswordRequest>,
    ) -> Result<Response<pb::AuthUserChangePasswordResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let pb::AuthUserChangePasswordRequest { name, password, hashed_password } = request.into_inner();
        let password = convert::changed_password(password, &hashed_password).map_err(status)?;
        let header = self.0.user_change_password(name, password, context).await.map_err(status)?;
        Ok(Response::new(pb::AuthUserChangePasswordResponse { header: Some(response_header(&header)) }))
    }

    async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Result<Response<pb::AuthRoleGetResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (permissions, header) =
            self.0.role_get(&request.get_ref().role, context).await.map_err(status)?;
        let perm = convert::role_permissions(permissions);
        Ok(Response::new(pb::AuthRoleGetResponse { header: Some(response_header(&header)), perm }))
    }

    async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Result<Response<pb::AuthRoleListResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (roles, header) = self.0.role_list(context).await.map_err(status)?;
        Ok(Response::new(pb::AuthRoleListResponse { header: Some(response_header(&header)), roles }))
    }

    async fn user_delete(
        &self,
        request: Request<pb::AuthUserDeleteRequest>,
    ) -> Result<Response<pb::AuthUserDeleteResponse>, Status> {
        let command = AuthCommand::UserDelete { name: request.get_ref().name.clone() };
        let header = self.change(&request, command).await?;
        Ok(Response::new(pb::AuthUserDeleteResponse { header: Some(response_header(&header)) }))
    }

    async fn user_grant_role(
        &self,
        request: Request<pb::AuthUserGrantRoleRequest>,
    ) -> Result<Response<pb::AuthUserGrantRoleResponse>, Status> {
        let pb::AuthUserGrantRoleRequest { user, role } = request.get_ref().clone();
        let header = self.change(&request, AuthCommand::UserGrantRole { user, role }).await?;
        Ok(Response::new(pb::AuthUserGrantRoleResponse { header: Some(response_header(&header)) }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<pb::AuthUserRevokeRoleRequest>,
    ) -> Result<Response<pb::AuthUserRevokeRoleResponse>, Status> {
        let pb::AuthUserRevokeRoleRequest { name: user, role } = request.get_ref().clone();
        let header = self.change(&request, AuthCommand::UserRevokeRole { user, role }).await?;
        Ok(Response::new(pb::AuthUserRevokeRoleResponse { header: Some(response_header(&header)) }))
    }

    async fn role_add(
        &self,
        request: Request<pb::AuthRoleAddRequest>,
    ) -> Result<Response<pb::AuthRoleAddResponse>, Status> {
        let command = AuthCommand::RoleAdd { name: request.get_ref().name.clone() };
        let header = self.change(&request, command).await?;
        Ok(Response::new(pb::AuthRoleAddResponse { header: Some(response_header(&header)) }))
    }

    async fn role_delete(
        &self,
        request: Request<pb::AuthRoleDeleteRequest>,
    ) -> Result<Response<pb::AuthRoleDeleteResponse>, Status> {
        let command = AuthCommand::RoleDelete { name: request.get_ref().role.clone() };
        let header = self.change(&request, command).await?;
        Ok(Response::new(pb::AuthRoleDeleteResponse { header: Some(response_header(&header)) }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<pb::AuthRoleGrantPermissionRequest>,
    ) -> Result<Response<pb::AuthRoleGrantPermissionResponse>, Status> {
        mutant!(PermissionBeforeMetadata => convert::permission(request.get_ref().perm.as_ref()).map_err(status)?;);
        let context = context(&self.0, request.metadata()).await?;
        let permission = convert::permission(request.get_ref().perm.as_ref()).map_err(status)?;
        let command = AuthCommand::RoleGrantPermission { role: request.get_ref().name.clone(), permission };
        let header = self.0.auth_change(command, context).await.map_err(status)?;
        Ok(Response::new(pb::AuthRoleGrantPermissionResponse { header: Some(response_header(&header)) }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<pb::AuthRoleRevokePermissionRequest>,
    ) -> Result<Response<pb::AuthRoleRevokePermissionResponse>, Status> {
        let pb::AuthRoleRevokePermissionRequest { role, key, range_end } = request.get_ref().clone();
        let command = AuthCommand::RoleRevokePermission { role, range: KeyRange::new(key, range_end) };
        let header = self.change(&request, command).await?;
        Ok(Response::new(pb::AuthRoleRevokePermissionResponse { header: Some(response_header(&header)) }))
    }
}
