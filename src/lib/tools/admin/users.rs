//! Sets and deletes the SCRAM credentials of users.

use super::acls;
use crate::client::{
    Acl, Admin, ClientError, CredentialChange, ErrorCode, Mechanism, ScramCredential,
};
use crate::records::text::{list_of, shell_quote};
use crate::tools::{Reporter, ToolError};

const DEFAULT_ITERATIONS: i32 = 4096;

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
    match set_batch(admin, user, credentials, password, reporter).await {
        Err(error) if error.code() == Some(ErrorCode::DuplicateResource) => (),
        result => return result,
    }
    for (done_count, one) in credentials.chunks(1).enumerate() {
        if let Err(error) = set_batch(admin, user, one, password, reporter).await {
            if done_count > 0 {
                reporter.warn(&format!(
                    "the password of '{user}' was set for {}",
                    mechanisms_of(&credentials[..done_count])
                ));
            }
            return Err(error);
        }
    }
    Ok(())
}

/// Returns the ACLs that must go with the credentials that [`delete`] removes. A later user of the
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
    acls.retain(|acl| acls::names_user(acl, user));
    Ok(acls)
}

/// Deletes the [`orphaned_acls`] of a user who has been deleted.
pub async fn delete_acls(admin: &Admin, user: &str, acls: &[Acl]) -> Result<(), ToolError> {
    let deleted = admin.delete_acls(acls).await;
    let deleted =
        deleted.and_then(|results| results.into_iter().try_for_each(|(_, result)| result));
    deleted.map_err(|error| {
        ToolError::from(error)
            .context(format!("user '{user}' was deleted, but its ACLs remain"))
            .hint(format!("run: klog acl remove --user {}", shell_quote(user)))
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
    let mut removed = Vec::new();
    let has =
        |mechanism: Mechanism| existing.iter().any(|existing| existing.mechanism == mechanism);
    let wanted = only.map_or(Mechanism::ALL.to_vec(), |only| vec![only]);
    for (index, &mechanism) in wanted.iter().enumerate() {
        // Delete even a credential that was not listed, because the broker's metadata may be stale.
        let mut existed = false;
        if !dry_run {
            let deleted = admin.alter_user(user, &[CredentialChange::Delete(mechanism)]).await;
            existed = match deleted {
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => false,
                // Each request deletes one mechanism, so others may remain.
                Err(error) => {
                    return Err(match wanted[index + 1..].iter().find(|later| has(**later)) {
                        Some(left) => ToolError::from(error).context(format!(
                            "user '{user}' can still authenticate, at least with {left}"
                        )),
                        None => error.into(),
                    });
                }
                Ok(()) => true,
            };
        }
        if existed || has(mechanism) {
            removed.push(mechanism);
        }
    }
    Ok(removed)
}

async fn set_batch(
    admin: &Admin,
    user: &str,
    batch: &[ScramCredential],
    password: &str,
    reporter: &dyn Reporter,
) -> Result<(), ClientError> {
    let changes: Vec<_> =
        batch.iter().map(|credential| CredentialChange::Set(*credential, password)).collect();
    let result = admin.alter_user(user, &changes).await;
    // Users who change their own password and lose the response cannot authenticate to retry.
    if result
        .as_ref()
        .is_err_and(|error| error.is_retriable() || matches!(error, ClientError::Login { .. }))
    {
        reporter.warn(&format!(
            "no response from the broker: the password of '{user}' may have been set for {}",
            mechanisms_of(batch)
        ));
    }
    result
}

fn mechanisms_of(credentials: &[ScramCredential]) -> String {
    list_of(credentials.iter().map(|credential| credential.mechanism))
}
