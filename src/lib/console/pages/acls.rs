//! Lists, adds and removes ACLs.

use axum::response::Response;
use serde_json::{Value, json};

use crate::client::{Acl, AclOperation, CLUSTER_NAME, ErrorCode, Permission, ResourceKind};
use crate::console::error::{PageError, Result};
use crate::console::request::PageRequest;
use crate::console::{render, table};
use crate::records::text::count_of;
use crate::tools::admin::acls::{self, ANY};
use crate::types::visible;

/// The resource types that the form offers, with their flags in `klog acl add`.
const RESOURCES: [(ResourceKind, &str); 4] = [
    (ResourceKind::Topic, "--topic"),
    (ResourceKind::Group, "--group"),
    (ResourceKind::TransactionalId, "--txn-id"),
    (ResourceKind::Cluster, "--cluster"),
];

pub async fn list(request: &PageRequest) -> Result<Response> {
    let user = request.text("user");
    let command = request.command("acl list").flag("--user", user);
    let mut listed = match request.console.client().await?.admin().describe_acls().await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
            return render::page(request, "acls", json!({ "command": command }));
        }
        listed => listed?,
    };
    if !user.is_empty() {
        let principal = acls::principal_of(user);
        listed.retain(|acl| acls::applies_to_user(acl, &principal));
    }
    listed.retain(|acl| {
        request.filter_matches(&acl.rule.principal)
            || request.filter_matches(&acls::display_name(acl))
    });
    let (rows, pager) =
        table::arrange(request, listed.iter().map(describe).collect(), listed.len())?;
    render::page(
        request,
        "acls",
        json!({ "command": command, "has_authorizer": true, "acls": rows, "pager": pager }),
    )
}

fn describe(acl: &Acl) -> Value {
    json!({
        "id": id_of(acl),
        "sentence": acl.to_string(),
        "user": acls::user_of(acl),
        "permission": acl.rule.permission.name(),
        "operation": acl.rule.operation.name(),
        "resource": acl.kind.name(),
        "name": acls::display_name(acl),
        "host": acl.rule.host,
    })
}

/// Identifies an ACL by all of its fields.
fn id_of(Acl { kind, name, pattern, rule }: &Acl) -> String {
    json!([
        rule.principal,
        rule.host,
        rule.permission.name(),
        rule.operation.name(),
        kind.name(),
        pattern.name(),
        name
    ])
    .to_string()
}

pub async fn form(request: &PageRequest) -> Result<Response> {
    let resources = RESOURCES.map(|(kind, _)| {
        (kind.name(), Vec::from_iter(kind.operations().iter().map(|operation| operation.name())))
    });
    render::page(
        request,
        "acl_add",
        json!({ "command": request.command("acl add").arg("OPERATION"), "resources": resources }),
    )
}

pub async fn add(request: &PageRequest) -> Result<Response> {
    let known = RESOURCES.into_iter().find(|(kind, _)| kind.name() == request.text("resource"));
    let (kind, flag) = known.ok_or_else(|| PageError::invalid("select a resource type"))?;
    let is_cluster = kind == ResourceKind::Cluster;
    let user = request.text("user").trim();
    let name = if is_cluster { CLUSTER_NAME } else { request.text("name").trim() };
    if name.is_empty() {
        return Err(PageError::invalid(format!(
            "enter the name of a {}, a prefix followed by *, or * for all",
            kind.name()
        )));
    }

    let operations = selected_operations(request, kind)?;
    let permission = Permission::of_name(request.text("permission"))
        .ok_or_else(|| PageError::invalid("select allow or deny"))?;
    let host = request.text("host").trim();
    let added = acls::combine(
        &[acls::principal_of(user)],
        &[(kind, name)],
        &operations,
        if host.is_empty() { ANY } else { host },
        permission,
    )?;
    if request.has("preview") {
        let mut command = request.command("acl add");
        for operation in &operations {
            command = command.arg(operation.name());
        }
        let command = command
            .flag("--user", user)
            .flag(flag, if is_cluster { "" } else { name })
            .switch(flag, is_cluster);
        return render::preview(
            command.flag("--from", host).switch("--deny", permission == Permission::Deny),
        );
    }

    if permission == Permission::Deny
        && let Some(dialog) = render::unless_confirmed(request, &deny_question(&added))
    {
        return Ok(dialog);
    }

    let admin = request.console.dedicated_client().await?.admin();
    Box::pin(acls::check_subnets(&admin, &added)).await?;
    let results = admin.create_acls(&added).await?;
    PageError::check_items(&results, "ACLs were not added")?;
    render::done(format!("Added {}", count_of(added.len() as u64, "ACL")), "/acls".to_owned())
}

/// Returns the checked operations. The form has a set of checkboxes for each resource type.
fn selected_operations(request: &PageRequest, kind: ResourceKind) -> Result<Vec<AclOperation>> {
    let operations: Option<Vec<_>> = request.all(kind.name()).map(AclOperation::of_name).collect();
    match operations {
        Some(operations) if !operations.is_empty() => Ok(operations),
        Some(_) | None => Err(PageError::invalid("select at least one operation")),
    }
}

fn deny_question(added: &[Acl]) -> String {
    let sentences = Vec::from_iter(added.iter().map(|acl| visible(&acl.to_string()))).join("\n");
    format!(
        "A deny ACL overrides all allow ACLs, and applies to running clients. Add it?\n\n\
         {sentences}"
    )
}

pub async fn remove(request: &PageRequest) -> Result<Response> {
    let listed = request.console.client().await?.admin().describe_acls().await?;
    let found = listed.into_iter().find(|acl| id_of(acl) == request.text("id"));
    let acl = found.ok_or_else(|| PageError::not_found("this ACL no longer exists"))?;
    let sentence = visible(&acl.to_string());
    let question = format!("Remove this ACL?\n\n{sentence}");
    if let Some(dialog) = render::unless_confirmed(request, &question) {
        return Ok(dialog);
    }
    let admin = request.console.dedicated_client().await?.admin();
    for (_, removed) in admin.delete_acls(&[acl]).await? {
        removed?;
    }
    render::message(format!("Removed the ACL: {sentence}"))
}
