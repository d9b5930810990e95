//! etcdserverpb.Auth: users, roles and tokens (etcd:A1–A18). Long lists are not encoded on the connection's thread.

use etched_proto::etcdserverpb as pb;
use http::Response;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::convert::{self, response_header};
use crate::api::grpc::chunked_body::{List, list_response};
use crate::api::grpc::metadata::anonymous_context;
use crate::api::grpc::response::unary_response;
use crate::api::grpc::status::{status, unknown_method};
use crate::node::api::Header;
use crate::runtime::Runtime;
use crate::types::{AuthCommand, KeyRange};

/// Serves one request of the service.
pub async fn serve<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    match call.path().strip_prefix("/etcdserverpb.Auth/").unwrap_or_default() {
        "AuthStatus" => call.auth_status().await,
        "Authenticate" => call.authenticate().await,
        "UserAdd" => call.user_add().await,
        "UserChangePassword" => call.user_change_password().await,
        "RoleGrantPermission" => call.role_grant_permission().await,
        "UserGet" => call.user_get().await,
        "UserList" => call.user_list().await,
        "RoleGet" => call.role_get().await,
        "RoleList" => call.role_list().await,
        method => {
            let command = call.auth_command(method)?.ok_or_else(|| unknown_method(call.path()))?;
            call.node.auth_change(command, call.context().await?).await.map(changed).map_err(status)
        }
    }
}

/// The response to any change: all have only a header, in the same field.
fn changed(header: Header) -> Response<Body> {
    unary_response(&pb::AuthEnableResponse { header: shown(header) })
}

fn shown(header: Header) -> Option<pb::ResponseHeader> {
    Some(response_header(&header))
}

impl<R: Runtime> Call<'_, R> {
    /// `None` unless `method` is a change that needs no conversion.
    fn auth_command(&self, method: &str) -> Result<Option<AuthCommand>, Status> {
        Ok(Some(match method {
            "AuthEnable" => self.decode().map(|pb::AuthEnableRequest {}| AuthCommand::Enable)?,
            "AuthDisable" => self.decode().map(|pb::AuthDisableRequest {}| AuthCommand::Disable)?,
            "UserDelete" => {
                AuthCommand::UserDelete { name: self.decode::<pb::AuthUserDeleteRequest>()?.name }
            }
            "UserGrantRole" => {
                let pb::AuthUserGrantRoleRequest { user, role } = self.decode()?;
                AuthCommand::UserGrantRole { user, role }
            }
            "UserRevokeRole" => {
                let pb::AuthUserRevokeRoleRequest { name: user, role } = self.decode()?;
                AuthCommand::UserRevokeRole { user, role }
            }
            "RoleAdd" => AuthCommand::RoleAdd { name: self.decode::<pb::AuthRoleAddRequest>()?.name },
            "RoleDelete" => {
                AuthCommand::RoleDelete { name: self.decode::<pb::AuthRoleDeleteRequest>()?.role }
            }
            "RoleRevokePermission" => {
                let pb::AuthRoleRevokePermissionRequest { role, key, range_end } = self.decode()?;
                AuthCommand::RoleRevokePermission { role, range: KeyRange::new(key, range_end) }
            }
            _ => return Ok(None),
        }))
    }

    async fn auth_status(&self) -> Result<Response<Body>, Status> {
        let pb::AuthStatusRequest {} = self.decode()?;
        let (enabled, auth_revision, header) =
            self.node.auth_status(self.context().await?).await.map_err(status)?;
        Ok(unary_response(&pb::AuthStatusResponse { header: shown(header), enabled, auth_revision }))
    }

    async fn authenticate(&self) -> Result<Response<Body>, Status> {
        let pb::AuthenticateRequest { name, password } = self.decode()?;
        let context = self.on_connection(anonymous_context(self.node, &self.metadata)?);
        let (token, header) = self.node.authenticate(name, password, context).await.map_err(status)?;
        Ok(unary_response(&pb::AuthenticateResponse { header: shown(header), token }))
    }

    async fn user_add(&self) -> Result<Response<Body>, Status> {
        let given: pb::AuthUserAddRequest = self.decode()?;
        let context = self.context().await?;
        let password = match given.options {
            Some(options) if options.no_password => None,
            _ => Some(convert::password_of_new_user(given.password, &given.hashed_password).map_err(status)?),
        };
        self.node.user_add(given.name, password, context).await.map(changed).map_err(status)
    }

    async fn user_change_password(&self) -> Result<Response<Body>, Status> {
        let pb::AuthUserChangePasswordRequest { name, password, hashed_password } = self.decode()?;
        let context = self.context().await?;
        let password = convert::changed_password(password, &hashed_password).map_err(status)?;
        self.node.user_change_password(name, password, context).await.map(changed).map_err(status)
    }

    async fn role_grant_permission(&self) -> Result<Response<Body>, Status> {
        let pb::AuthRoleGrantPermissionRequest { name: role, perm } = self.decode()?;
        let context = self.context().await?;
        let permission = convert::permission(perm.as_ref()).map_err(status)?;
        let command = AuthCommand::RoleGrantPermission { role, permission };
        self.node.auth_change(command, context).await.map(changed).map_err(status)
    }

    async fn user_get(&self) -> Result<Response<Body>, Status> {
        let (pb::AuthUserGetRequest { name }, context) = (self.decode()?, self.context().await?);
        let encode = |roles, header| List::of(&pb::AuthUserGetResponse { header: shown(header), roles });
        list_response(self.node, context, self.node.user_get(&name, context, encode).await.map_err(status)?)
    }

    async fn user_list(&self) -> Result<Response<Body>, Status> {
        let (pb::AuthUserListRequest {}, context) = (self.decode()?, self.context().await?);
        let encode = |users, header| List::of(&pb::AuthUserListResponse { header: shown(header), users });
        list_response(self.node, context, self.node.user_list(context, encode).await.map_err(status)?)
    }

    async fn role_get(&self) -> Result<Response<Body>, Status> {
        let (pb::AuthRoleGetRequest { role }, context) = (self.decode()?, self.context().await?);
        let encode = |permissions, header| {
            let perm = convert::role_permissions(permissions);
            List::of(&pb::AuthRoleGetResponse { header: shown(header), perm })
        };
        list_response(self.node, context, self.node.role_get(&role, context, encode).await.map_err(status)?)
    }

    async fn role_list(&self) -> Result<Response<Body>, Status> {
        let (pb::AuthRoleListRequest {}, context) = (self.decode()?, self.context().await?);
        let encode = |roles, header| List::of(&pb::AuthRoleListResponse { header: shown(header), roles });
        list_response(self.node, context, self.node.role_list(context, encode).await.map_err(status)?)
    }
}
