//! Produces a copy of an existing record. The parts that the user has not edited keep their bytes.

use super::{Encoded, send};
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role, topics};
use logbus_client::Isolation;
use logbus_grants::{Privilege, Resource};
use logbus_model::{SuggestedCommand, partition_for_key};
use logbus_ops::configs;
use logbus_records::framing::{Frame, is_id_header};
use logbus_records::{Encoder, Part};
use logbus_registry::SchemaId;
use logbus_transfer::read;
use logbus_wire::batch::Record;

/// Produces a record again: to the same partition, or with a new key to the partition of that key.
pub struct ResendRecord {
    /// The topic.
    pub topic: String,
    /// The partition of the original.
    pub partition: i32,
    /// The offset of the original.
    pub offset: i64,
    /// The new key, if it was edited: JSON if the original has a schema, and otherwise text.
    pub key: Option<String>,
    /// The new value, likewise.
    pub value: Option<String>,
    /// The new headers, if they were edited.
    pub headers: Option<Vec<(String, Option<String>)>>,
}

/// The copy, and where it goes.
pub struct Resend {
    record: Encoded,
    partition: i32,
    /// Whether the default partitioner has placed a new key, although it does not explain the original's partition.
    is_partitioner_in_doubt: bool,
}

impl ResendRecord {
    fn edited_parts(&self) -> Vec<&'static str> {
        let parts = [("key", self.key.is_some()), ("value", self.value.is_some()), ("headers", self.headers.is_some())];
        parts.into_iter().filter(|(_, is_edited)| *is_edited).map(|(name, _)| name).collect()
    }

    async fn may_be_compacted(&self, context: &Context) -> bool {
        let described = configs::describe(&context.cluster, &[configs::Resource::topic(&self.topic)], false).await;
        let mut entries = described.into_iter().flatten().flat_map(|topic| topic.result).flatten();
        let policy = entries.find(|entry| entry.name == "cleanup.policy").and_then(|entry| entry.value);
        policy.is_none_or(|policy| policy.contains("compact"))
    }

    /// Encodes an edit as the original was encoded: with the same schema, or as text.
    async fn encode(&self, context: &Context, part: Part, edit: &str, original: &Encoded) -> Result<Vec<u8>> {
        let refusal = |reason: &str| {
            ActionError::usage(format!("the {} cannot be edited, because {reason}", part.name()))
                .with_hint("send it unchanged, or use `logbus produce --input-format json`")
        };
        if original.headers.iter().any(|(name, _)| is_id_header(part, name)) {
            return Err(refusal("its schema ID is in a header"));
        }
        let data = original.data[part as usize].as_deref().unwrap_or_default();
        let (id, frame) = match Frame::find(data, None) {
            Some(frame @ Frame { id: SchemaId::Id(id), .. }) => (id, frame),
            None if str::from_utf8(data).is_ok() => return Ok(edit.into()),
            _ => return Err(refusal("it is binary")),
        };
        let registry = context.registry.as_ref().ok_or_else(|| refusal("no Schema Registry is configured"))?;
        let definition = registry.by_id(SchemaId::Id(id), Some(&part.subject(&self.topic))).await?;
        let definition = definition.ok_or_else(|| refusal(&format!("the registry has no schema {id}")))?;
        let encoder = Encoder::like(registry, &definition, id, &frame).await?;
        let text = edit.as_bytes();
        let encoded = if part == Part::Key { encoder.encode_key(text) } else { encoder.encode(text) };
        encoded.map_err(|error| ActionError::usage(format!("the {} does not fit schema {id}: {error}", part.name())))
    }
}

fn copy_of(record: &Record<'_>) -> Encoded {
    let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
    let headers = record.headers.map(|header| (header.key.to_vec(), owned(header.value))).collect();
    Encoded { data: [owned(record.key), owned(record.value)], headers }
}

impl Action for ResendRecord {
    type Plan = Resend;
    type Output = ();

    fn title(&self) -> String {
        format!("send offset {} of {}-{} again", self.offset, self.topic, self.partition)
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn privilege(&self) -> Privilege {
        Privilege::Produce
    }

    fn targets<'a>(&'a self, _: Option<&'a Resend>) -> Vec<Resource<'a>> {
        vec![Resource::Topic(&self.topic)]
    }

    fn commands(&self, _: Option<&Resend>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("produce").arg(&self.topic).option("--input-format", "json");
        vec![command.flag_if(self.key.is_some(), "--repartition")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Resend> {
        let at = (self.topic.clone(), self.partition);
        let mut record = read::one(&context.cluster, &at, self.offset, Isolation::ReadCommitted, &copy_of).await?;
        let old_key = record.data[Part::Key as usize].clone();
        for (part, edit) in [(Part::Key, &self.key), (Part::Value, &self.value)] {
            if let Some(edit) = edit {
                record.data[part as usize] = Some(self.encode(context, part, edit, &record).await?);
            }
        }
        if let Some(headers) = &self.headers {
            record.set_headers(headers);
        }

        let new_key = record.data[Part::Key as usize].as_ref().filter(|key| Some(*key) != old_key.as_ref());
        let Some(new_key) = new_key else {
            return Ok(Resend { record, partition: self.partition, is_partitioner_in_doubt: false });
        };
        // Later records and tombstones with the new key must reach the copy.
        let count = topics::fetch(&context.cluster, &self.topic).await?.partitions.len() as i32;
        let partition = partition_for_key(new_key, count);
        let is_partitioner_in_doubt = old_key.is_some_and(|key| partition_for_key(&key, count) != self.partition);
        Ok(Resend { record, partition, is_partitioner_in_doubt })
    }

    fn resources(&self, _: &Resend) -> Resources {
        Resources::topics([&self.topic])
    }

    async fn preview(&self, context: &Context, resend: &Resend) -> Result<(Report, ())> {
        let Resend { record, partition, is_partitioner_in_doubt } = resend;
        let mut report = record.preview(&self.topic, Some(*partition));
        report.lines.push(match &self.edited_parts()[..] {
            [] => format!("it is an exact copy of offset {}, with a new timestamp", self.offset),
            parts => format!("it is a copy of offset {}, with your {}", self.offset, parts.join(" and ")),
        });
        if *partition != self.partition {
            report.lines.push(format!("the new key belongs to partition {partition}"));
        }
        if *is_partitioner_in_doubt {
            report.warnings.push(format!(
                "the original is not in the partition that Java's default partitioner chooses for its key; if the \
                 producers use another partitioner, their records with the new key may not be in partition {partition}"
            ));
        }
        if record.data.iter().all(Option::is_some) && self.may_be_compacted(context).await {
            report.warnings.push(format!(
                "in a compacted topic, it replaces every record with its key in partition {partition}, even a newer one"
            ));
        }
        Ok((report, ()))
    }

    fn difference(&self, previewed: &Resend, current: &Resend) -> Option<String> {
        (previewed.partition != current.partition).then(|| format!("topic {} got more partitions", self.topic))
    }

    async fn run(&self, context: &Context, resend: &Resend) -> Result<(Report, ())> {
        Ok((send(context, &self.topic, Some(resend.partition), &resend.record).await?, ()))
    }

    async fn verify(&self, _: &Context, _: &Resend, (): &()) -> Result<bool> {
        // All in-sync replicas have acknowledged the record.
        Ok(true)
    }
}
