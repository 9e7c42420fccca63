//! Admin calls for SCRAM credentials and client quotas.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::batch::{Change, Results};
use super::{Admin, ClientError, ItemResults, not_controller_in};
use crate::client::{AuthFailure, Client, LoginMechanism, Recipient};
use crate::host;
use crate::protocol::api::k48_describe_client_quotas::{
    DescribeClientQuotasRequest, RequestComponent,
};
use crate::protocol::api::k49_alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, RequestEntity, RequestEntry, RequestOp,
};
use crate::protocol::api::k50_describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, RequestUser,
};
use crate::protocol::api::k51_alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, RequestDeletion,
    RequestUpsertion,
};
use crate::security::{Mechanism, Password, SaslMechanism};
use crate::types::address::{is_loopback, split_host_port};

/// The parameters of a user's SCRAM credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScramCredential {
    /// The SCRAM mechanism.
    pub mechanism: Mechanism,
    /// The PBKDF2 iteration count.
    pub iterations: i32,
}

/// A change of one user's credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialChange<'a> {
    /// Creates or replaces the credential, with this password.
    Set(ScramCredential, &'a str),
    /// Deletes the credential for this mechanism.
    Delete(Mechanism),
}

/// A quota entity: a map from entity type (`user`, `client-id` or `ip`) to name. `None` selects the
/// default entity.
pub type QuotaOwner = BTreeMap<String, Option<String>>;

/// An entity, and the new value of each quota that changes. `None` removes the quota.
type QuotaChanges = (QuotaOwner, Vec<(String, Option<f64>)>);

/// The changes of one user's credentials, with the passwords hashed.
struct UserChanges {
    user: String,
    deletions: Vec<RequestDeletion>,
    upsertions: Vec<RequestUpsertion>,
}

impl Admin {
    /// Describes the SCRAM credentials of `users`, or of all users if it is empty.
    pub async fn describe_users(
        &self,
        users: &[String],
    ) -> Result<ItemResults<String, Vec<ScramCredential>>, ClientError> {
        let named = users.iter().map(|name| RequestUser { name: name.clone() }).collect();
        // Both null and an empty list mean all users, but Kafka 4.3.1 sends no response to null if
        // it has to reject the request.
        let request = DescribeUserScramCredentialsRequest { users: Some(named) };
        let attempt = async || {
            let response = self.client.request(Recipient::Any, &request).send().await?;
            ClientError::check(
                || "DescribeUserScramCredentials".to_owned(),
                response.error_code,
                response.error_message.clone(),
            )?;
            Ok(response)
        };
        let response = self.client.retry("DescribeUserScramCredentials", attempt).await?;

        let results = response.results.into_iter().map(|result| {
            let credentials = ClientError::check(
                || subject(&result.user),
                result.error_code,
                result.error_message,
            )
            .map(|()| {
                let infos = result.credential_infos.iter();
                infos
                    .filter_map(|info| {
                        Some(ScramCredential {
                            mechanism: Mechanism::of_number(info.mechanism)?,
                            iterations: info.iterations,
                        })
                    })
                    .collect()
            });
            (result.user, credentials)
        });
        Ok(results.collect())
    }

    /// Changes a user's SCRAM credentials atomically. Passwords are salted and hashed before they
    /// are sent.
    ///
    /// Apache Kafka accepts only one change per user in a request, and otherwise returns
    /// `DUPLICATE_RESOURCE` (KIP-554).
    pub async fn alter_user(
        &self,
        user: &str,
        changes: &[CredentialChange<'_>],
    ) -> Result<(), ClientError> {
        self.send_changes(&[UserChanges::new(user, changes)], false).await?.remove(0).result
    }

    /// Like [`Admin::alter_user`], for several distinct users. Each changes atomically.
    pub async fn alter_users(
        &self,
        users: &[(&str, Vec<CredentialChange<'_>>)],
    ) -> Result<ItemResults<String, ()>, ClientError> {
        let mut changes = Vec::with_capacity(users.len());
        for (user, credentials) in users {
            changes.push(UserChanges::new(user, credentials));
        }
        let outcomes = self.send_changes(&changes, false).await?;
        let names = changes.into_iter().map(|change| change.user);
        Ok(names.zip(outcomes.into_iter().map(|outcome| outcome.result)).collect())
    }

    /// Signs in as `user` on a new connection, and returns whether the broker accepts the password.
    /// Returns `None` if the listener does not offer the mechanism. SCRAM never sends the password.
    pub async fn accepts_password(
        &self,
        user: &str,
        password: &Password,
        mechanism: Mechanism,
    ) -> Result<Option<bool>, ClientError> {
        self.signs_in(user, password, SaslMechanism::Scram(mechanism)).await
    }

    /// Returns whether `user` can sign in with PLAIN. That sends the password itself, so it is
    /// tried only over TLS or loopback.
    pub async fn accepts_plain_password(
        &self,
        user: &str,
        password: &Password,
    ) -> Result<bool, ClientError> {
        let is_local = self.client.cluster().brokers.values().all(|broker| {
            split_host_port(&broker.address).is_some_and(|(host, _)| is_loopback(host))
        });
        if !self.client.config().security.tls && !is_local {
            return Ok(false);
        }
        Ok(self.signs_in(user, password, SaslMechanism::Plain).await? == Some(true))
    }

    async fn signs_in(
        &self,
        user: &str,
        password: &Password,
        mechanism: SaslMechanism,
    ) -> Result<Option<bool>, ClientError> {
        let mut config = self.client.config().clone();
        if !config.security.login {
            return Ok(None);
        }
        config.security.replace_credentials(user.to_owned(), password.clone());
        config.security.mechanism = Some(LoginMechanism::Password(mechanism));
        match Box::pin(Client::connect(config)).await {
            Ok(_) => Ok(Some(true)),
            Err(ClientError::Login { cause, .. }) => {
                Ok((cause == Some(AuthFailure::Credentials)).then_some(false))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the quotas of all entities that match every component of `of`.
    pub async fn describe_quotas(
        &self,
        of: &QuotaOwner,
    ) -> Result<Vec<(QuotaOwner, BTreeMap<String, f64>)>, ClientError> {
        let component = |(kind, name): (&String, &Option<String>)| RequestComponent {
            entity_type: kind.clone(),
            match_type: i8::from(name.is_none()),
            match_name: name.clone(),
        };
        let request = DescribeClientQuotasRequest {
            components: of.iter().map(component).collect(),
            strict: false,
        };
        let attempt = async || {
            let response = self.client.request(Recipient::Any, &request).send().await?;
            ClientError::check(
                || "DescribeClientQuotas".to_owned(),
                response.error_code,
                response.error_message.clone(),
            )?;
            Ok(response)
        };
        let response = self.client.retry("DescribeClientQuotas", attempt).await?;

        let entries = response.entries.unwrap_or_default().into_iter().map(|entry| {
            let owner: BTreeMap<_, _> =
                entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name)).collect();
            (owner, entry.values.into_iter().map(|value| (value.key, value.value)).collect())
        });
        let mut entries: Vec<(QuotaOwner, BTreeMap<String, f64>)> = entries.collect();
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(entries)
    }

    /// Changes an entity's quotas atomically. A value of `None` removes the quota. With
    /// `validate_only`, nothing is changed.
    pub async fn alter_quotas(
        &self,
        owner: &QuotaOwner,
        limits: &[(String, Option<f64>)],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let change = (owner.clone(), limits.to_vec());
        self.send_changes(&[change], validate_only).await?.remove(0).result
    }

    /// Like [`Admin::alter_quotas`], for several distinct entities. Each changes atomically.
    pub async fn alter_many_quotas(
        &self,
        entities: &[QuotaChanges],
        validate_only: bool,
    ) -> Result<ItemResults<QuotaOwner, ()>, ClientError> {
        let outcomes = self.send_changes(entities, validate_only).await?;
        let owners = entities.iter().map(|(owner, _)| owner.clone());
        Ok(owners.zip(outcomes.into_iter().map(|outcome| outcome.result)).collect())
    }
}

impl UserChanges {
    fn new(user: &str, changes: &[CredentialChange<'_>]) -> UserChanges {
        let mut deletions = Vec::new();
        let mut upsertions = Vec::new();
        for change in changes {
            match change {
                CredentialChange::Delete(mechanism) => {
                    deletions.push(RequestDeletion {
                        name: user.to_owned(),
                        mechanism: mechanism.number(),
                    });
                }
                CredentialChange::Set(ScramCredential { mechanism, iterations }, password) => {
                    let mut salt = [0; 24];
                    host::random::fill(&mut salt);
                    let salted = mechanism.salted(password, &salt, iterations.unsigned_abs());
                    upsertions.push(RequestUpsertion {
                        name: user.to_owned(),
                        mechanism: mechanism.number(),
                        iterations: *iterations,
                        salt: Bytes::copy_from_slice(&salt),
                        salted_password: salted.into(),
                    });
                }
            }
        }
        UserChanges { user: user.to_owned(), deletions, upsertions }
    }
}

impl Change for UserChanges {
    type Request = AlterUserScramCredentialsRequest;
    type Output = ();

    fn weight(&self) -> usize {
        self.deletions.len() + self.upsertions.len()
    }

    fn subject(&self) -> String {
        subject(&self.user)
    }

    fn request(batch: &[&Self], _: i32, _: bool) -> AlterUserScramCredentialsRequest {
        AlterUserScramCredentialsRequest {
            deletions: batch.iter().flat_map(|it| &it.deletions).cloned().collect(),
            upsertions: batch.iter().flat_map(|it| &it.upsertions).cloned().collect(),
        }
    }

    fn error_code(response: &AlterUserScramCredentialsResponse) -> i16 {
        not_controller_in(response.results.iter().map(|result| result.error_code))
    }

    fn results(batch: &[&Self], response: AlterUserScramCredentialsResponse) -> Results<()> {
        let mut by_user = BTreeMap::new();
        for result in response.results {
            by_user.insert(result.user, (result.error_code, result.error_message));
        }
        let result = |change: &UserChanges| {
            ClientError::check_item(|| change.subject(), by_user.get(&change.user).cloned())
        };
        batch.iter().copied().map(result).collect()
    }
}

impl Change for QuotaChanges {
    type Request = AlterClientQuotasRequest;
    type Output = ();

    fn weight(&self) -> usize {
        self.1.len()
    }

    fn subject(&self) -> String {
        "quotas".to_owned()
    }

    fn request(batch: &[&Self], _: i32, validate_only: bool) -> AlterClientQuotasRequest {
        let part = |(kind, name): (&String, &Option<String>)| RequestEntity {
            entity_type: kind.clone(),
            entity_name: name.clone(),
        };
        let op = |(key, value): &(String, Option<f64>)| RequestOp {
            key: key.clone(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
        };
        let entry = |(owner, limits): &QuotaChanges| RequestEntry {
            entity: owner.iter().map(part).collect(),
            ops: limits.iter().map(op).collect(),
        };
        let entries = batch.iter().copied().map(entry).collect();
        AlterClientQuotasRequest { entries, validate_only }
    }

    fn error_code(response: &AlterClientQuotasResponse) -> i16 {
        not_controller_in(response.entries.iter().map(|entry| entry.error_code))
    }

    /// Brokers reorder the entries, and the parts of an entity.
    fn results(batch: &[&Self], response: AlterClientQuotasResponse) -> Results<()> {
        let mut by_owner = BTreeMap::new();
        for entry in response.entries {
            let parts = entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
            by_owner.insert(QuotaOwner::from_iter(parts), (entry.error_code, entry.error_message));
        }
        let result = |change: &QuotaChanges| {
            ClientError::check_item(|| change.subject(), by_owner.get(&change.0).cloned())
        };
        batch.iter().copied().map(result).collect()
    }
}

fn subject(user: &str) -> String {
    format!("user '{user}'")
}
