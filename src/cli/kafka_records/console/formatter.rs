//! Record formatters of the console consumer (`DefaultMessageFormatter` and related classes).

use std::io::{self, Write};
use std::sync::Arc;

use crate::console::{old_formatter, schemas};
use logbus_kafka_common::cluster::{Settings, settings_of};
use logbus_kafka_common::grammar::jopt::Options;
use logbus_kafka_common::grammar::usage::{Stop, Streams, key_values, log4j};
use logbus_offline::dump::{CoordinatorRecord, CoordinatorTopic, GROUP_METADATA, Unreadable, jackson};
use logbus_records::{Decoder, Encoding, Part};
use logbus_wire::batch::{Record, TimestampType};

const PACKAGE: &str = "org.apache.kafka.tools.consumer.";
const DESERIALIZERS: [&str; 3] = ["key.deserializer", "value.deserializer", "headers.deserializer"];
const SERIALIZATION: &str = "org.apache.kafka.common.serialization.";

/// The record fields to print, and their separators.
#[derive(Clone, Debug)]
pub(crate) struct Formatter {
    format: Format,
    timestamp: bool,
    partition: bool,
    offset: bool,
    delivery: bool,
    epoch: bool,
    headers: bool,
    key: bool,
    value: bool,
    key_separator: Vec<u8>,
    line_separator: Vec<u8>,
    headers_separator: Vec<u8>,
    null_literal: Vec<u8>,
    key_deserializer: Deserializer,
    value_deserializer: Deserializer,
    headers_deserializer: Deserializer,
    schemas: Option<SchemaFormat>,
}

/// The additions of Confluent's formatters.
#[derive(Clone, Debug)]
struct SchemaFormat {
    decoder: Arc<Decoder>,
    /// Whether keys have a schema, rather than a deserializer.
    decodes_keys: bool,
    /// The text between data and its schema ID, if IDs are printed.
    id_separator: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Default,
    NoOp,
    /// Prints the selected record types of a coordinator topic as JSON.
    Coordinator(CoordinatorTopic, RecordTypes),
    /// Prints them in the text format of the classes before Kafka 4.0.
    OldCoordinator(CoordinatorTopic, RecordTypes),
}

/// The record types of a coordinator topic to print.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecordTypes {
    All,
    Commits,
    ClassicGroups,
    ShareGroups,
}

impl RecordTypes {
    const fn contains(self, ty: i16) -> bool {
        match self {
            RecordTypes::All => true,
            RecordTypes::Commits => matches!(ty, 0 | 1),
            RecordTypes::ClassicGroups => ty == GROUP_METADATA,
            RecordTypes::ShareGroups => matches!(ty, 10..=15),
        }
    }
}

/// Returns the format for a formatter class from before Kafka 4.0.
fn format_for_old_class(class: &str) -> Option<Format> {
    let topic = |topic, kinds| Some(Format::OldCoordinator(topic, kinds));
    match class {
        "kafka.tools.DefaultMessageFormatter" | "kafka.tools.LoggingMessageFormatter" => Some(Format::Default),
        "kafka.tools.NoOpMessageFormatter" => Some(Format::NoOp),
        "kafka.coordinator.group.GroupMetadataManager$OffsetsMessageFormatter" => {
            topic(CoordinatorTopic::Offsets, RecordTypes::Commits)
        }
        "kafka.coordinator.group.GroupMetadataManager$GroupMetadataMessageFormatter" => {
            topic(CoordinatorTopic::Offsets, RecordTypes::ClassicGroups)
        }
        "kafka.coordinator.transaction.TransactionLog$TransactionLogMessageFormatter" => {
            topic(CoordinatorTopic::Transactions, RecordTypes::All)
        }
        _ => None,
    }
}

/// Returns Kafka's error for an unknown formatter class, which is only its name, with a hint if there is one.
fn unknown_class(class: &str) -> Stop {
    let hint = match class {
        "kafka.coordinator.group.GroupMetadataManager" | "kafka.coordinator.transaction.TransactionLog" => {
            "\nhint: put the class name in single quotes, because the shell removes the part that starts with $"
        }
        "kafka.tools.ChecksumMessageFormatter" => {
            "\nhint: this formatter was removed in Kafka 3.0: kafka-dump-log prints the checksums of batches"
        }
        _ => "",
    };
    Stop::Usage(format!("{class}{hint}"))
}

/// Returns the format for a formatter class.
fn format_for_class(class: &str) -> Option<Format> {
    let topic = |topic, kinds| Some(Format::Coordinator(topic, kinds));
    let Some(name) = class.strip_prefix(PACKAGE) else { return format_for_old_class(class) };
    match name {
        "DefaultMessageFormatter" => Some(Format::Default),
        // The logging formatter also logs each record, but below the log level of the tools.
        "LoggingMessageFormatter" => Some(Format::Default),
        "NoOpMessageFormatter" => Some(Format::NoOp),
        "OffsetsMessageFormatter" => topic(CoordinatorTopic::Offsets, RecordTypes::Commits),
        "GroupMetadataMessageFormatter" => topic(CoordinatorTopic::Offsets, RecordTypes::ClassicGroups),
        "ShareGroupMessageFormatter" => topic(CoordinatorTopic::Offsets, RecordTypes::ShareGroups),
        "TransactionLogMessageFormatter" => topic(CoordinatorTopic::Transactions, RecordTypes::All),
        "group.share.ShareGroupStateMessageFormatter" => topic(CoordinatorTopic::ShareState, RecordTypes::All),
        _ => None,
    }
}

/// Prints a record of a coordinator topic, if it has one of the selected types.
fn write_coordinator(
    topic: CoordinatorTopic,
    kinds: RecordTypes,
    record: &Record<'_>,
    format: &dyn Fn(&CoordinatorRecord) -> String,
    out: &mut dyn Write,
) -> io::Result<()> {
    let Some(key) = record.key else { return Ok(()) };
    match CoordinatorRecord::read(topic, key, record.value, false) {
        Ok(read) if kinds.contains(read.ty) => out.write_all(format(&read).as_bytes()),
        Ok(_) | Err(Unreadable::UnknownType(_)) => Ok(()),
        Err(Unreadable::Broken(why)) => {
            let text = format!("Could not read record at offset {} due to: {why}", record.offset.0);
            Err(io::Error::new(io::ErrorKind::InvalidData, text))
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Deserializer {
    /// Prints the bytes unchanged.
    Raw,
    Integer,
    Long,
    Short,
    Float,
    Double,
    Uuid,
}

impl Deserializer {
    fn from_class(class: &str) -> Option<Deserializer> {
        match class.strip_prefix(SERIALIZATION) {
            Some("StringDeserializer" | "ByteArrayDeserializer" | "BytesDeserializer" | "ByteBufferDeserializer") => {
                Some(Deserializer::Raw)
            }
            Some("IntegerDeserializer") => Some(Deserializer::Integer),
            Some("LongDeserializer") => Some(Deserializer::Long),
            Some("ShortDeserializer") => Some(Deserializer::Short),
            Some("FloatDeserializer") => Some(Deserializer::Float),
            Some("DoubleDeserializer") => Some(Deserializer::Double),
            Some("UUIDDeserializer") => Some(Deserializer::Uuid),
            _ => None,
        }
    }

    fn write(self, bytes: &[u8], out: &mut dyn Write) -> io::Result<()> {
        let size_error = |size: usize| {
            let text = format!("Size of data received by {self:?}Deserializer is not {size}");
            io::Error::new(io::ErrorKind::InvalidData, text)
        };
        match self {
            Deserializer::Raw => out.write_all(bytes),
            Deserializer::Integer => {
                write!(out, "{}", i32::from_be_bytes(bytes.try_into().map_err(|_| size_error(4))?))
            }
            Deserializer::Long => write!(out, "{}", i64::from_be_bytes(bytes.try_into().map_err(|_| size_error(8))?)),
            Deserializer::Short => write!(out, "{}", i16::from_be_bytes(bytes.try_into().map_err(|_| size_error(2))?)),
            Deserializer::Float => {
                write!(out, "{:?}", f32::from_be_bytes(bytes.try_into().map_err(|_| size_error(4))?))
            }
            Deserializer::Double => {
                write!(out, "{:?}", f64::from_be_bytes(bytes.try_into().map_err(|_| size_error(8))?))
            }
            Deserializer::Uuid => out.write_all(bytes),
        }
    }
}

impl SchemaFormat {
    /// Reads the formatter's properties, and removes Confluent's deserializers from them, which it replaces.
    fn new(servers: Option<&str>, settings: &mut Settings) -> Result<SchemaFormat, Stop> {
        settings.retain(|key, class| !(DESERIALIZERS.contains(&key.as_str()) && class.starts_with("io.confluent.")));
        let prints_ids = settings.get("print.schema.ids").is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        Ok(SchemaFormat {
            decoder: Arc::new(schemas::decoder(servers, settings)?),
            decodes_keys: !settings.contains_key("key.deserializer"),
            id_separator: prints_ids.then(|| settings.get("schema.id.separator").cloned().unwrap_or("\t".to_owned())),
        })
    }
}

impl Formatter {
    /// Creates the formatter from `--formatter` and its properties. With `has_schemas`, the default is Confluent's.
    ///
    /// # Errors
    /// Returns a usage error if the formatter class is unknown.
    pub fn from_options(has_schemas: bool, options: &Options, streams: &mut Streams<'_>) -> Result<Formatter, Stop> {
        let value = |name| options.value(name).map_err(Stop::uncaught_option);
        let class = value("formatter")?.unwrap_or_default();
        let has_schemas =
            has_schemas && !options.has("formatter") || schemas::type_of_class(class, "Formatter").is_some();
        let form =
            if has_schemas { Format::Default } else { format_for_class(class).ok_or_else(|| unknown_class(class))? };
        if options.has("formatter-property") && options.has("property") {
            return Err(Stop::Usage(
                "Options --property and --formatter-property cannot be specified together.".to_owned(),
            ));
        }
        let name = if options.has("property") && has_schemas {
            // Every guide uses this spelling, and the output is piped to JSON parsers.
            "property"
        } else if options.has("property") {
            // Kafka prints this among the records, which breaks the pipelines that were written for 3.x.
            writeln!(
                streams.err,
                "Option --property is deprecated and will be removed in a future version. Use --formatter-property instead."
            )?;
            "property"
        } else {
            "formatter-property"
        };
        let mut settings = match value("formatter-config")? {
            Some(file) => settings_of(file).map_err(|failure| Stop::Usage(failure.message))?,
            None => Settings::new(),
        };
        for side in ["key", "value"] {
            let option = if side == "key" { "key-deserializer" } else { "value-deserializer" };
            if let Some(class) = value(option)?.filter(|class| !class.is_empty()) {
                settings.insert(format!("{side}.deserializer"), class.to_owned());
            }
        }
        settings.extend(key_values(&options.values(name)));
        let schemas = has_schemas.then(|| SchemaFormat::new(value("bootstrap-server")?, &mut settings)).transpose()?;
        if form == Format::Default {
            let classes = DESERIALIZERS.iter().filter_map(|key| settings.get(*key));
            for class in classes.filter(|class| Deserializer::from_class(class).is_none()) {
                let text = format!(
                    "Unable to instantiate a deserializer from {class} ({PACKAGE}DefaultMessageFormatter)\njava.lang.ClassNotFoundException: {class}"
                );
                log4j("ERROR", text, streams.err)?;
            }
        }
        Ok(Formatter { schemas, ..Formatter::new(form, &settings) })
    }

    /// Returns the decoder of a formatter for records with schemas.
    pub(super) fn decoder(&self) -> Option<&Decoder> {
        self.schemas.as_ref().map(|schemas| &*schemas.decoder)
    }

    /// Creates a formatter from properties. An unknown deserializer falls back to raw bytes.
    fn new(form: Format, settings: &Settings) -> Formatter {
        let flag = |key, default| settings.get(key).map_or(default, |text| text.trim().eq_ignore_ascii_case("true"));
        let text = |key: &str, default: &str| settings.get(key).map_or(default, String::as_str).as_bytes().to_vec();
        let [key_reader, value_reader, headers_reader] = DESERIALIZERS.map(|key| {
            settings.get(key).and_then(|class| Deserializer::from_class(class)).unwrap_or(Deserializer::Raw)
        });
        Formatter {
            format: form,
            timestamp: flag("print.timestamp", false),
            partition: flag("print.partition", false),
            offset: flag("print.offset", false),
            delivery: flag("print.delivery", false),
            epoch: flag("print.epoch", false),
            headers: flag("print.headers", false),
            key: flag("print.key", false),
            value: flag("print.value", true),
            key_separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null_literal: text("null.literal", "null"),
            key_deserializer: key_reader,
            value_deserializer: value_reader,
            headers_deserializer: headers_reader,
            schemas: None,
        }
    }

    /// Prints one record, with its delivery count if it has one.
    ///
    /// # Errors
    /// Returns the write error, or [`io::ErrorKind::InvalidData`] if deserialization fails.
    pub fn write(
        &self,
        topic: &str,
        partition: i32,
        timestamp_type: TimestampType,
        record: &Record<'_>,
        delivery_count: Option<i16>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        match self.format {
            Format::NoOp => Ok(()),
            // Like Kafka's JSON formatters, this adds no newline.
            Format::Coordinator(topic, kinds) => {
                write_coordinator(topic, kinds, record, &|read| jackson(&read.to_json()), out)
            }
            Format::OldCoordinator(topic, kinds) => {
                write_coordinator(topic, kinds, record, &|read| old_formatter::line(topic, read), out)
            }
            Format::Default => self.write_default(topic, partition, timestamp_type, record, delivery_count, out),
        }
    }

    fn write_default(
        &self,
        topic: &str,
        partition: i32,
        timestamp_type: TimestampType,
        record: &Record<'_>,
        delivery_count: Option<i16>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let mut first = true;
        let mut separate = |out: &mut dyn Write| {
            if std::mem::take(&mut first) { Ok(()) } else { out.write_all(&self.key_separator) }
        };
        if self.timestamp {
            separate(out)?;
            match (record.timestamp.0, timestamp_type) {
                (-1, _) => write!(out, "NO_TIMESTAMP")?,
                (at, TimestampType::CreateTime) => write!(out, "CreateTime:{at}")?,
                (at, TimestampType::LogAppendTime) => write!(out, "LogAppendTime:{at}")?,
            }
        }
        if self.partition {
            separate(out)?;
            write!(out, "Partition:{partition}")?;
        }
        if self.offset {
            separate(out)?;
            write!(out, "Offset:{}", record.offset.0)?;
        }
        if self.delivery {
            separate(out)?;
            match delivery_count {
                Some(count) => write!(out, "Delivery:{count}")?,
                None => write!(out, "Delivery:NOT_PRESENT")?,
            }
        }
        if self.epoch {
            separate(out)?;
            write!(out, "Epoch:NOT_PRESENT")?;
        }
        if self.headers {
            separate(out)?;
            if record.headers.is_empty() {
                write!(out, "NO_HEADERS")?;
            }
            for (at, header) in record.headers.enumerate() {
                if at > 0 {
                    out.write_all(&self.headers_separator)?;
                }
                out.write_all(header.key)?;
                write!(out, ":")?;
                self.field(self.headers_deserializer, header.value, out)?;
            }
        }
        if self.key {
            separate(out)?;
            self.part(topic, Part::Key, record, out)?;
        }
        if self.value {
            separate(out)?;
            self.part(topic, Part::Value, record, out)?;
            out.write_all(&self.line_separator)?;
        } else if !first {
            out.write_all(&self.line_separator)?;
        }
        Ok(())
    }

    fn part(&self, topic: &str, part: Part, record: &Record<'_>, out: &mut dyn Write) -> io::Result<()> {
        let (deserializer, data) = match part {
            Part::Key => (self.key_deserializer, record.key),
            Part::Value => (self.value_deserializer, record.value),
        };
        let Some(schemas) = self.schemas.as_ref().filter(|schemas| part == Part::Value || schemas.decodes_keys) else {
            return self.field(deserializer, data, out);
        };
        let mut buffer = Vec::new();
        let content = data.map(|data| schemas.decoder.decode(topic, part, data, record.headers, &mut buffer));
        self.field(Deserializer::Raw, content.as_ref().map(|content| content.bytes), out)?;
        let Some(separator) = &schemas.id_separator else { return Ok(()) };
        let id = content.and_then(|content| match content.encoding {
            Encoding::Decoded(schema) | Encoding::Undecodable(schema, _) => schema.id,
            Encoding::Plain => None,
        });
        write!(out, "{separator}")?;
        self.field(Deserializer::Raw, id.map(|id| id.to_string()).as_deref().map(str::as_bytes), out)
    }

    fn field(&self, reader: Deserializer, bytes: Option<&[u8]>, out: &mut dyn Write) -> io::Result<()> {
        match bytes {
            Some(bytes) => reader.write(bytes, out),
            None => out.write_all(&self.null_literal),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::Headers;

    fn printed(pairs: &[(&str, &str)], key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let mut settings = Settings::new();
        pairs.iter().for_each(|(key, value)| drop(settings.insert((*key).to_owned(), (*value).to_owned())));
        let formatter = Formatter::new(Format::Default, &settings);
        let record = Record {
            offset: Offset(12),
            timestamp: TimestampMs(1_739_569_505_569),
            offset_delta: 0,
            attributes: 0,
            key,
            value,
            headers: Headers::default(),
            size_in_bytes: 0,
        };
        let mut out = Vec::new();
        formatter.write("t", 3, TimestampType::CreateTime, &record, None, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn prints_only_the_value_by_default() {
        assert_eq!(printed(&[], Some(b"k"), Some(b"v")), "v\n");
        assert_eq!(printed(&[], None, None), "null\n");
    }

    #[test]
    fn prints_all_fields_in_order() {
        let all = ["timestamp", "partition", "offset", "delivery", "epoch", "headers", "key"];
        let names: Vec<String> = all.iter().map(|part| format!("print.{part}")).collect();
        let pairs: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "true")).collect();
        assert_eq!(
            printed(&pairs, Some(b"k"), Some(b"v")),
            "CreateTime:1739569505569\tPartition:3\tOffset:12\tDelivery:NOT_PRESENT\tEpoch:NOT_PRESENT\tNO_HEADERS\tk\tv\n"
        );
    }

    #[test]
    fn last_field_ends_the_line_when_value_is_omitted() {
        assert_eq!(printed(&[("print.key", "true"), ("print.value", "false")], Some(b"k"), Some(b"v")), "k\n");
        assert_eq!(printed(&[("print.value", "false")], Some(b"k"), Some(b"v")), "");
    }

    #[test]
    fn deserializes_numbers_and_rejects_wrong_sizes() {
        let long = "org.apache.kafka.common.serialization.LongDeserializer";
        assert_eq!(printed(&[("value.deserializer", long)], None, Some(&[0, 0, 0, 0, 0, 0, 1, 0])), "256\n");
        let error = Deserializer::Long.write(b"x", &mut Vec::new()).unwrap_err();
        assert_eq!(error.to_string(), "Size of data received by LongDeserializer is not 8");
    }

    #[test]
    fn offsets_formatter_prints_only_commits_as_json_without_newline() {
        use logbus_wire::records::offsets::{OffsetCommitKey, OffsetCommitValue};
        use logbus_wire::schema::Message as _;
        let mut key = vec![0, 1];
        key.extend(OffsetCommitKey { group: "g".into(), topic: "t".into(), partition: 3 }.to_bytes(0));
        let mut value = vec![0, 3];
        value.extend(OffsetCommitValue { offset: 7, commit_timestamp: 9, ..Default::default() }.to_bytes(3));
        let shown = |class: &str, value: Option<&[u8]>| {
            let form = format_for_class(&format!("{PACKAGE}{class}")).unwrap();
            let formatter = Formatter::new(form, &Settings::new());
            let record = Record {
                offset: Offset(12),
                timestamp: TimestampMs(1),
                offset_delta: 0,
                attributes: 0,
                key: Some(&key),
                value,
                headers: Headers::default(),
                size_in_bytes: 0,
            };
            let mut out = Vec::new();
            formatter.write("t", 3, TimestampType::CreateTime, &record, None, &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let commits = "OffsetsMessageFormatter";
        let data = r#"{"type":1,"data":{"group":"g","topic":"t","partition":3}}"#;
        assert_eq!(
            shown(commits, Some(&value)),
            format!(
                r#"{{"key":{data},"value":{{"version":3,"data":{{"offset":7,"leaderEpoch":-1,"metadata":"","commitTimestamp":9}}}}}}"#
            )
        );
        assert_eq!(shown(commits, None), format!(r#"{{"key":{data},"value":null}}"#));
        assert_eq!(shown("GroupMetadataMessageFormatter", Some(&value)), "");
    }
}
