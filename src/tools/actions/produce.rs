//! Produces one record.

mod resend;

use std::time::Duration;

pub use self::resend::ResendRecord;

use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Role, topics};
use logbus_client::{Producer, ProducerConfig, ProducerRecord};
use logbus_grants::{Privilege, Resource};
use logbus_model::{ErrorCode, SuggestedCommand, Warning, plural};
use logbus_records::{Encoder, Part};
use logbus_registry::Registered;
use logbus_text::display;
use logbus_transfer::keys;

/// The delivery timeout, including retries.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Produces one record to an existing topic. If the context has a registry, the topic's latest schemas encode it.
pub struct ProduceRecord {
    /// The topic.
    pub topic: String,
    /// The partition. Without one, the key selects it.
    pub partition: Option<i32>,
    /// The key.
    pub key: Option<String>,
    /// The value.
    pub value: Option<String>,
    /// The names and values of the headers.
    pub headers: Vec<(String, Option<String>)>,
}

/// The bytes of a record.
#[derive(Clone, Default)]
pub(crate) struct Encoded {
    /// The key and the value.
    data: [Option<Vec<u8>>; 2],
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// The record, and the schemas of its key and its value.
#[derive(Default)]
pub struct Plan {
    record: Encoded,
    schemas: [Option<Registered>; 2],
    /// The partition that the user or the key selects.
    partition: Option<i32>,
}

impl Action for ProduceRecord {
    type Plan = Plan;
    type Output = ();

    fn title(&self) -> String {
        format!("produce a record to {}", self.topic)
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn privilege(&self) -> Privilege {
        Privilege::Produce
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Topic(&self.topic)]
    }

    fn commands(&self, plan: Option<&Plan>) -> Vec<SuggestedCommand> {
        // The record is left out, because commands reach the audit log.
        let subject = |part: Part| Some(&plan?.schemas[part as usize].as_ref()?.subject);
        let command = SuggestedCommand::new("produce").arg(&self.topic).options("--key-subject", subject(Part::Key));
        vec![command.options("--subject", subject(Part::Value)).options("--partition", self.partition)]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Plan> {
        let topic = topics::fetch(&context.cluster, &self.topic).await?;
        if let Some(index) = self.partition.filter(|index| topic.partitions.iter().all(|p| p.index != *index)) {
            let count = plural(topic.partitions.len(), "partition");
            let message = format!("partition {index} does not exist: topic {} has {count}", topic.name);
            return Err(ActionError::failed(message).with_code(ErrorCode::UnknownTopicOrPartition));
        }
        let mut plan = Plan::default();
        plan.record.set_headers(&self.headers);
        for (part, text) in [(Part::Key, &self.key), (Part::Value, &self.value)] {
            let Some(text) = text else { continue };
            let (schema, bytes) = encode(context, &self.topic, part, text).await?.unzip();
            plan.schemas[part as usize] = schema;
            plan.record.data[part as usize] = bytes.or_else(|| Some(text.clone().into_bytes()));
        }

        plan.partition = match (self.partition, &plan.record.data[Part::Key as usize]) {
            (None, Some(key)) => partition_of(context, &self.topic, key, topic.partitions.len() as i32).await?,
            (partition, _) => partition,
        };
        Ok(plan)
    }

    fn resources(&self, _: &Plan) -> Resources {
        Resources::topics([&self.topic])
    }

    async fn preview(&self, _: &Context, plan: &Plan) -> Result<(Report, ())> {
        let mut report = plan.record.preview(&self.topic, plan.partition);
        for part in [Part::Key, Part::Value] {
            let Some(Registered { version, subject, .. }) = &plan.schemas[part as usize] else { continue };
            report.lines.push(format!("the {} is encoded with version {version} of {subject}", part.name()));
        }
        Ok((report, ()))
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, ())> {
        Ok((send(context, &self.topic, plan.partition, &plan.record).await?, ()))
    }

    async fn verify(&self, _: &Context, _: &Plan, (): &()) -> Result<bool> {
        // All in-sync replicas have acknowledged the record.
        Ok(true)
    }
}

/// Returns the partition that the topic's producers choose for a key, unless they spread it.
async fn partition_of(context: &Context, topic: &str, key: &[u8], count: i32) -> Result<Option<i32>> {
    Ok(keys::partitioner_of(&context.cluster, topic).await?.partition(Some(key), count))
}

/// Encodes JSON with the latest schema of the topic's subject, if there is one.
async fn encode(context: &Context, topic: &str, part: Part, text: &str) -> Result<Option<(Registered, Vec<u8>)>> {
    let Some(registry) = &context.registry else { return Ok(None) };
    let Some(schema) = registry.latest(&part.subject(topic)).await? else { return Ok(None) };
    let encoder = Encoder::registered(registry, &schema.definition, Some(schema.id), None).await?;
    let encoded = if part == Part::Key { encoder.encode_key(text.as_bytes()) } else { encoder.encode(text.as_bytes()) };
    let mismatch = |error| {
        ActionError::usage(format!("the {} does not fit the schema of {}: {error}", part.name(), schema.subject))
    };
    let bytes = encoded.map_err(mismatch)?;
    Ok(Some((schema, bytes)))
}

impl Encoded {
    fn set_headers(&mut self, headers: &[(String, Option<String>)]) {
        let bytes = |text: &String| text.clone().into_bytes();
        self.headers = headers.iter().map(|(name, value)| (bytes(name), value.as_ref().map(bytes))).collect();
    }

    fn preview(&self, topic: &str, partition: Option<i32>) -> Report {
        let describe = |part: Part| match &self.data[part as usize] {
            Some(bytes) => format!("a {} of {}", part.name(), display::size(bytes.len() as i64)),
            None => format!("a null {}", part.name()),
        };
        let place = partition.map_or_else(|| format!("topic {topic}"), |partition| format!("{topic}-{partition}"));
        let key = describe(Part::Key);
        let value = describe(Part::Value);
        let headers = plural(self.headers.len(), "header");
        let mut report = Report::new(format!("would produce 1 record to {place}, with {key}, {value} and {headers}"));
        if let [Some(_), None] = self.data {
            let warning =
                "a null value is a tombstone: if the topic is compacted, earlier records with this key are deleted";
            report.risk = Risk::Destructive;
            report.warnings = vec![Warning::effect(warning)];
        }
        report
    }
}

async fn send(context: &Context, topic: &str, partition: Option<i32>, record: &Encoded) -> Result<Report> {
    let [key, value] = &record.data;
    let config = ProducerConfig {
        linger: Duration::ZERO,
        delivery_timeout: DELIVERY_TIMEOUT,
        creates_topics: false,
        report_deliveries: true,
        ..ProducerConfig::default()
    };
    let mut producer = Producer::new(context.cluster.clone(), config);
    let headers: Vec<(&[u8], Option<&[u8]>)> = record.headers.iter().map(|h| (&h.0[..], h.1.as_deref())).collect();
    let sent = ProducerRecord {
        topic,
        partition,
        timestamp: None,
        key: key.as_deref(),
        value: value.as_deref(),
        headers: &headers,
    };
    producer.send(&sent).await?;
    producer.flush().await?;
    let delivery = producer.take_deliveries().into_iter().next();
    let delivery = delivery
        .ok_or_else(|| ActionError::failed("the leader did not acknowledge the record; it may have been written"))?;
    let offset = delivery.result?;
    Ok(Report::new(format!("produced 1 record to {topic}-{} at offset {offset}", delivery.partition)))
}
