//! Produces one record.

use std::time::Duration;

use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Role, topics};
use logbus_client::{Producer, ProducerConfig, ProducerRecord};
use logbus_grants::{Privilege, Resource};
use logbus_model::{ErrorCode, SuggestedCommand, plural};
use logbus_records::{Encoder, Part};
use logbus_registry::Registered;
use logbus_text::display;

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

/// The encoded key and value, and their schemas.
#[derive(Default)]
pub struct Plan {
    data: [Option<Vec<u8>>; 2],
    schemas: [Option<Registered>; 2],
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
        // The producer would create a topic that does not exist.
        let topic = topics::fetch(&context.cluster, &self.topic).await?;
        if let Some(index) = self.partition.filter(|index| topic.partitions.iter().all(|p| p.index != *index)) {
            let count = plural(topic.partitions.len(), "partition");
            let message = format!("partition {index} does not exist: topic {} has {count}", topic.name);
            return Err(ActionError::failed(message).with_code(ErrorCode::UnknownTopicOrPartition));
        }
        let mut plan = Plan::default();
        for (part, text) in [(Part::Key, &self.key), (Part::Value, &self.value)] {
            let Some(text) = text else { continue };
            let (schema, bytes) = encode(context, &self.topic, part, text).await?.unzip();
            plan.schemas[part as usize] = schema;
            plan.data[part as usize] = bytes.or_else(|| Some(text.clone().into_bytes()));
        }
        Ok(plan)
    }

    fn resources(&self, _: &Plan) -> Resources {
        Resources::topics([&self.topic])
    }

    async fn preview(&self, _: &Context, plan: &Plan) -> Result<(Report, ())> {
        let mut report = Report::new(summary(self));
        for part in [Part::Key, Part::Value] {
            let Some(Registered { version, subject, .. }) = &plan.schemas[part as usize] else { continue };
            report.lines.push(format!("the {} is encoded with version {version} of {subject}", part.name()));
        }
        if self.key.is_some() && self.value.is_none() {
            let warning =
                "a null value is a tombstone: if the topic is compacted, earlier records with this key are deleted";
            (report.risk, report.warnings) = (Risk::Destructive, vec![warning.to_owned()]);
        }
        Ok((report, ()))
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, ())> {
        Ok((send(context, self, &plan.data).await?, ()))
    }

    async fn verify(&self, _: &Context, _: &Plan, (): &()) -> Result<bool> {
        // All in-sync replicas have acknowledged the record.
        Ok(true)
    }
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

fn summary(record: &ProduceRecord) -> String {
    let describe = |part: &str, text: &Option<String>| match text {
        Some(text) => format!("a {part} of {}", display::size(text.len() as i64)),
        None => format!("a null {part}"),
    };
    let place = match record.partition {
        Some(partition) => format!("{}-{partition}", record.topic),
        None => format!("topic {}", record.topic),
    };
    let key = describe("key", &record.key);
    let value = describe("value", &record.value);
    format!("would produce 1 record to {place}, with {key}, {value} and {}", plural(record.headers.len(), "header"))
}

async fn send(context: &Context, record: &ProduceRecord, [key, value]: &[Option<Vec<u8>>; 2]) -> Result<Report> {
    let config = ProducerConfig {
        linger: Duration::ZERO,
        delivery_timeout: DELIVERY_TIMEOUT,
        report_deliveries: true,
        ..ProducerConfig::default()
    };
    let mut producer = Producer::new(context.cluster.clone(), config);
    let headers: Vec<(&[u8], Option<&[u8]>)> =
        record.headers.iter().map(|h| (h.0.as_bytes(), h.1.as_deref().map(str::as_bytes))).collect();
    let sent = ProducerRecord {
        topic: &record.topic,
        partition: record.partition,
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
    Ok(Report::new(format!("produced 1 record to {}-{} at offset {offset}", record.topic, delivery.partition)))
}
