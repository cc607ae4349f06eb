//! Record output formats: the value, a line of JSON or a template.

use std::io::{self, Write};

use logbus_cli_common::record_json;
use logbus_records::{self as records, Decoder, Encoding, Format, Source, header_number};
use logbus_text::display;
use logbus_wire::batch::Record;

/// An output format for records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Formatter {
    /// The value and a newline.
    Value,
    /// One JSON object per line.
    Json,
    /// Text with placeholders.
    Template(Vec<Part>),
}

/// A piece of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// Literal text.
    Text(String),
    /// A field of the record.
    Field(Field),
}

/// A template placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// The topic.
    Topic,
    /// The partition.
    Partition,
    /// The offset.
    Offset,
    /// The timestamp in RFC 3339 format.
    Time,
    /// The timestamp in milliseconds.
    Timestamp,
    /// The key; empty for null.
    Key,
    /// The value; empty for null.
    Value,
    /// The headers as comma-separated `name=value` pairs.
    Headers,
}

/// The reason why an output format is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The text is neither the name of a format nor a template.
    #[error("unknown format `{0}`: expected value, json, or a template with fields such as {{key}}")]
    UnknownFormat(String),
    /// A template has a placeholder with this name.
    #[error("unknown field {{{0}}}: expected topic, partition, offset, time, timestamp, key, value or headers")]
    UnknownField(String),
}

/// A buffer for decoding, which is reused from record to record.
pub(crate) type Scratch = Vec<u8>;

impl Formatter {
    /// Parses `value`, `json` or a template. Appends a newline to a template that does not end with one.
    ///
    /// # Errors
    /// Fails if the template has no fields or an unknown field.
    pub fn parse(text: &str) -> Result<Formatter, FormatError> {
        match text {
            "value" => Ok(Formatter::Value),
            "json" => Ok(Formatter::Json),
            _ if text.contains('{') => parse_template(text).map(Formatter::Template),
            _ => Err(FormatError::UnknownFormat(text.to_owned())),
        }
    }

    /// Writes one record.
    pub(super) fn write(
        &self,
        topic: &str,
        partition: i32,
        record: &Record<'_>,
        decoder: &Decoder,
        scratch: &mut Scratch,
        out: &mut impl Write,
    ) -> io::Result<()> {
        match self {
            Formatter::Value => write_field(Field::Value, topic, partition, record, decoder, scratch, out)?,
            Formatter::Json => record_json::write(topic, partition, record, decoder, scratch, out)?,
            Formatter::Template(parts) => {
                return parts.iter().try_for_each(|part| match part {
                    Part::Text(text) => out.write_all(text.as_bytes()),
                    Part::Field(field) => write_field(*field, topic, partition, record, decoder, scratch, out),
                });
            }
        }
        out.write_all(b"\n")
    }
}

fn parse_template(text: &str) -> Result<Vec<Part>, FormatError> {
    let mut parts = Vec::new();
    let mut literal = String::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        match c {
            '\\' => literal.push(match rest.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('0') => '\0',
                Some(other) => other,
                None => '\\',
            }),
            '{' => {
                let name: String = rest.by_ref().take_while(|c| *c != '}').collect();
                if !literal.is_empty() {
                    parts.push(Part::Text(std::mem::take(&mut literal)));
                }
                parts.push(Part::Field(parse_field(&name)?));
            }
            c => literal.push(c),
        }
    }

    if !literal.ends_with('\n') {
        literal.push('\n');
    }
    parts.push(Part::Text(literal));
    Ok(parts)
}

fn parse_field(name: &str) -> Result<Field, FormatError> {
    Ok(match name {
        "topic" => Field::Topic,
        "partition" => Field::Partition,
        "offset" => Field::Offset,
        "time" => Field::Time,
        "timestamp" => Field::Timestamp,
        "key" => Field::Key,
        "value" => Field::Value,
        "headers" => Field::Headers,
        other => return Err(FormatError::UnknownField(other.to_owned())),
    })
}

fn write_field(
    field: Field,
    topic: &str,
    partition: i32,
    record: &Record<'_>,
    decoder: &Decoder,
    scratch: &mut Scratch,
    out: &mut impl Write,
) -> io::Result<()> {
    let mut write_decoded = |part| {
        let Some(source) = Source::of(topic, part, record) else { return Ok(()) };
        let content = decoder.show(&source, scratch);
        out.write_all(match (&content.encoding, content.bytes) {
            (Encoding::Decoded(info), [b'"', text @ .., b'"']) if info.format.is_some_and(Format::is_string) => text,
            (_, bytes) => bytes,
        })
    };

    match field {
        Field::Topic => out.write_all(topic.as_bytes()),
        Field::Partition => write!(out, "{partition}"),
        Field::Offset => write!(out, "{}", record.offset),
        Field::Time if record.timestamp.0 == -1 => out.write_all(display::EMPTY.as_bytes()),
        Field::Time => out.write_all(display::rfc3339(record.timestamp.0).as_bytes()),
        Field::Timestamp => write!(out, "{}", record.timestamp),
        Field::Key => write_decoded(records::Part::Key),
        Field::Value => write_decoded(records::Part::Value),
        Field::Headers => {
            for (i, header) in record.headers.enumerate() {
                if i > 0 {
                    out.write_all(b",")?;
                }
                out.write_all(header.key)?;
                out.write_all(b"=")?;

                let value = header.value.unwrap_or_default();
                match header_number(header.key, value) {
                    Some(number) => write!(out, "{number}")?,
                    None => out.write_all(value)?,
                }
            }
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::Headers;

    fn show(form: &str, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let record = Record {
            offset: Offset(7),
            timestamp: TimestampMs(1_700_000_000_123),
            offset_delta: 0,
            attributes: 0,
            key,
            value,
            headers: Headers::default(),
            size_in_bytes: 0,
        };
        let mut out = Vec::new();
        Formatter::parse(form).unwrap().write("t", 3, &record, &Decoder::default(), &mut Vec::new(), &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn values_templates_and_json_lines() {
        assert_eq!(show("value", None, Some(b"hi")), "hi\n");
        assert_eq!(
            show("CreateTime:{timestamp}\\t{key}\\t{value}", Some(b"k"), Some(b"v")),
            "CreateTime:1700000000123\tk\tv\n"
        );
        assert_eq!(show("{topic}-{partition}@{offset}\\n", None, None), "t-3@7\n");
        let json: Value = serde_json::from_str(&show("json", None, Some(&[0xff, 1]))).unwrap();
        assert_eq!(
            (&json["key"], &json["value_hex"], &json["time"]),
            (&Value::Null, &json!("ff01"), &json!("2023-11-14T22:13:20.123Z"))
        );
    }

    #[test]
    fn error_names_the_unknown_field() {
        let error = |text| Formatter::parse(text).unwrap_err().to_string();
        assert!(error("{colour}").starts_with("unknown field {colour}: "));
        assert!(error("vlaue").ends_with("a template with fields such as {key}"));
    }
}
