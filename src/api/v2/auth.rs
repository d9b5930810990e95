//! `/v2/auth`: users, roles, and whether they are in force.

use std::sync::Arc;

use serde_json::Value;

use super::request::{Call, field, strings};
use super::response::{Refused, Served, json, message, of_cluster, refused};
use super::tokens::{Tokens, line, list, literal, object, some, text};
use super::tracking::note_auth_change;
use crate::runtime::Runtime;
use crate::state::v2::{Access, AuthChange, List, Permissions, Reply, Role, User};

/// What `convert` makes of each item of a list in `owner`, which is not copied.
fn each<T, U, F: FnMut(&str) -> U>(
    owner: Arc<T>,
    items: fn(&T) -> &List,
    mut convert: F,
) -> Option<impl Iterator<Item = U> + use<T, U, F>> {
    let length = items(&owner).as_ref()?.len();
    Some((0..length).map(move |at| convert(&items(&owner).as_deref().unwrap_or_default()[at])))
}

fn role_tokens(role: Arc<Role>) -> Tokens {
    let read = list(each(role.clone(), |role| &role.permissions.read, text));
    let write = list(each(role.clone(), |role| &role.permissions.write, text));
    let keys = object([("read", read), ("write", write)]);
    object([("role", text(&role.name)), ("permissions", object([("kv", keys)]))])
}

/// With those of its roles that exist.
fn user_tokens(user: Arc<User>, access: Access) -> Tokens {
    let name = ("user", text(&user.name));
    let roles = each(user, |user| &user.roles, move |name| access.role(name).ok());
    let roles = some(roles.into_iter().flatten().flatten().map(role_tokens));
    object([name].into_iter().chain(roles.map(|roles| ("roles", list(Some(roles))))))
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
        Reply::Role { role, is_created } => line(&call.session, status(is_created), role_tokens(role.into())),
        Reply::User { user, is_created } => {
            let (name, roles) = (text(&user.name), list(each(Arc::new(user), |user| &user.roles, text)));
            line(&call.session, status(is_created), object([("user", name), ("roles", roles)]))
        }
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
    let served = match method {
        "PUT" => put(&mut call, ("User", name), parse_user).await,
        "DELETE" => execute(&call, AuthChange::DeleteUser(name.to_owned()), None).await,
        _ if name.is_empty() => {
            let users = access.clone().into_users().map(move |user| user_tokens(user, access.clone()));
            line(&call.session, 200, object([("users", list(some(users)))]))
        }
        _ => {
            let with_all_roles = |user: Arc<User>| {
                user.roles.iter().flatten().try_for_each(|role| access.role(role).map(drop))?;
                Ok(user)
            };
            let user = access.user(name).and_then(with_all_roles).map_err(refused);
            user.and_then(|user| line(&call.session, 200, user_tokens(user, access)))
        }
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
            line(&call.session, 200, object([("roles", list(Some(access.into_roles().map(role_tokens))))]))
        }
        _ => access.role(name).map_err(refused).and_then(|role| line(&call.session, 200, role_tokens(role))),
    };
    of_cluster(&call.session, served)
}

pub(super) async fn enable<R: Runtime>(call: Call<R>) -> Served {
    let served = match call.allow("GET,PUT,DELETE")? {
        "GET" => {
            let is_enabled = if call.session.is_auth_enabled() { "true" } else { "false" };
            line(&call.session, 200, object([("enabled", literal(is_enabled))]))
        }
        method => {
            call.session.access(true).await.map_err(refused)?;
            execute(&call, AuthChange::Enable(method == "PUT"), None).await
        }
    };
    of_cluster(&call.session, served)
}
