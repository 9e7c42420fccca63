//! Key 51, AlterUserScramCredentials (KIP-554).

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{
    Command, CredentialChange, CredentialError, Reply, SaltedPassword,
};
use crate::broker::to_wire;
use crate::protocol::api::k51_alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ResponseResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::{AclOperation, Mechanism};

use super::NOT_AUTHORIZED;

/// Sets and deletes SCRAM credentials. Each user gets one result.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let deletions = request.deletions.into_iter();
    let deletions = deletions.map(|deletion| CredentialChange {
        user: deletion.name,
        mechanism: Mechanism::of_number(deletion.mechanism),
        password: None,
    });
    let upsertions = request.upsertions.into_iter().map(|new| CredentialChange {
        user: new.name,
        mechanism: Mechanism::of_number(new.mechanism),
        password: Some(SaltedPassword {
            salt: new.salt.into(),
            salted: new.salted_password.into(),
            iterations: new.iterations,
        }),
    });
    let changes: Vec<CredentialChange> = deletions.chain(upsertions).collect();
    let mut users: Vec<String> = changes.iter().map(|change| change.user.clone()).collect();
    let command = Command::AlterCredentials { changes, is_retry: cx.is_retry() };
    let altered = match cx.may(AclOperation::Alter, AclResource::Cluster) {
        Ok(()) => cx
            .node
            .controller_client
            .control(command)
            .await
            .map_err(|error| (to_wire::control(&error), error.to_string())),
        Err(code) => Err((code, NOT_AUTHORIZED.to_owned())),
    };
    let results: Vec<(String, Option<(ErrorCode, String)>)> = match altered {
        Ok(Reply::CredentialsAltered(results)) => {
            let failure = |rejection: CredentialError| {
                (to_wire::credential(&rejection), rejection.to_string())
            };
            results.into_iter().map(|(user, outcome)| (user, outcome.err().map(failure))).collect()
        }
        Ok(other) => unreachable!("unexpected reply to AlterCredentials: {other:?}"),
        Err(failure) => {
            users.sort();
            users.dedup();
            users.into_iter().map(|user| (user, Some(failure.clone()))).collect()
        }
    };

    let result = |(user, failure): (String, Option<(ErrorCode, String)>)| {
        let (error_code, error_message) =
            failure.map_or((0, None), |(code, text)| (code.code(), Some(text)));
        ResponseResult { user, error_code, error_message }
    };
    AlterUserScramCredentialsResponse {
        results: results.into_iter().map(result).collect(),
        ..AlterUserScramCredentialsResponse::default()
    }
}
