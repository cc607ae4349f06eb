//! SCRAM credentials of users (`ScramControlManager.java`).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::decision::{Context, Decision, Refusal};
use logbus_model::{ErrorCode, ScramMechanism};
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
    ScramCredentialUpsertion,
};
use logbus_wire::records::metadata::{MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord};

/// `IBP_3_5_IV2`, the first `metadata.version` with SCRAM credentials.
const SCRAM_VERSION: i16 = 11;

/// Handles AlterUserScramCredentials. A request may change only one credential per user.
pub fn alter_scram_credentials(
    ctx: &Context<'_>,
    request: &AlterUserScramCredentialsRequest,
) -> Decision<AlterUserScramCredentialsResponse> {
    let is_supported = ctx.image.features().metadata_version() >= SCRAM_VERSION;
    let deletions = request.deletions.iter().map(|d| (d.name.as_str(), removal(ctx, &d.name, d.mechanism)));
    let upsertions = request.upsertions.iter().map(|u| (u.name.as_str(), upsertion(u)));
    let mut changes: BTreeMap<&str, Result<MetadataRecord, Refusal>> = BTreeMap::new();
    for (user, change) in deletions.chain(upsertions) {
        let change = if is_supported {
            change
        } else {
            let text = "The current metadata.version does not support SCRAM";
            Err(Refusal::new(ErrorCode::UnsupportedVersion, text))
        };
        match changes.entry(user) {
            Entry::Vacant(place) => drop(place.insert(change)),
            Entry::Occupied(mut known) if known.get().is_ok() => {
                let text = "A user credential cannot be altered twice in the same request";
                *known.get_mut() = Err(Refusal::new(ErrorCode::DuplicateResource, text));
            }
            Entry::Occupied(_) => {}
        }
    }
    let result = |(user, change): (&&str, &Result<MetadataRecord, Refusal>)| {
        let refusal = change.as_ref().err();
        AlterUserScramCredentialsResult {
            user: (*user).to_owned(),
            error_code: refusal.map_or(0, |refusal| refusal.code.code()),
            error_message: refusal.map(Refusal::text),
        }
    };
    let results = changes.iter().map(result).collect();
    let records = changes.into_values().filter_map(Result::ok).collect();
    Decision { records, answer: AlterUserScramCredentialsResponse { results, ..Default::default() } }
}

fn validate_mechanism(user: &str, code: i8) -> Result<ScramMechanism, Refusal> {
    if user.is_empty() {
        return Err(Refusal::new(ErrorCode::UnacceptableCredential, "Username must not be empty"));
    }
    let known = [ScramMechanism::Sha256, ScramMechanism::Sha512].into_iter().find(|m| m.code() == code);
    known.ok_or_else(|| Refusal::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
}

fn removal(ctx: &Context<'_>, user: &str, mechanism: i8) -> Result<MetadataRecord, Refusal> {
    validate_mechanism(user, mechanism)?;
    if !ctx.image.scram_credentials().any(|known| known.name == user && known.mechanism == mechanism) {
        let text = "Attempt to delete a user credential that does not exist";
        return Err(Refusal::new(ErrorCode::ResourceNotFound, text));
    }
    let name = user.to_owned();
    Ok(MetadataRecord::RemoveUserScramCredentialRecord(RemoveUserScramCredentialRecord { name, mechanism }))
}

fn upsertion(change: &ScramCredentialUpsertion) -> Result<MetadataRecord, Refusal> {
    let mechanism = validate_mechanism(&change.name, change.mechanism)?;
    let unacceptable = |text: &str| Err(Refusal::new(ErrorCode::UnacceptableCredential, text));
    if change.iterations < ScramMechanism::MIN_ITERATIONS {
        return unacceptable("Too few iterations");
    }
    if change.iterations > ScramMechanism::MAX_ITERATIONS {
        return unacceptable("Too many iterations");
    }
    let client_key = mechanism.client_key(&change.salted_password);
    Ok(MetadataRecord::UserScramCredentialRecord(UserScramCredentialRecord {
        name: change.name.clone(),
        mechanism: change.mechanism,
        salt: change.salt.clone(),
        stored_key: mechanism.stored_key(&client_key).into(),
        server_key: mechanism.server_key(&change.salted_password).into(),
        iterations: change.iterations,
    }))
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::*;
    use logbus_wire::messages::alter_user_scram_credentials::ScramCredentialDeletion;
    use logbus_wire::records::metadata::FeatureLevelRecord;

    fn set(name: &str, mechanism: i8, iterations: i32) -> ScramCredentialUpsertion {
        let salt = b"salt"[..].into();
        let salted_password = b"salted"[..].into();
        ScramCredentialUpsertion { name: name.to_owned(), mechanism, iterations, salt, salted_password }
    }

    fn alter(
        cluster: &mut Cluster,
        deletions: &[(&str, i8)],
        upsertions: Vec<ScramCredentialUpsertion>,
    ) -> Vec<(String, ErrorCode)> {
        let deletion = |(name, mechanism): &(&str, i8)| ScramCredentialDeletion {
            name: (*name).to_owned(),
            mechanism: *mechanism,
        };
        let deletions = deletions.iter().map(deletion).collect();
        let request = AlterUserScramCredentialsRequest { deletions, upsertions };
        let decision = alter_scram_credentials(&cluster.ctx(), &request);
        cluster.apply(&decision.records);
        decision.answer.results.into_iter().map(|r| (r.user, ErrorCode::from_code(r.error_code))).collect()
    }

    #[test]
    fn alters_one_credential_per_user_per_request() {
        let mut cluster = Cluster::with_brokers(1);
        let made = alter(&mut cluster, &[], vec![set("bob", 2, 4096), set("alice", 1, 16_384)]);
        assert_eq!(made, [("alice".to_owned(), ErrorCode::None), ("bob".to_owned(), ErrorCode::None)]);
        let two = alter(&mut cluster, &[], vec![set("carol", 1, 4096), set("carol", 2, 4096), set("dan", 1, 4096)]);
        assert_eq!(two, [("carol".to_owned(), ErrorCode::DuplicateResource), ("dan".to_owned(), ErrorCode::None)]);
        let both = alter(&mut cluster, &[("alice", 1)], vec![set("alice", 2, 4096)]);
        assert_eq!(both, [("alice".to_owned(), ErrorCode::DuplicateResource)]);
        assert_eq!(alter(&mut cluster, &[("alice", 1)], Vec::new()), [("alice".to_owned(), ErrorCode::None)]);
        let left: Vec<_> = cluster.image.scram_credentials().map(|c| (c.name.as_str(), c.mechanism)).collect();
        assert_eq!(left, [("bob", 2), ("dan", 1)]);
    }

    #[test]
    fn rejects_invalid_credentials_with_kafkas_codes() {
        let mut cluster = Cluster::with_brokers(1);
        for (change, code) in [
            (set("", 1, 4096), ErrorCode::UnacceptableCredential),
            (set("a", 0, 4096), ErrorCode::UnsupportedSaslMechanism),
            (set("a", 1, 4095), ErrorCode::UnacceptableCredential),
            (set("a", 1, 16_385), ErrorCode::UnacceptableCredential),
        ] {
            assert_eq!(alter(&mut cluster, &[], vec![change])[0].1, code);
        }
        assert_eq!(alter(&mut cluster, &[("a", 1)], Vec::new())[0].1, ErrorCode::ResourceNotFound);
        let level = FeatureLevelRecord { name: "metadata.version".to_owned(), feature_level: 10 };
        cluster.apply(&[MetadataRecord::FeatureLevelRecord(level)]);
        assert_eq!(alter(&mut cluster, &[], vec![set("a", 1, 4096)])[0].1, ErrorCode::UnsupportedVersion);
    }
}
