//! Sets and deletes the SCRAM credentials of users.

use super::acls;
use super::item_results::each_result;
use crate::client::{
    Acl, Admin, Client, ClientError, CredentialChange, ErrorCode, Mechanism, ScramCredential,
};
use crate::records::text::{list_of, shell_quote};
use crate::tools::{Reporter, ToolError};

const DEFAULT_ITERATIONS: i32 = 4096;

/// A user's new password, and the credentials that get it.
#[derive(Clone, Copy)]
pub struct NewPassword<'a> {
    /// The user name.
    pub user: &'a str,
    /// At least one credential, each of another mechanism.
    pub credentials: &'a [ScramCredential],
    /// The password in plain text.
    pub password: &'a str,
}

/// Fetches a user's credentials. An unknown user has none.
pub async fn fetch_credentials(
    admin: &Admin,
    user: &str,
) -> Result<Vec<ScramCredential>, ClientError> {
    let response = admin.describe_users(&[user.to_owned()]).await?.into_iter().next();
    match response.map(|(_, existing)| existing) {
        Some(Err(error)) if error.code() == Some(ErrorCode::ResourceNotFound) => Ok(Vec::new()),
        Some(existing) => existing,
        None => Ok(Vec::new()),
    }
}

/// Returns the credentials for a new password. By default, a user keeps the `existing` ones, and a
/// new user gets both mechanisms.
pub fn new_credentials(
    existing: &[ScramCredential],
    only: Option<Mechanism>,
    iterations: Option<i32>,
) -> Vec<ScramCredential> {
    let credential = |mechanism: Mechanism| {
        let before = existing
            .iter()
            .find(|existing| existing.mechanism == mechanism)
            .map(|existing| existing.iterations);
        let is_wanted =
            only.map_or(existing.is_empty() || before.is_some(), |only| only == mechanism);
        is_wanted.then(|| ScramCredential {
            mechanism,
            iterations: iterations.or(before).unwrap_or(DEFAULT_ITERATIONS),
        })
    };
    Mechanism::ALL.into_iter().filter_map(credential).collect()
}

/// Sets the credentials in one request, or one by one if the broker rejects that. After a failure,
/// warns about the mechanisms that may have the new password.
pub async fn set_password(
    admin: &Admin,
    user: &str,
    credentials: &[ScramCredential],
    password: &str,
    reporter: &dyn Reporter,
) -> Result<(), ClientError> {
    set_passwords(admin, &[NewPassword { user, credentials, password }], reporter).await.remove(0)
}

/// Like [`set_password`], for several users, who share the requests. Returns the result of each.
pub async fn set_passwords(
    admin: &Admin,
    passwords: &[NewPassword<'_>],
    reporter: &dyn Reporter,
) -> Vec<Result<(), ClientError>> {
    let mut results = set_batch(admin, passwords, reporter).await;
    // Apache Kafka takes one credential of each user in a request.
    let mut unfinished = Vec::new();
    for (index, result) in results.iter().enumerate() {
        if result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::DuplicateResource)) {
            unfinished.push(index);
        }
    }

    let mut done_count = 0;
    while !unfinished.is_empty() {
        let mut batch = Vec::new();
        for index in &unfinished {
            let new = passwords[*index];
            let credentials = new.credentials.get(done_count..=done_count).unwrap_or_default();
            batch.push(NewPassword { credentials, ..new });
        }
        let outcomes = set_batch(admin, &batch, reporter).await;
        for (index, result) in std::mem::take(&mut unfinished).into_iter().zip(outcomes) {
            let NewPassword { user, credentials, .. } = passwords[index];
            if result.is_err() && done_count > 0 {
                let done = mechanisms_of(&credentials[..done_count]);
                reporter.warn(&format!("the password of '{user}' was set for {done}"));
            }
            if result.is_ok() && done_count + 1 < credentials.len() {
                unfinished.push(index);
            }
            results[index] = result;
        }
        done_count += 1;
    }
    results
}

/// Returns the allow ACLs that must go with the credentials that [`delete`] removes. A later user of the
/// same name would get their rights. A user who keeps a credential keeps the ACLs.
pub async fn orphaned_acls(
    admin: &Admin,
    user: &str,
    only: Option<Mechanism>,
) -> Result<Vec<Acl>, ClientError> {
    let existing = fetch_credentials(admin, user).await?;
    if existing.is_empty()
        || existing.iter().any(|it| only.is_some_and(|only| only != it.mechanism))
    {
        return Ok(Vec::new());
    }
    let mut acls = acls::fetch_if_enabled(admin).await?;
    acls.retain(|acl| acls::is_deleted_with_user(acl, user));
    Ok(acls)
}

/// Takes those ACLs out of the [`orphaned_acls`] of each user that keep others from a resource.
/// Returns a note for each.
pub async fn keep_last_acls(
    client: &Client,
    orphaned: &mut [Vec<Acl>],
) -> Result<Vec<String>, ClientError> {
    let deleted = orphaned.concat();
    if deleted.is_empty() {
        return Ok(Vec::new());
    }
    let all = acls::fetch_if_enabled(&client.admin()).await?;
    let kept = acls::last_of_resources(client, &deleted, &all).await;
    for of_user in orphaned {
        of_user.retain(|acl| !kept.contains(acl));
    }
    Ok(kept.iter().map(acls::kept_note).collect())
}

/// Deletes the [`orphaned_acls`] of a user who has been deleted.
pub async fn delete_acls(admin: &Admin, user: &str, acls: &[Acl]) -> Result<(), ToolError> {
    let deleted = admin.delete_acls(acls).await;
    let deleted =
        deleted.and_then(|results| results.into_iter().try_for_each(|(_, result)| result));
    deleted.map_err(|error| {
        ToolError::from(error)
            .context(format!("user '{user}' was deleted, but its ACLs remain"))
            .hint(format!("run: klog acl remove --allow --user {}", shell_quote(user)))
    })
}

/// Deletes a user's credential for one mechanism or for all, and returns the mechanisms that had
/// one.
pub async fn delete(
    admin: &Admin,
    user: &str,
    only: Option<Mechanism>,
    dry_run: bool,
) -> Result<Vec<Mechanism>, ToolError> {
    let existing = fetch_credentials(admin, user).await?;
    let wanted = only.map_or(Mechanism::ALL.to_vec(), |only| vec![only]);
    if dry_run {
        return Ok(wanted.into_iter().filter(|mechanism| has(&existing, *mechanism)).collect());
    }
    delete_many(admin, &[(user.to_owned(), existing)], &wanted).await.remove(0)
}

/// Deletes the `mechanisms` of several users, who share the requests and are listed with the
/// credentials that they have. Returns for each user the mechanisms that had a credential.
pub async fn delete_many(
    admin: &Admin,
    users: &[(String, Vec<ScramCredential>)],
    mechanisms: &[Mechanism],
) -> Vec<Result<Vec<Mechanism>, ToolError>> {
    let mut results: Vec<Result<Vec<Mechanism>, ToolError>> = Vec::new();
    results.resize_with(users.len(), || Ok(Vec::new()));
    for (position, &mechanism) in mechanisms.iter().enumerate() {
        // Delete even a credential that was not listed, because the broker's metadata may be stale.
        let indexes = Vec::from_iter((0..users.len()).filter(|index| results[*index].is_ok()));
        let mut batch = Vec::new();
        for index in &indexes {
            batch.push((users[*index].0.as_str(), vec![CredentialChange::Delete(mechanism)]));
        }
        let outcomes = each_result(admin.alter_users(&batch).await, batch.len());
        for (index, outcome) in indexes.into_iter().zip(outcomes) {
            let (user, existing) = &users[index];
            let existed = match outcome {
                Ok(()) => true,
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {
                    has(existing, mechanism)
                }
                // Each request deletes one mechanism, so others may remain.
                Err(error) => {
                    let left = mechanisms[position + 1..].iter().find(|it| has(existing, **it));
                    results[index] = Err(match left {
                        Some(left) => ToolError::from(error).context(format!(
                            "user '{user}' can still authenticate, at least with {left}"
                        )),
                        None => error.into(),
                    });
                    continue;
                }
            };
            if existed && let Ok(removed) = &mut results[index] {
                removed.push(mechanism);
            }
        }
    }
    results
}

async fn set_batch(
    admin: &Admin,
    batch: &[NewPassword<'_>],
    reporter: &dyn Reporter,
) -> Vec<Result<(), ClientError>> {
    let mut users = Vec::with_capacity(batch.len());
    for new in batch {
        let set = |credential: &ScramCredential| CredentialChange::Set(*credential, new.password);
        users.push((new.user, Vec::from_iter(new.credentials.iter().map(set))));
    }
    let results = each_result(admin.alter_users(&users).await, users.len());
    for (NewPassword { user, credentials, .. }, result) in batch.iter().zip(&results) {
        // Users who change their own password and lose the response cannot authenticate to retry.
        if result
            .as_ref()
            .is_err_and(|error| error.is_retriable() || matches!(error, ClientError::Login { .. }))
        {
            reporter.warn(&format!(
                "no response from the broker: the password of '{user}' may have been set for {}",
                mechanisms_of(credentials)
            ));
        }
    }
    results
}

fn has(credentials: &[ScramCredential], mechanism: Mechanism) -> bool {
    credentials.iter().any(|credential| credential.mechanism == mechanism)
}

fn mechanisms_of(credentials: &[ScramCredential]) -> String {
    list_of(credentials.iter().map(|credential| credential.mechanism))
}
