//! Stores SCRAM credentials, client quotas and ACLs, and decides the commands that change them.
//!
//! The rules follow Kafka's `ScramControlManager`, `ClientQuotaControlManager` and
//! `AclControlManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;

use crate::security::{
    Acl, AclFilter, Acls, Credential, Mechanism, Quota, QuotaEntity, QuotaKey, Quotas,
};
use crate::types::limits::{ACLS_REPEATED_MAX, SALT_BYTES_MAX};
use crate::types::persistent::update_or_remove;

use super::error::ControllerError;
use super::image::ClusterImage;
use super::record::Record;

/// Each user's credentials, one per mechanism, in the order in which they were set. Snapshots
/// preserve the order.
type Credentials = OrdMap<String, Vec<(Mechanism, Credential)>>;

/// The cluster's credentials, quotas and ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Two images share the `Arc` only if no credential has changed between them.
    pub credentials: Arc<Credentials>,
    /// Each entity's quotas.
    pub quotas: Quotas,
    /// The ACLs.
    pub acls: Acls,
}

impl Access {
    /// Returns a user's credential for a mechanism.
    pub fn credential(&self, user: &str, mechanism: Mechanism) -> Option<&Credential> {
        self.credentials
            .get(user)?
            .iter()
            .find(|(of, _)| *of == mechanism)
            .map(|(_, credential)| credential)
    }

    pub(super) fn set_credential(
        &mut self,
        user: &str,
        mechanism: Mechanism,
        credential: Option<&Credential>,
    ) {
        update_or_remove(Arc::make_mut(&mut self.credentials), &user.to_owned(), |own| {
            own.retain(|(of, _)| *of != mechanism);
            if let Some(credential) = credential {
                own.push((mechanism, credential.clone()));
            }
        });
    }

    pub(super) fn set_quota(&mut self, entity: &QuotaEntity, key: QuotaKey, quota: Option<Quota>) {
        update_or_remove(&mut self.quotas, entity, |own| {
            match quota {
                Some(quota) => own.insert(key, quota),
                None => own.remove(&key),
            };
        });
    }

    /// Returns the records that rebuild this state in a snapshot.
    pub(super) fn to_records(&self) -> impl Iterator<Item = Record> {
        let credentials = self.credentials.iter().flat_map(|(user, all)| {
            all.iter().map(|(mechanism, credential)| Record::Credential {
                user: user.clone(),
                mechanism: *mechanism,
                credential: Some(credential.clone()),
            })
        });
        let quotas = self.quotas.iter().flat_map(|(entity, all)| {
            all.iter().map(|(key, quota)| Record::Quota {
                entity: entity.clone(),
                key: *key,
                quota: Some(*quota),
            })
        });
        credentials
            .chain(quotas)
            .chain(self.acls.iter().map(|acl| Record::Acl { acl, is_there: true }))
    }
}

/// A request to set or delete a SCRAM credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialChange {
    /// The user name.
    pub user: String,
    /// The mechanism, or `None` if the client sent an unknown one.
    pub mechanism: Option<Mechanism>,
    /// The new password. `None` deletes the credential.
    pub password: Option<SaltedPassword>,
}

/// A password that the client has already salted and hashed (KIP-554).
#[derive(Clone, PartialEq, Eq)]
pub struct SaltedPassword {
    /// The salt.
    pub salt: Vec<u8>,
    /// The result of PBKDF2 over the password and the salt.
    pub salted: Vec<u8>,
    /// The PBKDF2 iteration count.
    pub iterations: i32,
}

/// Omits the hash, which is enough to authenticate.
impl fmt::Debug for SaltedPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SaltedPassword({} iterations, …)", self.iterations)
    }
}

/// Why a change of a user's credentials was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// The user name is empty.
    #[error("Username must not be empty")]
    NoName,
    /// Neither SCRAM-SHA-256 nor SCRAM-SHA-512.
    #[error("Unknown SCRAM mechanism; expected SCRAM-SHA-256 or SCRAM-SHA-512")]
    UnknownMechanism,
    /// The iteration count is too low to be safe, or so high that authentication would be too slow.
    #[error(
        "Invalid iteration count {given}: expected at least {} and at most {}",
        Mechanism::ITERATIONS_MIN,
        Mechanism::ITERATIONS_MAX
    )]
    Iterations {
        /// The requested count.
        given: i32,
    },
    /// The salt is too long.
    #[error("The salt has more than {SALT_BYTES_MAX} bytes")]
    LongSalt,
    /// The credential to delete does not exist.
    #[error("Attempt to delete a user credential that does not exist")]
    NotThere,
    /// The request names the same user and mechanism twice.
    #[error("A user credential cannot be altered twice in the same request")]
    Twice,
}

/// Decides AlterUserScramCredentials. Returns one result per user, in request order.
///
/// All changes for one user are applied atomically. Apache Kafka rejects more than one change per
/// user.
pub(super) fn credentials(
    image: &ClusterImage,
    changes: &[CredentialChange],
    is_retry: bool,
    records: &mut Vec<Record>,
) -> Vec<(String, Result<(), CredentialError>)> {
    let mut results: Vec<(String, Result<(), CredentialError>)> = Vec::new();
    let mut seen = BTreeSet::new();
    let mut accepted = Vec::new();
    let mut index_by_user: BTreeMap<&String, usize> = BTreeMap::new();
    for change in changes {
        let mut checked = check(image, change, is_retry);
        if checked.is_ok() {
            let is_first = seen.insert((&change.user, change.mechanism));
            if !is_first {
                checked = Err(CredentialError::Twice);
            }
        }

        let at = *index_by_user.entry(&change.user).or_insert(results.len());
        if at == results.len() {
            results.push((change.user.clone(), Ok(())));
        }
        let (_, result) = &mut results[at];
        // Report the user's first error.
        if result.is_err() {
            continue;
        }
        match checked {
            Ok(record) => accepted.push((&change.user, record)),
            Err(error) => *result = Err(error),
        }
    }

    let is_done = |user: &String| {
        index_by_user
            .get(user)
            .and_then(|at| results.get(*at))
            .is_some_and(|(_, outcome)| outcome.is_ok())
    };
    records
        .extend(accepted.into_iter().filter(|(user, _)| is_done(user)).map(|(_, record)| record));
    results
}

fn check(
    image: &ClusterImage,
    change: &CredentialChange,
    is_retry: bool,
) -> Result<Record, CredentialError> {
    if change.user.is_empty() {
        return Err(CredentialError::NoName);
    }
    let mechanism = change.mechanism.ok_or(CredentialError::UnknownMechanism)?;
    let credential = match &change.password {
        None if !is_retry && image.access().credential(&change.user, mechanism).is_none() => {
            return Err(CredentialError::NotThere);
        }
        None => None,
        Some(password) if password.salt.len() > SALT_BYTES_MAX => {
            return Err(CredentialError::LongSalt);
        }
        Some(SaltedPassword { salt, salted, iterations }) => {
            let allowed = Mechanism::ITERATIONS_MIN..=Mechanism::ITERATIONS_MAX;
            let given = *iterations;
            let count = match u32::try_from(given) {
                Ok(count) if allowed.contains(&given) => count,
                Ok(_) | Err(_) => return Err(CredentialError::Iterations { given }),
            };
            Some(Credential::of_salted(mechanism, salted, salt.clone(), count))
        }
    };
    Ok(Record::Credential { user: change.user.clone(), mechanism, credential })
}

/// Validated changes to the quotas of one entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaChange {
    /// The user, client id or IP address.
    pub entity: QuotaEntity,
    /// Each key with its new limit. `None` removes the quota.
    pub limits: Vec<(QuotaKey, Option<Quota>)>,
}

/// Decides AlterClientQuotas, which cannot fail.
pub(super) fn quotas(image: &ClusterImage, changes: &[QuotaChange], records: &mut Vec<Record>) {
    for QuotaChange { entity, limits } in changes {
        let current = image.access().quotas.get(entity);
        let limits: BTreeMap<QuotaKey, Option<Quota>> = limits.iter().copied().collect();
        let changed = limits
            .into_iter()
            .filter(|(key, quota)| current.and_then(|current| current.get(key)).copied() != *quota);
        records.extend(changed.map(|(key, quota)| Record::Quota {
            entity: entity.clone(),
            key,
            quota,
        }));
    }
}

/// Decides CreateAcls, which cannot fail. ACLs that already exist are skipped.
pub(super) fn create_acls(image: &ClusterImage, acls: &[Acl], records: &mut Vec<Record>) {
    let new_acls: BTreeSet<&Acl> =
        acls.iter().filter(|acl| !image.access().acls.contains(acl)).collect();
    records
        .extend(new_acls.into_iter().map(|acl| Record::Acl { acl: acl.clone(), is_there: true }));
}

/// Decides DeleteAcls. Returns the matches of each filter, including those that an earlier filter
/// also matched.
pub(super) fn delete_acls(
    image: &ClusterImage,
    filters: &[AclFilter],
    records: &mut Vec<Record>,
) -> Vec<Result<Vec<Acl>, ControllerError>> {
    let mut deleted = BTreeSet::new();
    let mut reported_count = 0;
    let mut results = Vec::with_capacity(filters.len());
    for filter in filters {
        if reported_count > deleted.len() + ACLS_REPEATED_MAX {
            results.push(Err(ControllerError::TooManyMatches));
            continue;
        }
        let found: Vec<Acl> = image.access().acls.find(filter).collect();
        reported_count += found.len();
        deleted.extend(found.iter().cloned());
        results.push(Ok(found));
    }

    records.extend(deleted.into_iter().map(|acl| Record::Acl { acl, is_there: false }));
    results
}
