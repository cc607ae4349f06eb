//! Machine-readable output for file entries: JSON lines, YAML documents, CSV, or offsets only.

pub mod chunks;
pub mod progress;
pub mod transactions;

use std::io::{self, Write};
use std::path::Path;

use serde_json::{Value, json};

use self::transactions::Outcomes;
use crate::format::Format;
use crate::yaml;
use logbus_cli_common::dump_json::{add_decoded, add_exact_bytes, batch_json, partition_of, record_json};
use logbus_log::check::{Item, Problem, ProblemKind, Replica, ValidBatch};
use logbus_offline::dump::{
    Batch, DECOMPRESSED_LIMIT, Decoder, DumpError, Filter, OffsetIndexFile, RecordView, TimeIndexFile, control_record,
    read_producer_snapshot, read_transaction_index,
};
use logbus_text::display;
use logbus_text::table::Table;
use logbus_wire::batch::BatchError;

/// Options for dumping a log segment.
#[derive(Clone, Copy)]
pub struct DumpOptions<'a> {
    /// Whether to print records as well as batches.
    pub deep: bool,
    /// Decoder for keys and values, if they are printed.
    pub decoder: Option<Decoder>,
    /// Decoder for the keys and values that have a schema.
    pub schemas: Option<&'a logbus_records::Decoder>,
    /// The records to print.
    pub filter: &'a Filter,
    /// The output format, which is not a table.
    pub format: Format,
    /// The indexes of the CSV columns to print, or none for all.
    pub columns: &'a [usize],
    /// The replica that the segment is in, if that is known.
    pub replica: Option<&'a Replica>,
    /// Returns the outcomes of the log's transactions. It is called only if they are needed.
    pub outcomes: &'a dyn Fn() -> &'a Outcomes,
}

/// The reason why a file could not be printed.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    /// The file is damaged or unreadable.
    #[error(transparent)]
    Dump(#[from] DumpError),
    /// The output could not be written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A record or the file's name could not be decoded.
    #[error("{0}")]
    Undecodable(String),
}

/// The columns of CSV output.
pub const COLUMNS: [&str; 12] = [
    "PARTITION",
    "OFFSET",
    "TIMESTAMP",
    "PRODUCER",
    "EPOCH",
    "SEQUENCE",
    "CONTROL",
    "HEADERS",
    "KEY",
    "VALUE",
    "TRANSACTION",
    "DELETED",
];

/// Writes one JSON line or YAML document.
pub fn write_value(format: Format, value: &Value, out: &mut dyn Write) -> Result<(), EntryError> {
    match format {
        Format::Yaml => write!(out, "---\n{}", yaml::write(value)?)?,
        _ => writeln!(out, "{value}")?,
    }
    Ok(())
}

/// Returns the JSON form of damage.
pub fn problem_json(partition: &str, problem: &Problem) -> Value {
    json!({
        "kind": "damage",
        "partition": partition,
        "problem": problem.kind.name(),
        "file": problem.file.to_string_lossy(),
        "offset": problem.offset.0,
        "position": problem.bytes.as_ref().map(|bytes| bytes.start),
        "bytes": problem.bytes.as_ref().map(|bytes| bytes.end - bytes.start),
        "first_lost_offset": problem.lost.map(|lost| lost.first.0),
        "last_lost_offset": problem.lost.and_then(|lost| lost.last).map(|last| last.0),
        "message": problem.detail,
    })
}

/// Writes the batches of one segment, and their records if requested.
pub struct SegmentWriter<'a> {
    options: DumpOptions<'a>,
    partition: String,
    scratch: Vec<u8>,
    /// The number of records in CSV whose bytes are not text.
    pub lossy_records: u64,
}

impl<'a> SegmentWriter<'a> {
    /// Creates a writer for the segment at `path`.
    pub fn new(path: &Path, options: DumpOptions<'a>) -> SegmentWriter<'a> {
        SegmentWriter { options, partition: partition_of(path), scratch: Vec::new(), lossy_records: 0 }
    }

    /// Writes a batch, or the lines that describe damage.
    pub fn write(&mut self, item: Item<'_>, out: &mut dyn Write) -> Result<(), EntryError> {
        let DumpOptions { filter, format, .. } = self.options;
        let (problem, bytes) = match item {
            Item::Batch(batch, bytes) => return self.write_batch(batch, bytes, out),
            Item::Damage(problem, bytes) if matches!(format, Format::Json | Format::Yaml) => (problem, bytes),
            Item::Damage(..) => return Ok(()),
        };

        // The header of a damaged batch may still be readable.
        let partition = &self.partition;
        let range = problem.bytes.clone().unwrap_or_default();
        if let Some(Ok(batch)) = bytes.map(Batch::parse)
            && !filter.filters_records()
            && filter.may_hold(&batch)
        {
            write_value(format, &batch_json(partition, &batch, range.start), out)?;
        }

        write_value(format, &problem_json(partition, problem), out)?;
        if problem.kind == ProblemKind::TornTail {
            let position = range.start;
            let bytes = range.end - range.start;
            let torn = json!({"kind": "torn_tail", "partition": partition, "position": position, "bytes": bytes});
            write_value(format, &torn, out)?;
        }
        Ok(())
    }

    fn write_batch(&mut self, valid: &ValidBatch, bytes: &[u8], out: &mut dyn Write) -> Result<(), EntryError> {
        let DumpOptions { deep, decoder, schemas, filter, format, columns, replica, outcomes } = self.options;
        let partition = &self.partition;
        let position = valid.entry.position;

        let batch_error = |source: BatchError| EntryError::Undecodable(source.to_string());
        let batch = Batch::parse(bytes).map_err(batch_error)?;
        if !filter.may_hold(&batch) {
            return Ok(());
        }

        // Only JSON and YAML show batches. With a record filter, a batch is printed before its first matching record.
        let shows_batches = matches!(format, Format::Json | Format::Yaml);
        let mut is_batch_pending = shows_batches && filter.filters_records();
        if shows_batches && !is_batch_pending {
            write_value(format, &batch_json(partition, &batch, position), out)?;
        }
        if shows_batches && !deep {
            return Ok(());
        }

        let is_in_transaction =
            valid.entry.header.is_some_and(|header| header.is_transactional() && !header.is_control());
        let mut rows = Table::new(&COLUMNS);
        let read = batch.each_record(&mut self.scratch, DECOMPRESSED_LIMIT, batch_error, |record| {
            if !filter.matches(&batch, &record) {
                return Ok(());
            }
            if format == Format::Name {
                return Ok(writeln!(out, "{partition}:{}", record.offset.0)?);
            }
            if is_batch_pending {
                is_batch_pending = false;
                write_value(format, &batch_json(partition, &batch, position), out)?;
            }

            let control = if batch.is_control() { Some(control_record(&record).map_err(batch_error)?) } else { None };
            let mut json =
                record_json(partition, &batch, &record, control, decoder).map_err(EntryError::Undecodable)?;
            if let Some(schemas) = schemas {
                add_decoded(&mut json, schemas, partition, &record);
            }
            if matches!(decoder, Some(Decoder::Plain { .. })) {
                add_exact_bytes(&mut json, &record);
            }

            if is_in_transaction && decoder.is_some() {
                json["transaction"] = outcomes().of(valid).into();
            }
            if valid.is_placed
                && let Some(replica) = replica
            {
                match replica.is_deleted(&valid.entry, record.offset) {
                    Some(true) => json["deleted"] = "yes".into(),
                    None => json["deleted"] = "probably".into(),
                    Some(false) => {}
                }
            }

            if shows_batches {
                return write_value(format, &json, out);
            }
            self.lossy_records += u64::from(is_lossy_as_csv(&json, columns));
            rows.row(cells(partition, &batch, &record, &json));
            Ok(())
        });

        // Print the rows before an undecodable record too.
        if !rows.is_empty() {
            let rows = if columns.is_empty() { rows } else { rows.with_columns(columns) };
            out.write_all(rows.csv(false).as_bytes())?;
        }
        read
    }
}

/// Returns whether a printed key or value is not UTF-8 and has no schema. The cell of the headers has their exact bytes.
fn is_lossy_as_csv(json: &Value, columns: &[usize]) -> bool {
    let fields = [["KEY", "key", "key_hex", "key_schema"], ["VALUE", "value", "value_hex", "value_schema"]];
    fields.into_iter().any(|[column, text, hex, schema]| {
        let is_printed = columns.is_empty() || columns.iter().any(|&index| COLUMNS[index] == column);
        is_printed && json[text].is_string() && json.get(hex).is_some() && json.get(schema).is_none()
    })
}

fn cells(partition: &str, batch: &Batch<'_>, record: &RecordView<'_>, json: &Value) -> [String; 12] {
    let text = |value: &Value| match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let known = |id: i64| if id < 0 { String::new() } else { id.to_string() };
    let (producer, epoch) = match batch {
        Batch::V2 { header, .. } => (header.producer_id.0, i64::from(header.producer_epoch.0)),
        Batch::Legacy(_) => (-1, -1),
    };
    let headers = match json["headers"].as_array() {
        Some(all) if !all.is_empty() => json["headers"].to_string(),
        _ => String::new(),
    };

    [
        partition.to_owned(),
        record.offset.0.to_string(),
        display::or_empty(Some(record.timestamp.0).filter(|&ms| ms >= 0), display::rfc3339),
        known(producer),
        known(epoch),
        known(i64::from(record.sequence.0)),
        text(&json["control"]["type"]),
        headers,
        text(&json["key"]),
        text(&json["value"]),
        text(&json["transaction"]),
        text(&json["deleted"]),
    ]
}

/// Writes the entries of an index or a producer snapshot. Returns `false` if the file is neither.
pub fn entries(path: &Path, format: Format, out: &mut dyn Write) -> Result<bool, EntryError> {
    let partition = partition_of(path);
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let (stem, extension) = name.split_once('.').unwrap_or((name, ""));
    let base = || {
        stem.parse::<i64>().map_err(|error| {
            EntryError::Undecodable(format!("the file name does not start with the segment's base offset ({error})"))
        })
    };

    let lines: Vec<Value> = match extension {
        "index" => OffsetIndexFile::open(path, base()?)?
            .entries
            .iter()
            .map(
                |e| json!({"kind": "offset_entry", "partition": partition, "offset": e.offset, "position": e.position}),
            )
            .collect(),
        "timeindex" => TimeIndexFile::open(path, base()?)?
            .entries
            .iter()
            .map(
                |e| json!({"kind": "time_entry", "partition": partition, "timestamp": e.timestamp, "offset": e.offset}),
            )
            .collect(),
        "txnindex" => read_transaction_index(path)?
            .iter()
            .map(|txn| {
                json!({
                    "kind": "aborted_transaction",
                    "partition": partition,
                    "producer_id": txn.producer_id.0,
                    "first_offset": txn.first_offset.0,
                    "last_offset": txn.last_offset.0,
                    "last_stable_offset": txn.last_stable_offset.0,
                })
            })
            .collect(),
        "snapshot" => read_producer_snapshot(path)?
            .iter()
            .map(|p| {
                json!({
                    "kind": "producer",
                    "partition": partition,
                    "producer_id": p.producer_id.0,
                    "producer_epoch": p.producer_epoch.0,
                    "last_sequence": p.last_sequence.0,
                    "last_offset": p.last_offset.0,
                    "offset_delta": p.offset_delta,
                    "timestamp": p.timestamp.0,
                    "coordinator_epoch": p.coordinator_epoch,
                    "txn_first_offset": p.txn_first_offset.0,
                })
            })
            .collect(),
        _ => return Ok(false),
    };

    for line in &lines {
        write_value(format, line, out)?;
    }
    Ok(true)
}
