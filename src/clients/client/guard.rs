//! The restrictions of a profile, and the grants of a daemon's caller. Every client request is checked here, so
//! individual commands and routes do not have to.

mod data_loss;
mod recognition;
mod redaction;
mod requirements;

use std::any::Any;
use std::sync::Arc;

use self::data_loss::possible_losses;
pub(crate) use self::recognition::Recognition;
pub use self::recognition::{Candidate, StoredProfile, StoredProfiles};
use super::config::network::NetworkConfig;
use super::known_configs::check_own_spelling;
use super::{ClientError, Properties, Result};
use logbus_grants::{Grants, Privilege, Resource, glob_matches};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::messages as m;
use logbus_wire::schema::Request;

/// Requests that do not modify the cluster.
const READ_ONLY_APIS: &[ApiKey] = &[
    ApiKey::ApiVersions,
    ApiKey::SaslHandshake,
    ApiKey::SaslAuthenticate,
    ApiKey::Metadata,
    ApiKey::Fetch,
    ApiKey::ListOffsets,
    ApiKey::OffsetFetch,
    ApiKey::OffsetForLeaderEpoch,
    ApiKey::FindCoordinator,
    ApiKey::DescribeGroups,
    ApiKey::ListGroups,
    ApiKey::ConsumerGroupDescribe,
    ApiKey::StreamsGroupDescribe,
    ApiKey::DescribeConfigs,
    ApiKey::ListConfigResources,
    ApiKey::DescribeLogDirs,
    ApiKey::DescribeAcls,
    ApiKey::DescribeDelegationToken,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeClientQuotas,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::DescribeQuorum,
    ApiKey::DescribeCluster,
    ApiKey::DescribeProducers,
    ApiKey::DescribeTransactions,
    ApiKey::ListTransactions,
    ApiKey::DescribeTopicPartitions,
    ApiKey::ShareGroupDescribe,
    ApiKey::DescribeShareGroupOffsets,
];

/// The restrictions of a profile.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guard {
    profile: String,
    read_only: bool,
    /// The reason why changes are refused, if it is not that the profile is read-only.
    refusal: Option<String>,
    protected: Vec<String>,
    grants: Option<Arc<Grants>>,
    /// The text that is shown before the first change.
    notice: Option<String>,
    /// Finds the profiles that the user has not selected, but whose cluster this is.
    pub(crate) recognition: Option<Arc<Recognition>>,
    /// Whether the names that those profiles protect may be changed.
    ignores_recognized_names: bool,
    /// Carried for `ClientConfig::network`, which explains why. The guard never reads it.
    pub(crate) network: NetworkConfig,
}

impl Guard {
    /// The config with the profile's name.
    pub const PROFILE: &'static str = "logbus.profile";
    /// The config that forbids all changes.
    pub const READ_ONLY: &'static str = "logbus.read.only";
    /// The config with the glob patterns of protected names.
    pub const PROTECT: &'static str = "logbus.protect";
    /// The config with a reason to refuse all changes. It is set while the settings are resolved.
    pub const REFUSAL: &'static str = "logbus.refusal";
    /// The config with the name of a profile that lends only its guards. It is set while the settings are resolved.
    pub const LENDER: &'static str = "logbus.guards.of";

    /// Reads the restrictions from a profile's properties.
    ///
    /// # Errors
    /// [`ClientError::Config`] for an invalid value.
    pub fn from_properties(properties: &Properties) -> Result<Guard> {
        check_own_spelling(properties, &[Guard::READ_ONLY, Guard::PROTECT, "logbus.mask.fields"])?;

        let read_only = properties.flag(Guard::READ_ONLY)?.unwrap_or(false);
        let refusal = if read_only { None } else { properties.get(Guard::REFUSAL).map(str::to_owned) };
        Ok(Guard {
            profile: properties.get(Guard::PROFILE).or(properties.get(Guard::LENDER)).unwrap_or_default().to_owned(),
            read_only: read_only || refusal.is_some(),
            refusal,
            protected: protected_globs(properties.get(Guard::PROTECT).unwrap_or_default()),
            ..Guard::default()
        })
    }

    /// Adds a caller's grants. The client then denies and hides what they do not allow, as a broker does for ACLs.
    #[must_use]
    pub fn with_grants(self, grants: Grants) -> Guard {
        Guard { grants: Some(Arc::new(grants)), ..self }
    }

    /// Refuses every change, for the given reason.
    pub fn refuse_changes(&mut self, reason: &str) {
        // No other profile would help.
        self.profile.clear();
        self.read_only = true;
        self.refusal = Some(reason.to_owned());
    }

    /// Sets the text that names the cluster to the user before the first change.
    pub fn set_notice(&mut self, notice: Option<String>) {
        self.notice = notice;
    }

    fn give_notice(&self) {
        if let Some(notice) = &self.notice {
            crate::warning::notify_once(notice);
        }
    }

    /// Returns whether every change is refused.
    pub fn is_read_only(&self) -> bool {
        self.read_only || self.recognized().iter().any(Guard::is_read_only)
    }

    /// Returns whether a profile, a file or an option restricts the client, whichever cluster it reaches.
    pub fn has_own_restrictions(&self) -> bool {
        self.read_only || !self.protected.is_empty()
    }

    /// Returns whether any name is protected.
    pub fn protects_names(&self) -> bool {
        std::iter::once(self).chain(self.recognized_for_names()).any(|guard| !guard.protected.is_empty())
    }

    fn recognized(&self) -> &[Guard] {
        self.recognition.as_deref().map_or(&[], Recognition::guards)
    }

    fn recognized_for_names(&self) -> &[Guard] {
        if self.ignores_recognized_names { &[] } else { self.recognized() }
    }

    /// Returns an error if this guard or a recognized one refuses every change.
    fn check_writable(&self, action: &str) -> Result<()> {
        let refusing = std::iter::once(self).chain(self.recognized()).find(|guard| guard.read_only);
        refusing.map_or(Ok(()), |guard| Err(guard.read_only_error(action)))
    }

    /// Returns the guard without the profile's restrictions, for a client of another cluster.
    #[must_use]
    pub fn without_profile(&self) -> Guard {
        Guard { profile: String::new(), read_only: false, refusal: None, protected: Vec::new(), ..self.clone() }
    }

    /// Returns the guard for a topic that logbus keeps for itself. Only a read-only profile restricts that.
    #[must_use]
    pub fn for_own_topic(&self) -> Guard {
        let ignores_recognized_names = self.recognition.is_some();
        Guard { grants: None, protected: Vec::new(), ignores_recognized_names, ..self.clone() }
    }

    pub(crate) fn without_grants(self) -> Guard {
        Guard { grants: None, ..self }
    }

    /// Returns the caller's grants, if they restrict this client.
    pub fn grants(&self) -> Option<&Grants> {
        self.grants.as_deref()
    }

    /// Removes from a response what the caller's grants hide.
    pub(crate) fn redact(&self, request: &dyn Any, response: &mut dyn Any) {
        if let Some(grants) = self.grants().filter(|grants| grants.is_partial()) {
            redaction::apply(grants, request, response);
        }
    }

    fn check_grants(&self, key: ApiKey, request: &dyn Any) -> Result<()> {
        let Some(grants) = self.grants() else { return Ok(()) };
        let subject = format!("the admin daemon denied {key}");
        requirements::of(key, request).into_iter().try_for_each(|need| check_grant(grants, need, &subject))
    }

    /// Returns whether requests with this API key are read-only.
    pub(super) fn is_read_only_api(key: ApiKey) -> bool {
        READ_ONLY_APIS.contains(&key)
    }

    /// Returns an error if the profile forbids the request.
    pub fn check<R: Request>(&self, request: &R) -> Result<()> {
        self.check_request(R::KEY, request)
    }

    pub(crate) fn check_request(&self, key: ApiKey, request: &dyn Any) -> Result<()> {
        self.check_grants(key, request)?;

        if self.is_read_only() && may_create_topics(request) {
            return self.check_writable("creating a topic");
        }
        if !is_validate_only(request) {
            self.check_key(key)?;
        }

        self.check_data_loss(request)?;
        self.recognized_for_names().iter().try_for_each(|guard| guard.check_data_loss(request))
    }

    /// Returns an error if the request can lose the data of a protected name.
    fn check_data_loss(&self, request: &dyn Any) -> Result<()> {
        let Some(first_glob) = self.protected.first() else { return Ok(()) };

        for loss in possible_losses(request) {
            let what = if let Some(name) = loss.name {
                let Some(glob) = self.matching_glob(name) else { continue };
                let protected = format!("{} {name} is protected by {glob}", loss.kind);
                match loss.cause {
                    Some(cause) => format!("{protected}, and {cause} can cause data loss"),
                    None => protected,
                }
            } else {
                // The request names no resource, so it can affect any.
                format!("{first_glob} protects topics, and {} can cause data loss", loss.cause.unwrap_or("it"))
            };
            return Err(ClientError::Guarded { profile: self.profile.clone(), what });
        }
        Ok(())
    }

    /// Like [`Guard::check`], for a connection that sends `key` without going through this client.
    pub fn check_key(&self, key: ApiKey) -> Result<()> {
        if READ_ONLY_APIS.contains(&key) { Ok(()) } else { self.check_change(key.name()) }
    }

    /// Returns an error if the profile forbids a non-member to commit a group's offsets for a topic.
    pub fn check_commit(&self, group: &str, topic: &str) -> Result<()> {
        let topic = m::offset_commit::OffsetCommitRequestTopic { name: topic.to_owned(), ..Default::default() };
        self.check(&m::offset_commit::OffsetCommitRequest {
            group_id: group.to_owned(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        })
    }

    /// Returns an error if the profile is read-only. `action` is a change outside the Kafka protocol, such as
    /// `pausing a connector`.
    pub fn check_change(&self, action: &str) -> Result<()> {
        self.check_writable(action)?;
        self.give_notice();
        Ok(())
    }

    /// Returns an error if the profile protects this name. `kind` is the type of the resource, such as `connector`.
    pub fn check_protected(&self, kind: &str, name: &str) -> Result<()> {
        self.recognized_for_names().iter().try_for_each(|guard| guard.check_protected(kind, name))?;

        let Some(glob) = self.matching_glob(name) else { return Ok(()) };
        Err(ClientError::Guarded {
            profile: self.profile.clone(),
            what: format!("{kind} {name} is protected by {glob}"),
        })
    }

    fn read_only_error(&self, action: &str) -> ClientError {
        let read_only = || format!("the profile is read-only, and {action} modifies the cluster");
        ClientError::Guarded { profile: self.profile.clone(), what: self.refusal.clone().unwrap_or_else(read_only) }
    }

    fn matching_glob(&self, name: &str) -> Option<&str> {
        self.protected.iter().map(String::as_str).find(|glob| glob_matches(glob, name))
    }
}

/// Checks a privilege, and reports a denial as a broker would. `subject` says what cannot be done.
pub fn check_grant(grants: &Grants, (privilege, resource): (Privilege, Resource<'_>), subject: &str) -> Result<()> {
    grants
        .check(privilege, resource)
        .map_err(|reason| ClientError::refused(subject, denial_code(resource), Some(reason)))
}

const fn denial_code(resource: Resource<'_>) -> ErrorCode {
    match resource {
        Resource::Topic(_) => ErrorCode::TopicAuthorizationFailed,
        Resource::Group(_) => ErrorCode::GroupAuthorizationFailed,
        Resource::Cluster | Resource::Subject(_) | Resource::Connector(..) => ErrorCode::ClusterAuthorizationFailed,
    }
}

/// Splits the value of `logbus.protect` into globs.
///
/// A properties file keeps quotes, brackets and trailing comments as part of the value, and a glob that silently matches
/// nothing would protect nothing. Group ids may contain any of those characters, so both readings are protected.
fn protected_globs(list: &str) -> Vec<String> {
    let is_punctuation =
        |c: char| c.is_whitespace() || "\"'`\u{201c}\u{201d}\u{201e}\u{2018}\u{2019}[]{};|".contains(c);
    // A class or an alternative is not supported, so everything that starts like it is protected.
    let widened = list.split(',').filter_map(|entry| Some(format!("{}*", before_unsupported_syntax(entry)?)));
    let mut globs = Vec::from_iter(widened);
    for entry in list.split(',').map(str::trim) {
        let uncommented = entry.split_once(" #").map_or(entry, |(before, _)| before);
        // The lone `*` of `team *` must not protect every name.
        let words = uncommented.split(is_punctuation).filter(|word| word.contains(char::is_alphanumeric));
        globs.extend([entry, uncommented.trim_matches(is_punctuation)].into_iter().chain(words).map(str::to_owned));
    }
    globs.dedup();
    globs.into_iter().filter(|glob| !glob.is_empty()).collect()
}

/// Returns the start of a glob such as `keep[0-9]` or `keep{a,b}`, up to the syntax that logbus does not support.
pub fn before_unsupported_syntax(glob: &str) -> Option<&str> {
    let start = glob.split_once(['[', '{'])?.0.trim().trim_start_matches(['"', '\'']);
    (!start.is_empty()).then_some(start)
}

/// Returns whether a request makes a broker create the topics that it names.
fn may_create_topics(request: &dyn Any) -> bool {
    let request = request.downcast_ref::<m::metadata::MetadataRequest>();
    request.is_some_and(|r| r.allow_auto_topic_creation && r.topics.as_ref().is_some_and(|named| !named.is_empty()))
}

/// Returns whether a request has `validate_only` set.
fn is_validate_only(request: &dyn Any) -> bool {
    macro_rules! trial {
        ($($module:ident :: $request:ident),*) => {
            false $(|| request.downcast_ref::<m::$module::$request>().is_some_and(|r| r.validate_only))*
        };
    }
    trial!(
        create_topics::CreateTopicsRequest,
        create_partitions::CreatePartitionsRequest,
        incremental_alter_configs::IncrementalAlterConfigsRequest,
        alter_configs::AlterConfigsRequest,
        alter_client_quotas::AlterClientQuotasRequest,
        update_features::UpdateFeaturesRequest
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(pairs: &[(&str, &str)]) -> Guard {
        let mut properties = Properties::default();
        pairs.iter().for_each(|(key, value)| properties.set(key, value));
        Guard::from_properties(&properties).unwrap()
    }

    #[test]
    fn protected_globs_work_with_quotes_brackets_and_other_separators() {
        let protects = |list: &str, name: &str| guard(&[(Guard::PROTECT, list)]).matching_glob(name).is_some();
        for list in [
            "\"fresh*\"",
            "'fresh*'",
            "\u{201c}fresh*\u{201d}",
            "\"audit, fresh*\"",
            "[\"audit\", \"fresh*\"]",
            "audit fresh*",
            "audit;fresh*",
            "fresh* # other teams read these",
        ] {
            assert!(protects(list, "fresh-1") && !protects(list, "other"), "{list}");
        }
        assert!(protects("\"*\"", "other") && protects("keep[0-9]", "keep2") && protects("keep{a,b}", "keepb"));
        assert!(protects("team *", "team a") && !protects("team *", "other"));
    }

    #[test]
    fn a_misspelled_guard_is_refused() {
        for key in ["logbus.readonly", "logbus.read_only", "logbus.protected", "logbus.mask.field"] {
            let properties = Properties::parse(format!("{key}=true").as_bytes()).unwrap();
            assert!(Guard::from_properties(&properties).is_err(), "{key}");
        }
    }

    #[test]
    fn a_read_only_profile_allows_reads_and_validate_only_requests() {
        let guard = guard(&[(Guard::PROFILE, "prod"), (Guard::READ_ONLY, "true")]);
        assert!(guard.check(&m::metadata::MetadataRequest::default()).is_ok());
        let create = m::create_topics::CreateTopicsRequest { validate_only: true, ..Default::default() };
        assert!(guard.check(&create).is_ok());
        let refused = guard.check(&m::create_topics::CreateTopicsRequest::default()).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "blocked by profile prod: the profile is read-only, and CreateTopics modifies the cluster"
        );
        assert!(guard.check_key(ApiKey::Produce).is_err() && guard.check_key(ApiKey::Fetch).is_ok());
    }

    #[test]
    fn blocks_destructive_requests_on_protected_names() {
        let guard = guard(&[(Guard::PROFILE, "prod"), (Guard::PROTECT, "prod-*, audit")]);
        let delete = |name: &str| m::delete_topics::DeleteTopicsRequest {
            topic_names: vec!["other".to_owned(), name.to_owned()],
            ..Default::default()
        };
        assert!(guard.check(&delete("test")).is_ok());
        let refused = guard.check(&delete("prod-orders")).unwrap_err();
        assert_eq!(refused.to_string(), "blocked by profile prod: topic prod-orders is protected by prod-*");
        let mut commit = m::offset_commit::OffsetCommitRequest { group_id: "audit".into(), ..Default::default() };
        assert!(guard.check(&commit).is_err());
        // A member of the group may commit as it consumes.
        commit.generation_id_or_member_epoch = 3;
        assert!(guard.check(&commit).is_ok());
        let produce = m::produce::ProduceRequest::default();
        assert!(guard.check(&produce).is_ok());
    }

    #[test]
    fn blocks_configs_and_elections_that_can_lose_data() {
        use m::elect_leaders::{ElectLeadersRequest, TopicPartitions};
        use m::incremental_alter_configs::{AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest};
        let guard = guard(&[(Guard::PROFILE, "prod"), (Guard::PROTECT, "prod-*")]);
        let set = |resource_type, name: &str, setting: &str, value: Option<&str>| {
            let config_operation = i8::from(value.is_none());
            let value = value.map(str::to_owned);
            let configs = vec![AlterableConfig { name: setting.to_owned(), config_operation, value }];
            let resources = vec![AlterConfigsResource { resource_type, resource_name: name.to_owned(), configs }];
            guard.check(&IncrementalAlterConfigsRequest { resources, ..Default::default() }).map_err(|e| e.to_string())
        };
        let topic = 2;
        let broker = 4;
        assert_eq!(
            set(topic, "prod-orders", "retention.ms", Some("1")).unwrap_err(),
            "blocked by profile prod: topic prod-orders is protected by prod-*, and retention.ms can cause data loss"
        );
        assert_eq!(
            set(broker, "", "log.retention.ms", Some("1")).unwrap_err(),
            "blocked by profile prod: prod-* protects topics, and log.retention.ms can cause data loss"
        );
        for (setting, value) in [
            ("retention.bytes", Some("1")),
            ("retention.ms", None),
            ("remote.storage.enable", None),
            ("cleanup.policy", Some("compact")),
            ("unclean.leader.election.enable", Some("true")),
        ] {
            assert!(set(topic, "prod-orders", setting, value).is_err(), "{setting}");
            assert!(set(topic, "test", setting, value).is_ok(), "{setting}");
        }
        for (setting, value) in [("retention.ms", "-1"), ("max.message.bytes", "5"), ("compression.type", "zstd")] {
            assert!(set(topic, "prod-orders", setting, Some(value)).is_ok(), "{setting}");
        }
        let elect = |election_type, topic: &str| {
            let topics = vec![TopicPartitions { topic: topic.to_owned(), partitions: vec![0] }];
            guard.check(&ElectLeadersRequest { election_type, topic_partitions: Some(topics), ..Default::default() })
        };
        assert!(elect(0, "prod-orders").is_ok() && elect(1, "test").is_ok() && elect(1, "prod-orders").is_err());
        let replaced = m::alter_configs::AlterConfigsResource {
            resource_type: topic,
            resource_name: "prod-orders".into(),
            configs: Vec::new(),
        };
        let replace = m::alter_configs::AlterConfigsRequest { resources: vec![replaced], ..Default::default() };
        assert!(guard.check(&replace).is_err(), "AlterConfigs resets omitted configs to their defaults");
    }
}
