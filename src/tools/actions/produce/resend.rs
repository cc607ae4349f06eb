//! Produces a copy of an existing record. The parts that the user has not edited keep their bytes.

use std::collections::BTreeSet;

use super::{Encoded, send};
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role, topics};
use logbus_client::Isolation;
use logbus_grants::{Privilege, Resource};
use logbus_model::{SuggestedCommand, Warning};
use logbus_ops::configs;
use logbus_ops::tiering::protection;
use logbus_records::framing::{Frame, is_id_header};
use logbus_records::{Encoder, Part};
use logbus_registry::SchemaId;
use logbus_transfer::copy::Origin;
use logbus_transfer::read;
use logbus_wire::batch::{Header, Record};

/// Produces a record again: to its own partition, or a dead letter to the one that it came from. A copy with a new key
/// goes to the partition of that key.
pub struct ResendRecord {
    /// The topic of the original.
    pub topic: String,
    /// The partition of the original.
    pub partition: i32,
    /// The offset of the original.
    pub offset: i64,
    /// The topic of the copy: that of the original, or the origin that its headers name.
    pub destination: String,
    /// The new key, if it was edited: JSON if the original or the destination has a schema, and otherwise text.
    pub key: Option<String>,
    /// The new value, likewise.
    pub value: Option<String>,
    /// The new headers, if they were edited.
    pub headers: Option<Vec<(String, Option<String>)>>,
    /// The positions of the original's headers that stay among the new ones, with their bytes.
    pub kept_headers: BTreeSet<usize>,
}

/// The copy, and where it goes.
pub struct Resend {
    record: Encoded,
    partition: i32,
    /// Whether a new key has selected another partition.
    is_moved_by_key: bool,
}

impl ResendRecord {
    fn edited_parts(&self) -> Vec<&'static str> {
        let parts = [("key", self.key.is_some()), ("value", self.value.is_some()), ("headers", self.headers.is_some())];
        parts.into_iter().filter(|(_, is_edited)| *is_edited).map(|(name, _)| name).collect()
    }

    fn is_to_origin(&self) -> bool {
        self.destination != self.topic
    }

    /// Returns the origin of the record, which must be the destination.
    fn origin(&self, original: &Encoded) -> Result<Origin> {
        let headers = original.headers.iter().map(|(name, value)| Header { key: name, value: value.as_deref() });
        let origin = Origin::of(&Vec::from_iter(headers)).filter(|origin| origin.topic == self.destination);

        origin.ok_or_else(|| {
            ActionError::usage(format!("the record's headers do not name {} as its origin", self.destination))
                .with_hint("`logbus copy` sends records to any topic")
        })
    }

    /// Returns the original with the edits.
    async fn edit(&self, context: &Context, original: &Encoded) -> Result<Encoded> {
        let mut copy = original.clone();
        for (part, edit) in [(Part::Key, &self.key), (Part::Value, &self.value)] {
            if let Some(edit) = edit {
                copy.data[part as usize] = Some(self.encode(context, part, edit, original).await?);
            }
        }

        if let Some(headers) = &self.headers {
            copy.set_headers(headers);
            for &position in &self.kept_headers {
                let missing = || ActionError::usage(format!("the record has no header at position {position}"));
                let header = original.headers.get(position).ok_or_else(missing)?;
                copy.headers.insert(position.min(copy.headers.len()), header.clone());
            }
        }
        Ok(copy)
    }

    async fn may_be_compacted(&self, context: &Context) -> bool {
        let topic = configs::Resource::topic(&self.destination);
        let described = configs::describe(&context.cluster, &[topic], false).await;
        let mut entries = described.into_iter().flatten().flat_map(|topic| topic.result).flatten();
        let policy = entries.find(|entry| entry.name == "cleanup.policy").and_then(|entry| entry.value);
        policy.is_none_or(|policy| policy.contains("compact"))
    }

    /// Encodes an edit with the original's schema, or else with the destination's latest one. Without either, it is text.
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
            None if str::from_utf8(data).is_ok() => {
                let encoded = super::encode(context, &self.destination, part, edit).await?;
                return Ok(encoded.map_or_else(|| edit.into(), |(_, bytes)| bytes));
            }
            _ => return Err(refusal("it is binary")),
        };
        let registry = context.registry.as_ref().ok_or_else(|| refusal("no Schema Registry is configured"))?;
        let definition = registry.by_id(SchemaId::Id(id), Some(&part.subject(&self.destination))).await?;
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
        let place = if self.is_to_origin() { format!("to {}", self.destination) } else { "again".to_owned() };
        let title = format!("send offset {} of {}-{} {place}", self.offset, self.topic, self.partition);

        match &self.edited_parts()[..] {
            [] => title,
            parts => format!("{title} (edited: {})", parts.join(", ")),
        }
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn privilege(&self) -> Privilege {
        Privilege::Produce
    }

    fn targets<'a>(&'a self, _: Option<&'a Resend>) -> Vec<Resource<'a>> {
        vec![Resource::Topic(&self.destination)]
    }

    fn commands(&self, resend: Option<&Resend>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("produce").arg(&self.destination).option("--input-format", "json");
        if self.is_to_origin() {
            return vec![command.options("--partition", resend.map(|resend| resend.partition))];
        }
        vec![command.flag_if(self.key.is_some(), "--repartition")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Resend> {
        let at = (self.topic.clone(), self.partition);
        let original = read::one(&context.cluster, &at, self.offset, Isolation::ReadCommitted, &copy_of).await?;
        let old_key = original.data[Part::Key as usize].as_deref();

        let mut origin = None;
        if self.is_to_origin() {
            origin = Some(self.origin(&original)?);
            protection::check_destination(&self.destination)?;
        }

        let count = topics::fetch(&context.cluster, &self.destination).await?.partitions.len() as i32;
        let old_partition = match (origin.map(|origin| origin.partition(count)), old_key) {
            (None, _) => Some(self.partition),
            (Some(None), Some(key)) => super::partition_of(context, &self.destination, key, count).await?,
            (Some(named), _) => named,
        };
        let old_partition = old_partition.unwrap_or(self.partition % count.max(1));

        let record = self.edit(context, &original).await?;
        let new_key = record.data[Part::Key as usize].as_deref().filter(|key| Some(*key) != old_key);

        // Later records and tombstones with the new key must reach the copy.
        let partition = match new_key {
            Some(key) => super::partition_of(context, &self.destination, key, count).await?.unwrap_or(old_partition),
            None => old_partition,
        };
        Ok(Resend { record, partition, is_moved_by_key: partition != old_partition })
    }

    fn resources(&self, _: &Resend) -> Resources {
        Resources::topics([&self.topic, &self.destination])
    }

    async fn preview(&self, context: &Context, resend: &Resend) -> Result<(Report, ())> {
        let Resend { record, partition, is_moved_by_key } = resend;
        let mut report = record.preview(&self.destination, Some(*partition));
        report.lines.push(match &self.edited_parts()[..] {
            [] => format!("it is an exact copy of offset {}, with a new timestamp", self.offset),
            parts => format!("it is a copy of offset {}, with your {}", self.offset, parts.join(" and ")),
        });
        if *is_moved_by_key {
            report.lines.push(format!("the new key belongs to partition {partition}"));
        }
        if self.is_to_origin() {
            report.lines.push(format!("the dead letter stays in {}, so a later redrive also sends it", self.topic));
        }

        if record.data.iter().all(Option::is_some) && self.may_be_compacted(context).await {
            report.warnings.push(Warning::effect(format!(
                "in a compacted topic, it replaces every record with its key in partition {partition}, even a newer one"
            )));
        }
        Ok((report, ()))
    }

    fn difference(&self, previewed: &Resend, current: &Resend) -> Option<String> {
        (previewed.partition != current.partition).then(|| format!("topic {} got more partitions", self.destination))
    }

    async fn run(&self, context: &Context, resend: &Resend) -> Result<(Report, ())> {
        Ok((send(context, &self.destination, Some(resend.partition), &resend.record).await?, ()))
    }

    async fn verify(&self, _: &Context, _: &Resend, (): &()) -> Result<bool> {
        // All in-sync replicas have acknowledged the record.
        Ok(true)
    }
}
