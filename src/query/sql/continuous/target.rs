//! Encodes the keys and values of `INSERT` with the target's format and schema.

use crate::table::TopicTable;
use crate::{Result, SqlError};
use logbus_records::{Encoder, Format, Part};
use logbus_schema::DataType;

/// The encoding of the target's keys or values. By default they are text.
#[derive(Default)]
pub(crate) struct TargetEncoding {
    format: Format,
    encoder: Option<Encoder>,
    /// The type of the schema.
    pub data_type: Option<DataType>,
}

impl TargetEncoding {
    /// Finds the format and the latest schema of a part of the target's records.
    pub fn find(source: &TopicTable, target: &str, part: Part) -> Result<TargetEncoding> {
        let execution = &source.execution;
        let decoder = &source.execution.engine.decoder;
        let mut encoding = TargetEncoding { format: decoder.format(target, part), ..TargetEncoding::default() };
        if let Some((schema, message)) = decoder.file_schema(part).filter(|_| encoding.format.is_bare()) {
            (encoding.encoder, encoding.data_type) = (decoder.file_encoder(part), Some(schema.data_type(&message)));
        } else if let Some(registry) = execution.engine.registry.as_ref().filter(|_| encoding.format.allows_schema())
            && let Some(latest) = execution.wait(registry.latest(&part.subject(target)))??
        {
            let encoder =
                execution.wait(Encoder::registered(registry, &latest.definition, Some(latest.id), None))??;
            let data_type = execution.wait(registry.parse(&latest.definition))??.data_type(&[0]);
            (encoding.encoder, encoding.data_type) = (Some(encoder), Some(data_type));
        }
        let framed = encoding.encoder.take().map(|encoder| encoder.framed_as(encoding.format)).transpose();
        encoding.encoder = framed.map_err(|reason| unwritable(target, part, &reason))?;
        Ok(encoding)
    }

    /// Fails if the part cannot be written, or would silently lose the source's format.
    pub fn check(&self, source: &TopicTable, target: &str, part: Part) -> Result<()> {
        let format = self.format;
        let name = part.name();
        let topic = &source.snapshot.topic;
        if format.is_read_only() {
            return Err(unwritable(target, part, &format!("the format {format} can be read, but not written")));
        }
        if format.needs_schema() && self.encoder.is_none() {
            return Err(unwritable(
                target,
                part,
                &format!("the format {format} needs the subject {}", part.subject(target)),
            ));
        }
        let read = source.execution.engine.decoder.format(topic, part);
        let has_no_format = format == Format::default() && self.encoder.is_none();
        if has_no_format && read != Format::default() && !read.is_text() && source.reads(part) {
            return Err(SqlError::invalid(
                format!("the {name}s of {topic} have the format {read}, but those of {target} have none"),
                format!("add {target}={read} to --{name}-format, or {target}=text to write them as text"),
            ));
        }
        Ok(())
    }

    /// Encodes JSON, or a string without its quotes.
    pub fn encode(&self, text: Vec<u8>) -> Result<Vec<u8>, String> {
        let format = self.format;
        match &self.encoder {
            Some(encoder) if format.has_type_of_schema() => {
                encoder.encode_key(&text).map_err(|error| format!("does not match its schema: {error}"))
            }
            _ if format.has_type_of_schema() || format.is_text() => Ok(text),
            encoder => format.encode(&text, encoder.as_ref()).or_else(|reason| {
                let quoted = str::from_utf8(&text).ok().map(|text| serde_json::Value::from(text).to_string());
                let encoded = quoted.and_then(|json| format.encode(json.as_bytes(), encoder.as_ref()).ok());
                encoded.ok_or_else(|| format!("cannot be written as {format}: {reason}"))
            }),
        }
    }
}

fn unwritable(target: &str, part: Part, reason: &str) -> SqlError {
    let name = part.name();
    SqlError::invalid(
        format!("cannot write the {name}s of {target}: {reason}"),
        format!("name another format for it with --{name}-format {target}=FORMAT"),
    )
}
