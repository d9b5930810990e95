//! `/v2/auth`: users, roles, and whether they are in force.

use serde_json::Value;

use super::json::Json;
use super::request::{Call, field, strings};
use super::response::{Refused, Served, json, message, of_cluster, refused};
use super::tracking::note_auth_change;
use crate::runtime::Runtime;
use crate::v2::{Access, AuthChange, Permissions, Reply, Role, User};

fn write_role(json: &mut Json, Role { name, permissions }: Role) {
    json.object(|json| {
        json.field("role").string(name);
        json.field("permissions").object(|json| {
            json.field("kv").object(|json| {
                json.field("read").list(permissions.read, Json::string);
                json.field("write").list(permissions.write, Json::string);
            });
        });
    });
}

fn write_user(json: &mut Json, name: &str, roles: Vec<Role>) {
    json.object(|json| {
        json.field("user").string(name);
        if !roles.is_empty() {
            json.field("roles").list(Some(roles), write_role);
        }
    });
}

fn line(status: u16, write: impl FnOnce(&mut Json)) -> Served {
    let mut body = Json::default();
    write(&mut body);
    Ok(json(status, body.line()))
}

/// Checks the path, the method and the client, in etcd's order.
async fn admit<R: Runtime>(call: &Call<R>, name: &str) -> Result<(&'static str, Access), Refused> {
    if name.contains('/') {
        return Err(message(400, "Invalid path"));
    }
    let method = call.allow(if name.is_empty() { "GET" } else { "GET,PUT,DELETE" })?;
    Ok((method, call.session.access(method != "GET").await.map_err(refused)?))
}

/// A change with its password, or a refusal. `None` for a body with the wrong types.
type Parsed = Option<Result<(AuthChange, Option<String>), &'static str>>;

/// Executes what `parse` makes of the body.
async fn put<R: Runtime>(
    call: &mut Call<R>,
    (kind, name): (&str, &str),
    parse: fn(&Value, String) -> Parsed,
) -> Served {
    let (body, _charge) = call.read_json().await.map_err(refused)?;
    call.session.node().note_password();
    let parsed = body.ok().filter(|body| body.is_object() || body.is_null()).and_then(|body| {
        let named: Option<String> = serde_json::from_value(field(&body, kind).clone()).ok()?;
        Some((parse(&body, name.to_owned())?, named))
    });
    let (parsed, named) = parsed.ok_or_else(|| message(400, "Invalid JSON in request body."))?;
    if named.as_deref() != Some(name) {
        return Err(message(400, &format!("{kind} JSON name does not match the name in the URL")));
    }
    let (change, password) = parsed.map_err(|fault| message(400, fault))?;
    execute(call, change, password).await
}

async fn execute<R: Runtime>(call: &Call<R>, change: AuthChange, password: Option<String>) -> Served {
    note_auth_change(call.session.node(), &change, password.is_some());
    let status = |is_created| if is_created { 201 } else { 200 };
    match call.session.change_auth(change, password).await.map_err(refused)? {
        Reply::Role { role, is_created } => line(status(is_created), |json| write_role(json, role)),
        Reply::User { user, is_created } => line(status(is_created), |json| {
            json.object(|json| {
                json.field("user").string(user.name);
                json.field("roles").list(user.roles, Json::string);
            });
        }),
        Reply::Done | Reply::Event(_) => Ok(json(200, String::new())),
    }
}

fn parse_user(body: &Value, name: String) -> Parsed {
    let password: Option<String> = serde_json::from_value(field(body, "password").clone()).ok()?;
    let list = |name| strings(field(body, name));
    let (roles, grant, revoke) =
        (list("roles")?, list("grant")?.unwrap_or_default(), list("revoke")?.unwrap_or_default());
    if roles.iter().flatten().next().is_some() && grant.len() + revoke.len() > 0 {
        return Some(Err("User JSON contains both roles and grant/revoke"));
    }
    let user = User { name, password_hash: Vec::new(), roles };
    Some(Ok((AuthChange::PutUser { user, grant, revoke }, password.filter(|password| !password.is_empty()))))
}

fn parse_role(body: &Value, name: String) -> Parsed {
    let is_object = |value: &&Value| value.is_object() || value.is_null();
    let part = |name| {
        let part = Some(field(body, name)).filter(is_object)?;
        let keys = Some(field(part, "kv")).filter(is_object)?;
        let permissions =
            Permissions { read: strings(field(keys, "read"))?, write: strings(field(keys, "write"))? };
        Some((!part.is_null()).then_some(permissions))
    };
    let (permissions, grant, revoke) =
        (part("permissions")?.unwrap_or_default(), part("grant")?, part("revoke")?);
    Some(match grant.iter().chain(&revoke).all(Permissions::is_empty) {
        true => Ok((AuthChange::AddRole(Role { name, permissions }), None)),
        false if permissions.is_empty() => Ok((AuthChange::UpdateRole { name, grant, revoke }, None)),
        false => Err("Role JSON contains both permissions and grant/revoke"),
    })
}

/// All users for an empty `name`.
pub(super) async fn users<R: Runtime>(mut call: Call<R>, name: &str) -> Served {
    let (method, access) = admit(&call, name).await?;
    let roles_of = |user: User| user.roles.into_iter().flatten().map(|role| access.role(&role));
    let served = match method {
        "PUT" => put(&mut call, ("User", name), parse_user).await,
        "DELETE" => execute(&call, AuthChange::DeleteUser(name.to_owned()), None).await,
        _ if name.is_empty() => {
            let users: Vec<User> = access.users().filter_map(|user| access.user(&user.name).ok()).collect();
            let write = |json: &mut Json, user: User| {
                write_user(json, &user.name.clone(), roles_of(user).flatten().collect())
            };
            line(200, |json| {
                json.object(|json| json.field("users").list(Some(users).filter(|it| !it.is_empty()), write))
            })
        }
        _ => (access.user(name).and_then(|user| roles_of(user).collect()).map_err(refused))
            .and_then(|roles| line(200, |json| write_user(json, name, roles))),
    };
    of_cluster(&call.session, served)
}

/// All roles for an empty `name`.
pub(super) async fn roles<R: Runtime>(mut call: Call<R>, name: &str) -> Served {
    let (method, access) = admit(&call, name).await?;
    let served = match method {
        "PUT" => put(&mut call, ("Role", name), parse_role).await,
        "DELETE" => execute(&call, AuthChange::DeleteRole(name.to_owned()), None).await,
        _ if name.is_empty() => {
            let roles = access.role_names().into_iter().filter_map(|name| access.role(name).ok());
            line(200, |json| json.object(|json| json.field("roles").list(Some(roles), write_role)))
        }
        _ => access.role(name).map_err(refused).and_then(|role| line(200, |json| write_role(json, role))),
    };
    of_cluster(&call.session, served)
}

pub(super) async fn enable<R: Runtime>(call: Call<R>) -> Served {
    let served = match call.allow("GET,PUT,DELETE")? {
        "GET" => line(200, |json| {
            json.object(|json| json.field("enabled").literal(call.session.is_auth_enabled()))
        }),
        method => {
            call.session.access(true).await.map_err(refused)?;
            execute(&call, AuthChange::Enable(method == "PUT"), None).await
        }
    };
    of_cluster(&call.session, served)
}
