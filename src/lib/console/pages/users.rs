//! Lists, creates and deletes SCRAM users, and changes their passwords.

use axum::response::Response;
use serde_json::json;

use crate::client::Mechanism;
use crate::console::error::{PageError, Result, Warnings};
use crate::console::request::PageRequest;
use crate::console::{render, table};
use crate::tools::admin::acls::USER_PREFIX;
use crate::tools::admin::users;
use crate::types::visible;

pub async fn list(request: &PageRequest) -> Result<Response> {
    let mut rows = Vec::new();
    let admin = request.console.client().await?.admin();
    for (name, credentials) in admin.describe_users(&[]).await? {
        if request.filter_matches(&name) {
            let credentials = Vec::from_iter(
                credentials?
                    .iter()
                    .map(|credential| (credential.mechanism.name(), credential.iterations)),
            );
            rows.push(json!({ "name": name, "credentials": credentials }));
        }
    }
    let total = rows.len();
    let (rows, pager) = table::arrange(request, rows, total)?;
    render::page(
        request,
        "users",
        json!({ "command": request.command("user list"), "users": rows, "pager": pager }),
    )
}

/// Shows the form for a new user, or with `name` for a new password.
pub async fn form(request: &PageRequest) -> Result<Response> {
    let command = match request.text("name") {
        "" => request.command("user create").arg("NAME"),
        name => request.command("user password").arg(name),
    };
    render::page(
        request,
        "user",
        json!({ "command": command, "mechanisms": Mechanism::ALL.map(Mechanism::name) }),
    )
}

pub async fn save(request: &PageRequest) -> Result<Response> {
    let is_new = !request.has("name");
    let user = if is_new { request.text("user").trim() } else { request.text("name") };
    let password = request.text("password");
    if user.is_empty() || (is_new && user.starts_with(USER_PREFIX)) {
        return Err(PageError::invalid(format!(
            "enter a user name, without the '{USER_PREFIX}' prefix of ACL principals"
        )));
    }

    let only = match request.text("mechanism") {
        "" => None,
        name => Some(
            Mechanism::of_name(name)
                .ok_or_else(|| PageError::invalid(format!("unknown SCRAM mechanism '{name}'")))?,
        ),
    };
    if request.has("preview") {
        let command =
            request.command(if is_new { "user create" } else { "user password" }).arg(user);
        return render::preview(command.flag("--mechanism", only.map_or("", Mechanism::name)));
    }

    if password.is_empty() || password != request.text("repeated") {
        return Err(PageError::invalid("enter the same password twice"));
    }
    let admin = request.console.dedicated_client().await?.admin();
    let shown = visible(user);
    let warnings = Warnings::default();
    // A broker with stale metadata could miss an existing user, whose password would then be
    // replaced.
    Box::pin(admin.catch_up()).await?;
    let existing = users::fetch_credentials(&admin, user).await?;
    if is_new && !existing.is_empty() {
        return Err(PageError::conflict(format!("user '{shown}' already exists")));
    }

    if !is_new && existing.is_empty() {
        return Err(PageError::not_found(format!("user '{shown}' does not exist")));
    }
    if !is_new {
        check_not_needed(request, user)?;
        let own = if is_own_user(request, user) { " This console is one of them." } else { "" };
        let question = format!(
            "Replace the password of '{shown}'? Clients with the old one cannot connect again.{own}"
        );
        if let Some(dialog) = render::unless_confirmed(request, &question) {
            return Ok(dialog);
        }
    }

    let credentials = users::new_credentials(&existing, only, None);
    if let Err(error) =
        Box::pin(users::set_password(&admin, user, &credentials, password, &warnings)).await
    {
        let mut error = PageError::from(error);
        error.message.extend(warnings.take().iter().map(|warning| format!("\n{warning}")));
        return Err(error);
    }

    render::done(
        format!("{} {shown}", if is_new { "Created user" } else { "Changed the password of" }),
        "/users".to_owned(),
    )
}

pub async fn delete(request: &PageRequest) -> Result<Response> {
    let user = request.text("name");
    let shown = visible(request.text("name"));
    if is_own_user(request, user) {
        return Err(PageError::conflict(format!(
            "cannot delete user '{shown}': the console is signed in as this user, and would be \
             locked out. Sign in as another user to delete it"
        )));
    }
    check_not_needed(request, user)?;
    let client = request.console.dedicated_client().await?;
    let admin = client.admin();
    let mut acls = Box::pin(users::orphaned_acls(&admin, user, None)).await?;
    Box::pin(users::keep_last_acls(&client, std::slice::from_mut(&mut acls))).await?;
    let mut listed = Vec::from_iter(acls.iter().map(|acl| visible(&acl.to_string())));
    // Brokers list ACLs in any order.
    listed.sort();
    let with_acls = if acls.is_empty() {
        String::new()
    } else {
        format!(" and its ACLs ({})", listed.join("; "))
    };
    let question = format!(
        "Delete user '{shown}'{with_acls}? Its clients cannot connect again. Its deny ACLs and \
         quotas are kept."
    );
    if let Some(dialog) = render::unless_confirmed(request, &question) {
        return Ok(dialog);
    }
    let deleted = Box::pin(users::delete(&admin, user, None, false)).await?;
    if deleted.is_empty() {
        return Err(PageError::not_found(format!("user '{shown}' does not exist")));
    }
    Box::pin(users::delete_acls(&admin, user, &acls)).await?;
    render::message(format!("Deleted user {shown}\n{}", request.command("user delete").arg(user)))
}

/// Fails for the user with which a local cluster's own commands sign in.
fn check_not_needed(request: &PageRequest, user: &str) -> Result<()> {
    let reason = request.console.config.local.as_ref().and_then(|home| home.needs_user(user));
    reason.map_or(Ok(()), |reason| Err(PageError::conflict(reason)))
}

fn is_own_user(request: &PageRequest, user: &str) -> bool {
    let security = &request.console.config.client.security;
    security.login && security.username == user
}
