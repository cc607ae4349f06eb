//! ShareFetch (API 78) and ShareAcknowledge (API 79).

mod respond;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use self::respond::{PartitionResult, Results};
use super::call::{Call, ConnectionState, Dispatched, Reply, Service, decoded};
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::groups::MAX_STRING_BYTES;
use crate::runtime::coordinators::share_fetch::{ConnectionId, ShareFetch, ShareLeader};
use crate::runtime::monitoring::clients::Meter;
use crate::runtime::security::access::Permissions;
use logbus_config::EffectiveGroupConfig;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, Uuid};
use logbus_state::metadata::{MetadataImage, SHARE_FEATURE};
use logbus_state::share_partition::{
    Acknowledgements, AcquireMode, AcquireRequest, FINAL_EPOCH, INITIAL_EPOCH, SessionFetch, ShareError,
    SharePartitionKey,
};
use logbus_wire::codec::Reader;
use logbus_wire::messages::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use logbus_wire::messages::share_fetch::ShareFetchRequest;

/// The length of a UUID as text.
const MAX_MEMBER_ID_CHARS: usize = 36;
/// Maximum number of partitions in a share session that do not exist. This bounds the size of a session.
const MAX_UNKNOWN_PARTITIONS: usize = 10_000;

/// The acknowledgements of a request for one partition.
type PartitionAcknowledgements = (SharePartitionKey, Result<Acknowledgements, ShareError>);

const fn invalid(message: &'static str) -> ShareError {
    ShareError::new(ErrorCode::InvalidRequest, message)
}

/// A request of a member that is authorized for its group.
struct Member<'a> {
    broker: &'a Arc<Broker>,
    leader: &'a ShareLeader,
    group: &'a str,
    id: &'a str,
    image: Arc<MetadataImage>,
    permissions: Permissions,
    /// The authorization result of each topic so far.
    topics: BTreeMap<Uuid, Result<(), ErrorCode>>,
    results: Results,
}

/// Handles ShareFetch.
pub(super) fn serve(service: &mut Service, call: Call, input: Reader, connection: ConnectionState<'_>) -> Dispatched {
    let broker = Arc::clone(&service.broker);
    let meter = Arc::clone(connection.meter);
    decoded::<ShareFetchRequest>(&call.clone(), input, |request| {
        Dispatched::Later(Box::pin(async move {
            fetch(&broker, &call, &meter, &request).await.unwrap_or_else(|error| respond::fetch_error(&call, error))
        }))
    })
}

async fn fetch(
    broker: &Arc<Broker>,
    call: &Call,
    meter: &Meter,
    request: &ShareFetchRequest,
) -> Result<Reply, ShareError> {
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let mut member = Member::authorize(broker, call, request.group_id.as_deref(), request.member_id.as_deref())?;
    let mode = match request.share_acquire_mode {
        0 => AcquireMode::BatchOptimized,
        1 => AcquireMode::RecordLimit,
        _ => return Err(invalid("Invalid share acquire mode in the request.")),
    };
    if request.is_renew_ack
        && [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms] != [0; 4]
    {
        return Err(invalid("maxBytes, minBytes, maxRecords and maxWaitMs must be set to 0 if isRenewAck is true."));
    }
    let acknowledgements = piggybacked_acknowledgements(request);
    if request.share_session_epoch == INITIAL_EPOCH && !acknowledgements.is_empty() {
        return Err(invalid("A request that opens a share session cannot acknowledge records."));
    }
    let session = match member.update_session(call, request) {
        Ok(session) => session,
        Err(code) => {
            if code == ErrorCode::ShareSessionLimitReached {
                // Clients retry at once.
                tokio::time::sleep_until(deadline).await;
            }
            return Err(code.into());
        }
    };
    if session.partitions.iter().filter(|key| !member.exists(**key)).count() > MAX_UNKNOWN_PARTITIONS {
        member.leader.close_session(member.group, member.id, session.id);
        return Err(invalid("The share session has too many partitions that do not exist."));
    }
    // The response must wait for the acknowledgements anyway, and they make room for more in-flight records.
    member.acknowledge(acknowledgements).await;
    let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0);
    let max_bytes = max_bytes.min(broker.settings.fetch_max_bytes).min(broker.quotas.fetch_at_most(&call.origin));
    if request.share_session_epoch == FINAL_EPOCH {
        member.leader.close_session(member.group, member.id, session.id);
    } else {
        let max_records = request.max_records.into();
        let batch_size = request.batch_size.into();
        let fetch = ShareFetch {
            group: member.group,
            session: session.id,
            partitions: Vec::with_capacity(session.partitions.len()),
            request: AcquireRequest { member: member.id.into(), mode, max_records, batch_size },
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
            max_bytes,
            deadline,
        };
        member.fetch(fetch, &session).await;
    }
    for ((topic_id, _), result) in member.results.iter().filter(|(_, result)| result.delivered.bytes() > 0) {
        if let Some(topic) = member.image.topic_by_id(*topic_id) {
            meter.count_topic(&topic.name, 0, result.delivered.bytes());
        }
    }
    Ok(respond::fetch(broker, call, &member.results, member.lock_duration_ms()))
}

fn piggybacked_acknowledgements(request: &ShareFetchRequest) -> Vec<PartitionAcknowledgements> {
    let mut all = Vec::new();
    for topic in &request.topics {
        for partition in topic.partitions.iter().filter(|partition| !partition.acknowledgement_batches.is_empty()) {
            let batches = partition.acknowledgement_batches.iter();
            let batches = batches.map(|batch| (batch.first_offset, batch.last_offset, &batch.acknowledge_types[..]));
            all.push((
                (topic.topic_id, partition.partition_index),
                Acknowledgements::parse(batches, request.is_renew_ack),
            ));
        }
    }
    all
}

/// Handles ShareAcknowledge.
pub(super) async fn acknowledge(
    broker: Arc<Broker>,
    call: Call,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    let handled = async {
        let mut member = Member::authorize(&broker, &call, request.group_id.as_deref(), request.member_id.as_deref())?;
        let group = member.group;
        let id = member.id;
        let epoch = request.share_session_epoch;
        let session = member.leader.with_sessions(|sessions| sessions.acknowledge(group, id, epoch))?;
        let mut all = Vec::new();
        for topic in &request.topics {
            for partition in &topic.partitions {
                let batches = partition.acknowledgement_batches.iter();
                let batches =
                    batches.map(|batch| (batch.first_offset, batch.last_offset, &batch.acknowledge_types[..]));
                let parsed = Acknowledgements::parse(batches, request.is_renew_ack);
                all.push(((topic.topic_id, partition.partition_index), parsed));
            }
        }
        member.acknowledge(all).await;
        if epoch == FINAL_EPOCH {
            member.leader.close_session(group, id, session);
        }
        Ok(respond::acknowledge(&broker, &call, &member.results, member.lock_duration_ms()))
    };
    handled.await.unwrap_or_else(respond::acknowledge_error)
}

impl<'a> Member<'a> {
    fn authorize(
        broker: &'a Arc<Broker>,
        call: &Call,
        group: Option<&'a str>,
        id: Option<&'a str>,
    ) -> Result<Member<'a>, ShareError> {
        let image = broker.metadata.image();
        if image.features().level(SHARE_FEATURE) < 1 {
            return Err(ShareError::new(ErrorCode::UnsupportedVersion, "Share groups need share.version 1 or later."));
        }
        let group = group.filter(|group| (1..=MAX_STRING_BYTES).contains(&group.len()));
        let group = group.ok_or(invalid("Invalid group id in the request."))?;
        let permissions = broker.permissions(&call.origin);
        permissions.check(Operation::Read, ResourceType::Group, group)?;
        let id = id.filter(|id| (1..=MAX_MEMBER_ID_CHARS).contains(&id.chars().count()));
        let id = id.ok_or(invalid("Invalid member id in the request."))?;
        let leader = broker.groups.share_leader();
        Ok(Member { broker, leader, group, id, image, permissions, topics: BTreeMap::new(), results: Results::new() })
    }

    fn lock_duration_ms(&self) -> i32 {
        self.leader.config(self.group).rules.lock_duration_ms
    }

    fn update_session(&self, call: &Call, request: &ShareFetchRequest) -> Result<SessionFetch, ErrorCode> {
        let requested = request.topics.iter();
        let requested =
            requested.flat_map(|topic| topic.partitions.iter().map(|p| (topic.topic_id, p.partition_index)));
        let forgotten = request.forgotten_topics_data.iter();
        let forgotten = forgotten.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)));
        self.leader.with_sessions(|sessions| {
            if request.share_session_epoch == INITIAL_EPOCH {
                let config = EffectiveGroupConfig::new(&self.broker.config, []);
                let max_sessions = usize::try_from(config.int("group.share.max.share.sessions")).unwrap_or(0);
                sessions.open(self.group, self.id, ConnectionId::of(&call.origin), max_sessions)?;
            }
            sessions.fetch(self.group, self.id, request.share_session_epoch, requested, forgotten)
        })
    }

    fn exists(&self, (topic_id, index): SharePartitionKey) -> bool {
        self.image.topic_by_id(topic_id).is_some_and(|topic| topic.partition(index).is_some())
    }

    /// Checks that the member may read the partition, and that it exists.
    fn check(&mut self, key: SharePartitionKey) -> Result<(), ErrorCode> {
        let authorize = || self.permissions.check_topic_id(Operation::Read, &self.image, key.0);
        (*self.topics.entry(key.0).or_insert_with(authorize))?;
        if self.exists(key) { Ok(()) } else { Err(ErrorCode::UnknownTopicOrPartition) }
    }

    fn result(&mut self, key: SharePartitionKey) -> &mut PartitionResult {
        self.results.entry(key).or_default()
    }

    /// Applies the acknowledgements of all partitions, and waits until they are stored.
    async fn acknowledge(&mut self, all: Vec<PartitionAcknowledgements>) {
        let rules = self.leader.config(self.group).rules;
        let mut writes = Vec::with_capacity(all.len());
        for (key, acknowledgements) in all {
            let write = self.check(key).map_err(ShareError::from).and(acknowledgements).and_then(|acknowledgements| {
                if acknowledgements.runs().next().is_none() {
                    return Ok(None);
                }
                Ok(Some(self.leader.get(self.broker, self.group, key)?.acknowledge(self.id, acknowledgements, &rules)))
            });
            writes.push((key, write));
        }
        // The writes have all started, so they overlap.
        for (key, write) in writes {
            let error = match write {
                Ok(Some(stored)) => stored.await.err(),
                Ok(None) => None,
                Err(error) => Some(error),
            };
            let result = self.result(key);
            result.acknowledge_error = result.acknowledge_error.or(error);
        }
    }

    async fn fetch(&mut self, mut fetch: ShareFetch<'_>, session: &SessionFetch) {
        let wants_records = fetch.request.max_records > 0 && fetch.max_bytes > 0;
        for key in session.partitions.iter().filter(|key| wants_records || session.added.contains(key)) {
            match self.check(*key).and_then(|()| self.leader.get_or_create(self.broker, self.group, *key)) {
                Ok(share) => {
                    if session.added.contains(key) {
                        share.revalidate();
                    }
                    fetch.partitions.push(share);
                }
                Err(code) => self.result(*key).fetch_error = Some(code.into()),
            }
        }
        for (key, outcome) in fetch.run(self.leader).await {
            match outcome {
                Ok(delivered) => self.result(key).delivered = delivered,
                Err(error) => self.result(key).fetch_error = Some(error),
            }
        }
    }
}
