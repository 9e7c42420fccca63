//! Compares SCRAM users with their declarations.

use std::collections::{BTreeMap, BTreeSet};

use super::acls::{check_may_alter, own_user};
use super::connection::Connection;
use super::error::{ApplyError, Cause, failure};
use super::plan::{Change, Failures, Plan, Stage, State};
use super::selection::Selection;
use crate::client::try_concurrently;
use crate::client::{Admin, ClientError, Mechanism, Password, ScramCredential};
use crate::records::text::list_of;
use crate::resources::entries::User;
use crate::tools::admin::users::{self, NewPassword, new_credentials};

type Existing = BTreeMap<String, Vec<ScramCredential>>;

/// Returns the selected users. A mechanism or iteration count that is the default is left out.
pub fn export(connection: &dyn Connection, selection: &Selection) -> Result<Vec<User>, ApplyError> {
    let default = new_credentials(&[], None, None)[0].iterations;
    let existing = fetch(connection)?;
    let declaration = |name: String| {
        let credentials = &existing[&name];
        let iterations = credentials.first().map(|first| first.iterations);
        User {
            mechanism: if let [only] = credentials[..] {
                Some(only.mechanism.name().to_owned())
            } else {
                None
            },
            iterations: iterations.filter(|count| {
                *count != default && credentials.iter().all(|it| it.iterations == *count)
            }),
            password: None,
            name,
        }
    };
    Ok(select(connection, &existing, selection).into_iter().map(declaration).collect())
}

/// Adds the differences to `plan`, and returns the users that it deletes.
pub fn plan<'a>(
    plan: &mut Plan<'a>,
    declared: &'a BTreeMap<String, User>,
    unknown_passwords: &BTreeSet<String>,
    pruned: Option<&Selection>,
) -> Result<BTreeSet<String>, ApplyError> {
    if declared.is_empty() && pruned.is_none() {
        return Ok(BTreeSet::new());
    }
    let connection = plan.connection;
    let existing = fetch(connection)?;
    plan_passwords(plan, declared, unknown_passwords, &existing)?;

    let Some(selection) = pruned else { return Ok(BTreeSet::new()) };
    selection.note(declared.keys().map(String::as_str));
    let mut deleted = select(connection, &existing, selection);
    deleted.retain(|name| !declared.contains_key(name));
    if !deleted.is_empty() {
        plan.questions.push(format!("Delete the users {}?", list_of(&deleted)));
    }
    let deletion = |name: &String| {
        let change = Change::new(name, "delete", Some(describe(&existing[name])), None);
        unless_own(connection, change, "declare the user in the file, or narrow --prune")
    };
    let listed = Vec::from_iter(deleted.iter().map(|name| (name.clone(), existing[name].clone())));
    plan.add(Stage::DeleteUsers, deleted.iter().map(deletion).collect(), move |dry_run| {
        if dry_run {
            return check_may_alter(connection);
        }
        let admin = connection.client().admin();
        let results = connection.block_on(users::delete_many(&admin, &listed, &Mechanism::ALL));
        let mut failures = Failures::new();
        for (index, ((name, _), result)) in listed.iter().zip(results).enumerate() {
            if let Err(error) = result {
                failures.insert(index, failure(format!("cannot delete user '{name}'"), error));
            }
        }
        failures
    });
    Ok(deleted)
}

fn plan_passwords<'a>(
    plan: &mut Plan<'a>,
    declared: &'a BTreeMap<String, User>,
    unknown_passwords: &BTreeSet<String>,
    existing: &Existing,
) -> Result<(), ApplyError> {
    let connection = plan.connection;
    let admin = connection.client().admin();
    let credentials_of = |name: &str| existing.get(name).map_or(&[][..], Vec::as_slice);
    let checks =
        declared.values().map(|user| has_password(&admin, user, credentials_of(&user.name)));
    let compared = connection.block_on(try_concurrently(checks))?;

    let mut changes = Vec::new();
    let mut updates: Vec<Option<(&str, Vec<ScramCredential>, &Password)>> = Vec::new();
    let mut replaced = Vec::new();
    for ((name, user), has_password) in declared.iter().zip(compared) {
        let current = credentials_of(name);
        let wanted = wanted_credentials(user, current)?;
        let declares_password = user.password.is_some() || unknown_passwords.contains(name);
        let mut change = match (current == wanted, declares_password, has_password) {
            (true, false, _) | (true, _, Some(true)) => continue,
            (true, true, None) => {
                Change { state: State::Unknown, ..Change::new(name, "password", None, None) }
            }
            (true, true, Some(false)) => Change::new(name, "password", None, None),
            (false, ..) if current.is_empty() => {
                Change::new(name, "create", None, Some(describe(&wanted)))
            }
            (false, ..) => {
                Change::new(name, "credentials", Some(describe(current)), Some(describe(&wanted)))
            }
        };
        let is_planned = matches!(change.state, State::Planned);
        if is_planned && !declares_password {
            let failure = ApplyError::new(
                Cause::NoPassword,
                format!(
                    "user '{name}' needs a password, because the cluster lacks its credentials"
                ),
            );
            change = change.refused(failure.hint(format!(
                "add {{name: {name}, password: \"${{env:NAME}}\"}} to 'users' in a later file, or pass --without users"
            )));
        } else if is_planned && !current.is_empty() && has_password != Some(true) {
            replaced.push(name);
            change = unless_own(
                connection,
                change,
                "change your own password with 'klog user password'",
            );
        }
        changes.push(change);
        let password = if is_planned { user.password.as_ref() } else { None };
        updates.push(password.map(|password| (name.as_str(), wanted, password)));
    }

    if !replaced.is_empty() {
        plan.questions.push(format!("Replace the password of {}?", list_of(replaced)));
    }
    let first = changes.iter().position(|change| matches!(change.state, State::Planned));
    plan.add(Stage::Users, changes, move |dry_run| {
        let Some(first) = first else { return Failures::new() };
        if dry_run {
            return check_may_alter(connection)
                .into_values()
                .map(|failure| (first, failure))
                .collect();
        }
        let mut indexes = Vec::new();
        let mut passwords = Vec::new();
        for (index, update) in updates.iter().enumerate() {
            let Some((user, credentials, password)) = update else { continue };
            indexes.push(index);
            passwords.push(NewPassword { user, credentials, password: password.reveal() });
        }
        let results =
            connection.block_on(users::set_passwords(&admin, &passwords, connection.reporter()));
        let mut failures = Failures::new();
        for ((index, new), result) in indexes.into_iter().zip(&passwords).zip(results) {
            if let Err(error) = result {
                let context = format!("cannot set the password of '{}'", new.user);
                failures.insert(index, failure(context, error));
            }
        }
        failures
    });
    Ok(())
}

/// Returns the credentials that the user has now, and any that the declaration adds.
fn wanted_credentials(
    user: &User,
    current: &[ScramCredential],
) -> Result<Vec<ScramCredential>, ApplyError> {
    let invalid = |why: String| ApplyError::invalid(format!("user '{}': {why}", user.name));
    let mechanism = user.mechanism.as_deref().map(|name| {
        Mechanism::of_name(name).ok_or_else(|| {
            invalid(format!("invalid mechanism '{name}': expected SCRAM-SHA-256 or SCRAM-SHA-512"))
        })
    });
    let range = Mechanism::ITERATIONS_MIN..=Mechanism::ITERATIONS_MAX;
    if user.iterations.is_some_and(|count| !range.contains(&count)) {
        return Err(invalid(format!(
            "iterations must be from {} to {}",
            range.start(),
            range.end()
        )));
    }
    if current.is_empty() && user.name.starts_with("User:") {
        return Err(invalid("the 'User:' prefix is only for ACL principals".to_owned()));
    }
    let mut wanted =
        BTreeSet::from_iter(new_credentials(current, mechanism.transpose()?, user.iterations));
    if !current.is_empty() {
        wanted.extend(new_credentials(current, None, user.iterations));
    }
    Ok(wanted.into_iter().collect())
}

/// Signs in with the declared password. Returns `None` if the listener offers none of the user's
/// mechanisms, unless it accepts the password with PLAIN.
async fn has_password(
    admin: &Admin,
    user: &User,
    credentials: &[ScramCredential],
) -> Result<Option<bool>, ClientError> {
    let Some(password) = &user.password else { return Ok(None) };
    let mut is_accepted = None;
    for credential in credentials {
        match admin.accepts_password(&user.name, password, credential.mechanism).await? {
            Some(false) => return Ok(Some(false)),
            result => is_accepted = is_accepted.or(result),
        }
    }
    if is_accepted.is_some() || credentials.is_empty() {
        return Ok(is_accepted);
    }
    // A rejection proves nothing, because PLAIN may check other passwords than those of SCRAM.
    Ok(admin.accepts_plain_password(&user.name, password).await?.then_some(true))
}

/// Refuses a change that takes the credentials of the user who runs the plan.
fn unless_own(connection: &dyn Connection, change: Change, hint: &str) -> Change {
    if own_user(connection.client()).as_ref() != Some(&change.name) {
        return change;
    }
    let message = format!("the plan would lock out '{}', the user who runs it", change.name);
    change.refused(ApplyError::new(Cause::LockedOut, message).hint(hint.to_owned()))
}

fn fetch(connection: &dyn Connection) -> Result<Existing, ClientError> {
    let mut existing = Existing::new();
    for (name, credentials) in
        connection.block_on(connection.client().admin().describe_users(&[]))?
    {
        let mut credentials = credentials?;
        credentials.sort();
        existing.insert(name, credentials);
    }
    Ok(existing)
}

/// Spares the super user of a local cluster, which its launcher needs.
fn select(
    connection: &dyn Connection,
    existing: &Existing,
    selection: &Selection,
) -> BTreeSet<String> {
    let generated = connection.generated_user();
    let is_spared = |name: &str| Some(name) == generated;
    existing.keys().filter(|name| selection.has(name) && !is_spared(name)).cloned().collect()
}

fn describe(credentials: &[ScramCredential]) -> String {
    let each = credentials.iter().map(|it| format!("{} ({})", it.mechanism, it.iterations));
    Vec::from_iter(each).join(", ")
}
