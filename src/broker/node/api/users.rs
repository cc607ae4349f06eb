//! DescribeUserScramCredentials (50) and AlterUserScramCredentials (51).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::call::Call;
use crate::runtime::broker::Broker;
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use logbus_wire::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};

/// Handles DescribeUserScramCredentials.
pub(crate) async fn describe(
    broker: Arc<Broker>,
    _: Call,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let image = broker.metadata.image();
    let mut known: BTreeMap<&str, Vec<CredentialInfo>> = BTreeMap::new();
    for credential in image.scram_credentials() {
        let info = CredentialInfo { mechanism: credential.mechanism, iterations: credential.iterations };
        known.entry(&credential.name).or_default().push(info);
    }
    let found = |user: &str, credential_infos| DescribeUserScramCredentialsResult {
        user: user.to_owned(),
        credential_infos,
        ..Default::default()
    };
    let requested: Vec<String> = request.users.unwrap_or_default().into_iter().map(|user| user.name).collect();
    let refused = |user: &str, code: ErrorCode, text: String| DescribeUserScramCredentialsResult {
        error_code: code.code(),
        error_message: Some(text),
        ..found(user, Vec::new())
    };
    let results = if requested.is_empty() {
        known.into_iter().map(|(user, infos)| found(user, infos)).collect()
    } else {
        let mut results: Vec<DescribeUserScramCredentialsResult> = Vec::new();
        for user in &requested {
            if results.iter().any(|result| result.user == *user) {
                continue;
            }
            results.push(if requested.iter().filter(|other| *other == user).count() > 1 {
                let text =
                    format!("Cannot describe SCRAM credentials for the same user twice in a single request: {user}");
                refused(user, ErrorCode::DuplicateResource, text)
            } else if let Some(infos) = known.get(user.as_str()).cloned() {
                found(user, infos)
            } else {
                let text = format!("Attempt to describe a user credential that does not exist: {user}");
                refused(user, ErrorCode::ResourceNotFound, text)
            });
        }
        results
    };
    DescribeUserScramCredentialsResponse { results, ..Default::default() }
}

/// Handles AlterUserScramCredentials.
pub(crate) async fn alter(
    broker: Arc<Broker>,
    call: Call,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let upserted = request.upsertions.iter().map(|change| change.name.clone());
    let users: BTreeSet<String> = request.deletions.iter().map(|change| change.name.clone()).chain(upserted).to_set();
    match broker.controller.forward(&call.origin, request).await {
        Ok(done) => done.answer,
        Err(refusal) => {
            let result = |user| AlterUserScramCredentialsResult {
                user,
                error_code: refusal.code.code(),
                error_message: Some(refusal.text()),
            };
            AlterUserScramCredentialsResponse { results: users.into_iter().map(result).collect(), ..Default::default() }
        }
    }
}
