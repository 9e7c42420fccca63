//! Key 50, DescribeUserScramCredentials (KIP-554).

use std::collections::BTreeMap;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::protocol::api::k50_describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    ResponseCredentialInfo, ResponseResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::{AclOperation, Credential, Mechanism};

/// Lists each user's mechanisms and iteration counts, never salts or keys. Every named user gets a
/// result.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if let Err(code) = cx.may(AclOperation::Describe, AclResource::Cluster) {
        return DescribeUserScramCredentialsResponse {
            error_code: code.code(),
            ..DescribeUserScramCredentialsResponse::default()
        };
    }
    let image = cx.node.image();
    let known = &image.access().credentials;
    let named: Vec<String> =
        request.users.unwrap_or_default().into_iter().map(|user| user.name).collect();
    let mut counts = BTreeMap::<&String, usize>::new();
    for user in &named {
        *counts.entry(user).or_default() += 1;
    }

    let mut results = Vec::new();
    if named.is_empty() {
        results.extend(known.iter().map(|(user, credentials)| found(user, credentials)));
    }
    for user in &named {
        // A repeated user gets one result, at its first position.
        let Some(count) = counts.remove(user) else { continue };
        let result = if count > 1 {
            let text = format!(
                "Cannot describe SCRAM credentials for the same user twice in a single request: \
                 {user}"
            );
            failed(user, ErrorCode::DuplicateResource, text)
        } else if let Some(credentials) = known.get(user) {
            found(user, credentials)
        } else {
            let text = format!("Attempt to describe a user credential that does not exist: {user}");
            failed(user, ErrorCode::ResourceNotFound, text)
        };
        results.push(result);
    }
    DescribeUserScramCredentialsResponse {
        results,
        ..DescribeUserScramCredentialsResponse::default()
    }
}

fn found(user: &str, credentials: &[(Mechanism, Credential)]) -> ResponseResult {
    let info = |(mechanism, credential): &(Mechanism, Credential)| ResponseCredentialInfo {
        mechanism: mechanism.number(),
        iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
    };
    let mut credential_infos: Vec<ResponseCredentialInfo> = credentials.iter().map(info).collect();
    credential_infos.sort_by_key(|info| info.mechanism);
    ResponseResult {
        user: user.to_owned(),
        error_code: 0,
        // Kafka sends an empty string here, not null.
        error_message: Some(String::new()),
        credential_infos,
    }
}

fn failed(user: &str, code: ErrorCode, text: String) -> ResponseResult {
    ResponseResult {
        user: user.to_owned(),
        error_code: code.code(),
        error_message: Some(text),
        credential_infos: Vec::new(),
    }
}
