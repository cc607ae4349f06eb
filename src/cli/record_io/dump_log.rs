//! Machine-readable output for file entries: JSON lines, YAML documents, CSV, or offsets only.

use std::io::Write;
use std::path::Path;

use serde_json::{Value, json};

use super::ShowError;
use super::progress::FileProgress;
use crate::display;
use crate::output::{Format, Output};
use crate::table::Table;
use crate::yaml;
use logbus_cli_common::dump_json::{add_decoded, batch_json, partition_of, record_json};
use logbus_offline::dump::{
    Batch, DECOMPRESSED_LIMIT, Decoder, DumpError, Entries, Filter, OffsetIndexFile, RecordView, TimeIndexFile,
    control_record, read_producer_snapshot, read_transaction_index,
};

/// Options for dumping a log segment.
pub(super) struct DumpOptions<'a> {
    /// Whether to print records as well as batches.
    pub(super) deep: bool,
    /// Decoder for keys and values, if they are printed.
    pub(super) decoder: Option<Decoder>,
    /// Decoder for the keys and values that have a schema.
    pub(super) schemas: Option<&'a logbus_records::Decoder>,
    pub(super) filter: &'a Filter,
    pub(super) output: &'a Output,
}

const COLUMNS: [&str; 10] =
    ["PARTITION", "OFFSET", "TIMESTAMP", "PRODUCER", "EPOCH", "SEQUENCE", "CONTROL", "HEADERS", "KEY", "VALUE"];

/// Returns the CSV header, which is printed once for all files.
pub(super) fn header(output: &Output) -> Result<String, ShowError> {
    if output.format != Format::Csv {
        return Ok(String::new());
    }
    Ok(output.csv_rows(&Table::new(&COLUMNS), true)?)
}

pub(super) fn write_value(output: &Output, value: &Value, out: &mut dyn Write) -> Result<(), ShowError> {
    match output.format {
        Format::Yaml => write!(out, "---\n{}", yaml::write(value))?,
        _ => writeln!(out, "{value}")?,
    }
    Ok(())
}

/// Writes the batches of a log segment, and their records if requested.
pub(super) fn log(
    path: &Path,
    options: &DumpOptions<'_>,
    progress: &mut FileProgress<'_>,
    out: &mut dyn Write,
) -> Result<(), ShowError> {
    let DumpOptions { deep, decoder, schemas, filter, output } = *options;
    let partition = partition_of(path);
    let for_batches = matches!(output.format, Format::Json | Format::Yaml);
    let mut entries = Entries::open(path)?;
    let mut scratch = Vec::new();
    while let Some((position, bytes)) = entries.next_entry()? {
        progress.set_position(position);
        let batch_error = |source| ShowError::Dump(DumpError::Batch { position, source });
        let batch = Batch::parse(bytes).map_err(batch_error)?;
        if !filter.may_hold(&batch) {
            continue;
        }
        // With a record filter, a batch is printed only before its first matching record.
        let mut batch_written = !for_batches;
        if for_batches && !filter.filters_records() {
            write_value(output, &batch_json(&partition, &batch, position), out)?;
            batch_written = true;
        }
        if !deep && for_batches {
            continue;
        }
        let mut rows = Table::new(&COLUMNS);
        batch.each_record(&mut scratch, DECOMPRESSED_LIMIT, batch_error, |record| {
            if !filter.matches(&batch, &record) {
                return Ok(());
            }
            if output.format == Format::Name {
                return Ok(writeln!(out, "{partition}:{}", record.offset.0)?);
            }
            if !std::mem::replace(&mut batch_written, true) {
                write_value(output, &batch_json(&partition, &batch, position), out)?;
            }
            let control = if batch.is_control() { Some(control_record(&record).map_err(batch_error)?) } else { None };
            let mut json = record_json(&partition, &batch, &record, control, decoder).map_err(ShowError::Message)?;
            schemas.iter().for_each(|schemas| add_decoded(&mut json, schemas, &partition, &record));
            if for_batches {
                return write_value(output, &json, out);
            }
            rows.row(cells(&partition, &batch, &record, &json));
            Ok(())
        })?;
        if !rows.is_empty() {
            out.write_all(output.csv_rows(&rows, false)?.as_bytes())?;
        }
    }
    let trailing = entries.len() - entries.position();
    if trailing > 0 && for_batches {
        let position = entries.position();
        let torn = json!({"kind": "torn_tail", "partition": partition, "position": position, "bytes": trailing});
        write_value(output, &torn, out)?;
    }
    Ok(())
}

fn cells(partition: &str, batch: &Batch<'_>, record: &RecordView<'_>, json: &Value) -> [String; 10] {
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
    ]
}

/// Writes the entries of an index or a producer snapshot. Returns `false` if the file is neither.
pub(super) fn entries(path: &Path, output: &Output, out: &mut dyn Write) -> Result<bool, ShowError> {
    let partition = partition_of(path);
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let (stem, extension) = name.split_once('.').unwrap_or((name, ""));
    let base = || {
        let name_error =
            |e| ShowError::Message(format!("the file name does not start with the segment's base offset ({e})"));
        stem.parse::<i64>().map_err(name_error)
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
    lines.iter().try_for_each(|line| write_value(output, line, out))?;
    Ok(true)
}
