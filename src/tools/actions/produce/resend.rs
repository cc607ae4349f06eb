//! Produces a copy of an existing record. The parts that the user has not edited keep their bytes.

use super::{Encoded, send};
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role};
use logbus_client::Isolation;
use logbus_grants::{Privilege, Resource};
use logbus_model::SuggestedCommand;
use logbus_ops::configs;
use logbus_records::framing::{Frame, is_id_header};
use logbus_records::{Encoder, Part};
use logbus_registry::SchemaId;
use logbus_transfer::read;
use logbus_wire::batch::Record;

/// Produces a record again, to the same partition.
pub struct ResendRecord {
    /// The topic.
    pub topic: String,
    /// The partition.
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
    type Plan = Encoded;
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

    fn targets<'a>(&'a self, _: Option<&'a Encoded>) -> Vec<Resource<'a>> {
        vec![Resource::Topic(&self.topic)]
    }

    fn commands(&self, _: Option<&Encoded>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("produce").arg(&self.topic).option("--input-format", "json")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Encoded> {
        let at = (self.topic.clone(), self.partition);
        let mut record = read::one(&context.cluster, &at, self.offset, Isolation::ReadCommitted, &copy_of).await?;
        for (part, edit) in [(Part::Key, &self.key), (Part::Value, &self.value)] {
            if let Some(edit) = edit {
                record.data[part as usize] = Some(self.encode(context, part, edit, &record).await?);
            }
        }
        if let Some(headers) = &self.headers {
            record.set_headers(headers);
        }
        Ok(record)
    }

    fn resources(&self, _: &Encoded) -> Resources {
        Resources::topics([&self.topic])
    }

    async fn preview(&self, context: &Context, record: &Encoded) -> Result<(Report, ())> {
        let mut report = record.preview(&self.topic, Some(self.partition));
        report.lines.push(match &self.edited_parts()[..] {
            [] => format!("it is an exact copy of offset {}, with a new timestamp", self.offset),
            parts => format!("it is a copy of offset {}, with your {}", self.offset, parts.join(" and ")),
        });
        if record.data.iter().all(Option::is_some) && self.may_be_compacted(context).await {
            report.warnings.push("in a compacted topic, it replaces any newer record with its key".to_owned());
        }
        Ok((report, ()))
    }

    async fn run(&self, context: &Context, record: &Encoded) -> Result<(Report, ())> {
        Ok((send(context, &self.topic, Some(self.partition), record).await?, ()))
    }

    async fn verify(&self, _: &Context, _: &Encoded, (): &()) -> Result<bool> {
        // All in-sync replicas have acknowledged the record.
        Ok(true)
    }
}
