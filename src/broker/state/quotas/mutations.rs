//! Controller mutation quota (KIP-599), which limits the rate of partition creations and deletions. The active
//! controller enforces it by removing throttled topics from a decision.

use std::collections::HashMap;

use super::Resource;
use super::bucket::TokenBucket;
use super::limits::{Limits, QuotaKey};
use super::window::Span;
use crate::controller::{Decision, Refusal};
use crate::metadata::MetadataImage;
use logbus_model::{ErrorCode, TimestampMs, Uuid};
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
use logbus_wire::messages::create_topics::{CreatableTopicResult, CreateTopicsResponse};
use logbus_wire::messages::delete_topics::DeleteTopicsResponse;
use logbus_wire::records::metadata::MetadataRecord;

/// Resource type of a topic in a `ConfigRecord`.
const TOPIC_RESOURCE_TYPE: i8 = 2;
/// Number of buckets at which full ones are dropped.
const SWEEP_THRESHOLD: usize = 1_000;

/// The client that sent a request.
#[derive(Clone, Copy, Debug)]
pub struct QuotaClient<'a> {
    /// The user.
    pub user: &'a str,
    /// The client id.
    pub client_id: &'a str,
    /// Whether the client supports THROTTLING_QUOTA_EXCEEDED. Other clients' requests succeed, and are throttled
    /// afterwards.
    pub is_strict: bool,
}

/// Remaining mutation quota per user and client ID.
#[derive(Debug)]
pub struct MutationQuotas {
    span: Span,
    /// Quotas cached from the image, rebuilt when they change.
    limits: Option<Limits>,
    buckets: HashMap<(Box<str>, Box<str>), TokenBucket>,
}

/// One client's quota during a request.
struct Allowance<'a> {
    bucket: Option<(&'a mut TokenBucket, f64)>,
    span: Span,
    is_strict: bool,
    now: TimestampMs,
    /// Highest throttle time so far.
    throttle_ms: i64,
}

impl Allowance<'_> {
    /// Charges for `partitions` mutations.
    ///
    /// # Errors
    /// THROTTLING_QUOTA_EXCEEDED if a strict client has already exceeded its quota.
    fn take(&mut self, partitions: usize) -> Result<(), Refusal> {
        let span = self.span;
        let now = self.now;
        let Some((bucket, rate)) = &mut self.bucket else { return Ok(()) };
        if self.is_strict {
            let due = bucket.delay_ms(span, *rate, now);
            if due > 0 {
                self.throttle_ms = self.throttle_ms.max(due);
                return Err(ErrorCode::ThrottlingQuotaExceeded.into());
            }
        }
        bucket.take(span, *rate, partitions as f64, now);
        if !self.is_strict {
            self.throttle_ms = self.throttle_ms.max(bucket.delay_ms(span, *rate, now));
        }
        Ok(())
    }

    fn throttle_time_ms(&self) -> i32 {
        i32::try_from(self.throttle_ms).unwrap_or(i32::MAX)
    }
}

/// Removes a topic's records from a decision.
fn remove_topic_records(records: &mut Vec<MetadataRecord>, topic: Uuid, name: &str) {
    records.retain(|record| match record {
        MetadataRecord::TopicRecord(r) => r.topic_id != topic,
        MetadataRecord::PartitionRecord(r) => r.topic_id != topic,
        MetadataRecord::RemoveTopicRecord(r) => r.topic_id != topic,
        MetadataRecord::ConfigRecord(r) => r.resource_type != TOPIC_RESOURCE_TYPE || r.resource_name != name,
        _ => true,
    });
}

impl MutationQuotas {
    /// Creates the quotas with no usage.
    pub fn new(span: Span) -> MutationQuotas {
        MutationQuotas { span, limits: None, buckets: HashMap::new() }
    }

    /// Invalidates the cached quotas after they changed in the image.
    pub fn changed(&mut self) {
        self.limits = None;
    }

    fn allowance(&mut self, image: &MetadataImage, client: QuotaClient<'_>, now: TimestampMs) -> Allowance<'_> {
        let span = self.span;
        let limits = self.limits.get_or_insert_with(|| Limits::new(Resource::Mutations, image.quotas()));
        let quota = limits.lookup(client.user, client.client_id);
        if self.buckets.len() >= SWEEP_THRESHOLD {
            self.buckets.retain(|_, bucket| !bucket.is_full(span, now));
        }
        let bucket = quota.map(|(QuotaKey { user, client_id }, rate)| {
            let new = || TokenBucket::full(span, rate, now);
            (self.buckets.entry((user.into(), client_id.into())).or_insert_with(new), rate)
        });
        Allowance { bucket, span, is_strict: client.is_strict, now, throttle_ms: 0 }
    }

    /// Applies the quota to a CreateTopics decision.
    pub fn create_topics(
        &mut self,
        image: &MetadataImage,
        client: QuotaClient<'_>,
        now: TimestampMs,
        Decision { mut records, answer: mut response }: Decision<CreateTopicsResponse>,
    ) -> Decision<CreateTopicsResponse> {
        let mut allowance = self.allowance(image, client, now);
        for topic in response.topics.iter_mut().filter(|topic| topic.error_code == 0) {
            if let Err(refusal) = allowance.take(usize::try_from(topic.num_partitions).unwrap_or(0)) {
                remove_topic_records(&mut records, topic.topic_id, &topic.name);
                *topic = CreatableTopicResult {
                    name: std::mem::take(&mut topic.name),
                    error_code: refusal.code.code(),
                    error_message: Some(refusal.text()),
                    ..CreatableTopicResult::default()
                };
            }
        }
        response.throttle_time_ms = allowance.throttle_time_ms();
        Decision { records, answer: response }
    }

    /// Applies the quota to a DeleteTopics decision.
    pub fn delete_topics(
        &mut self,
        image: &MetadataImage,
        client: QuotaClient<'_>,
        now: TimestampMs,
        Decision { mut records, answer: mut response }: Decision<DeleteTopicsResponse>,
    ) -> Decision<DeleteTopicsResponse> {
        let mut allowance = self.allowance(image, client, now);
        for topic in response.responses.iter_mut().filter(|topic| topic.error_code == 0) {
            let partitions = image.topic_by_id(topic.topic_id).map_or(0, |known| known.partitions.len());
            if let Err(refusal) = allowance.take(partitions) {
                remove_topic_records(&mut records, topic.topic_id, topic.name.as_deref().unwrap_or_default());
                (topic.error_code, topic.error_message) = (refusal.code.code(), Some(refusal.text()));
            }
        }
        response.throttle_time_ms = allowance.throttle_time_ms();
        Decision { records, answer: response }
    }

    /// Applies the quota to a CreatePartitions decision.
    pub fn create_partitions(
        &mut self,
        image: &MetadataImage,
        client: QuotaClient<'_>,
        now: TimestampMs,
        request: &CreatePartitionsRequest,
        Decision { mut records, answer: mut response }: Decision<CreatePartitionsResponse>,
    ) -> Decision<CreatePartitionsResponse> {
        let mut allowance = self.allowance(image, client, now);
        for result in response.results.iter_mut().filter(|result| result.error_code == 0) {
            let Some(topic) = image.topic(&result.name) else { continue };
            let wanted = request
                .topics
                .iter()
                .find(|requested| requested.name == result.name)
                .map_or(0, |requested| requested.count);
            let added = usize::try_from(wanted).unwrap_or(0).saturating_sub(topic.partitions.len());
            if let Err(refusal) = allowance.take(added) {
                if let Some(id) = image.topic_id(&result.name) {
                    remove_topic_records(&mut records, id, &result.name);
                }
                (result.error_code, result.error_message) = (refusal.code.code(), Some(refusal.text()));
            }
        }
        response.throttle_time_ms = allowance.throttle_time_ms();
        Decision { records, answer: response }
    }
}
