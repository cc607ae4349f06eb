//! `kafka-dump-log.sh`. The output matches `org.apache.kafka.tools.DumpLogSegments` 4.4.0 byte for byte.

mod indexes;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use self::indexes::{Findings, dump_index, dump_producer_snapshot, dump_time_index, dump_transaction_index};
use logbus_cli_common::dump_json::{self, partition_of};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, help_or_version, require};
use logbus_kafka_common::report;
use logbus_offline::dump::{
    Batch, Control, DECOMPRESSED_LIMIT, Decoder, DumpError, Entries, Filter, Plain, RecordView, control_record,
};
use logbus_records::Part;
use logbus_wire::batch::{BatchError, ControlRecordType};

const STRING_DECODER: &str = "org.apache.kafka.tools.api.StringDecoder";

/// The options, in the order of the help table.
pub const OPTIONS: &[Opt] = &[
    Opt::flag("cluster-metadata-decoder", "Decode values as cluster metadata records."),
    Opt::flag("deep-iteration", "Show every record, not only the batches. Implied by --print-data-log."),
    Opt::required(
        "files",
        Type::String,
        "file1, file2, ...",
        "REQUIRED: The files to dump, separated by commas: .log, .checkpoint, .index, .timeindex, .txnindex and .snapshot.",
    ),
    HELP,
    Opt::flag(
        "index-sanity-check",
        "Run only the index check that a broker runs at startup to decide whether to rebuild the index.",
    ),
    Opt::optional(
        "key-decoder-class",
        Type::String,
        "",
        "The class that decodes keys: StringDecoder, LongDecoder, IntegerDecoder or DefaultDecoder in \
         org.apache.kafka.tools.api.",
    )
    .or(STRING_DECODER),
    Opt::required("max-bytes", Type::Integer, "size", "Maximum number of bytes to read from each log file.")
        .or("2147483647"),
    Opt::required(
        "max-message-size",
        Type::Integer,
        "size",
        "Maximum number of bytes to read when checking an index entry against the log.",
    )
    .or("5242880"),
    Opt::flag("offsets-decoder", "Decode records from the __consumer_offsets topic."),
    Opt::flag("print-data-log", "Show keys and values. Implied by any decoder."),
    Opt::flag("remote-log-metadata-decoder", "Decode values as tiered storage metadata."),
    Opt::flag("share-group-state-decoder", "Decode records from the __share_group_state topic."),
    Opt::flag("skip-record-metadata", "Show only the keys and values of records, and skip control records."),
    Opt::flag("transaction-log-decoder", "Decode records from the __transaction_state topic."),
    Opt::optional("value-decoder-class", Type::String, "", "The class that decodes values; see --key-decoder-class.")
        .or(STRING_DECODER),
    Opt::flag("verify-index-only", "Check an index against its log, and print only the errors."),
    VERSION,
];

const ABOUT: &str = "This tool helps to parse a log file and dump its contents to the console, useful for debugging a seemingly corrupt log segment.";

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::uncaught_option)?;
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    require(&options, &["files"])?;
    let files = options.value("files").map_err(Stop::uncaught_option)?.unwrap_or_default();
    dump_files(files.trim_end_matches(',').split(','), &options, &Filter::default(), &mut |_| (), streams)
}

/// Dumps each file in turn, and then prints the problems found. Only log entries that match `filter` are printed
/// (Kafka's tool has no filter). `progress` receives the byte position in the current log.
pub fn dump_files<'a>(
    files: impl Iterator<Item = &'a str>,
    options: &Options,
    filter: &Filter,
    progress: &mut dyn FnMut(u64),
    streams: &mut Streams<'_>,
) -> Result<(), Stop> {
    dump_files_with_schemas(files, options, filter, None, progress, streams)
}

/// Like [`dump_files`], and prints the keys and values that `schemas` can decode as JSON.
pub fn dump_files_with_schemas<'a>(
    files: impl Iterator<Item = &'a str>,
    options: &Options,
    filter: &Filter,
    schemas: Option<&logbus_records::Decoder>,
    progress: &mut dyn FnMut(u64),
    streams: &mut Streams<'_>,
) -> Result<(), Stop> {
    let mut findings = Findings::default();
    for file in files {
        writeln!(streams.out, "Dumping {file}")?;
        let name = file.rsplit('/').next().unwrap_or(file);
        let mut text = Vec::new();
        let done = match name.rsplit_once('.').map(|(_, suffix)| suffix) {
            Some("log" | "checkpoint") => {
                let log_options = LogOptions { schemas, ..LogOptions::from_options(options, filter, file)? };
                dump_log(file, name, &log_options, &mut findings, progress, streams.out)
            }
            Some("index") => dump_index(file, name, options, &mut findings, &mut text),
            Some("timeindex") => dump_time_index(file, name, options, &mut findings, &mut text),
            Some("snapshot") => dump_producer_snapshot(file, &mut Streams { out: &mut text, err: streams.err }),
            Some("txnindex") => dump_transaction_index(file, name, &mut text),
            _ => {
                streams.out.flush()?;
                report::missing(format!("{file} is not a recognized log, index or snapshot file"));
                writeln!(streams.err, "Ignoring unknown file {file}")?;
                Ok(())
            }
        };
        if !text.is_empty() {
            report::line(|| {
                let lines = String::from_utf8_lossy(&text);
                serde_json::json!({"kind": "file", "path": file, "lines": lines.lines().collect::<Vec<_>>()})
            });
            streams.out.write_all(&text)?;
        }
        done?;
    }
    streams.out.flush()?;
    findings.print(streams.err)
}

/// The options for dumping `.log` files.
struct LogOptions<'a> {
    /// The name of the partition directory that contains the file.
    partition: String,
    deep: bool,
    contents: bool,
    metadata: bool,
    decoder: Decoder,
    schemas: Option<&'a logbus_records::Decoder>,
    max_bytes: i32,
    filter: &'a Filter,
}

impl LogOptions<'_> {
    fn from_options<'a>(options: &Options, filter: &'a Filter, file: &str) -> Result<LogOptions<'a>, Stop> {
        let has_option = |name: &str| options.has(name);
        let decoders = [
            "offsets-decoder",
            "transaction-log-decoder",
            "cluster-metadata-decoder",
            "remote-log-metadata-decoder",
            "share-group-state-decoder",
        ];
        let contents = has_option("print-data-log")
            || has_option("value-decoder-class")
            || has_option("key-decoder-class")
            || decoders.into_iter().any(has_option);
        let decoder = match decoders.into_iter().find(|name| options.has(name)) {
            Some("offsets-decoder") => Decoder::Offsets,
            Some("transaction-log-decoder") => Decoder::Transactions,
            Some("cluster-metadata-decoder") => Decoder::ClusterMetadata,
            Some("share-group-state-decoder") => Decoder::ShareGroupState,
            Some("remote-log-metadata-decoder") => Decoder::RemoteLogMetadata,
            _ => Decoder::Plain {
                key: plain_decoder(options, "key-decoder-class")?,
                value: plain_decoder(options, "value-decoder-class")?,
            },
        };
        let max_bytes = options.number("max-bytes").map_err(Stop::uncaught_option)?.unwrap_or(i32::MAX);
        Ok(LogOptions {
            partition: partition_of(Path::new(file)),
            deep: has_option("deep-iteration") || contents,
            contents,
            metadata: !has_option("skip-record-metadata"),
            decoder,
            schemas: None,
            max_bytes,
            filter,
        })
    }
}

fn plain_decoder(options: &Options, name: &str) -> Result<Plain, Stop> {
    let class = options.value(name).map_err(Stop::uncaught_option)?.unwrap_or(STRING_DECODER);
    match class.strip_prefix("org.apache.kafka.tools.api.") {
        Some("StringDecoder") => Ok(Plain::Text),
        Some("DefaultDecoder") => Ok(Plain::Bytes),
        Some("LongDecoder") => Ok(Plain::Long),
        Some("IntegerDecoder") => Ok(Plain::Integer),
        _ => Err(Stop::uncaught("java.lang.RuntimeException", "Failed to load decoder class")),
    }
}

/// Converts a [`DumpError`] to the uncaught exception that Java would print.
fn uncaught(error: DumpError) -> Stop {
    match error {
        DumpError::Io { path, source } if source.kind() == std::io::ErrorKind::NotFound => {
            Stop::uncaught("java.nio.file.NoSuchFileException", path.display())
        }
        DumpError::Io { path, source } if source.kind() == std::io::ErrorKind::PermissionDenied => {
            Stop::uncaught("java.nio.file.AccessDeniedException", path.display())
        }
        DumpError::Io { .. } => Stop::uncaught("java.io.IOException", error),
        DumpError::RecordTooSmall { .. } => {
            Stop::uncaught("org.apache.kafka.common.errors.CorruptRecordException", error)
        }
        DumpError::Batch { source: BatchError::UnknownCodec(codec), .. } => {
            Stop::uncaught("java.lang.IllegalArgumentException", format!("Unknown compression type id: {codec}"))
        }
        DumpError::Batch { source, .. } => Stop::uncaught("org.apache.kafka.common.InvalidRecordException", source),
        DumpError::Corrupt(text) => {
            Stop::uncaught("org.apache.kafka.storage.internals.log.CorruptIndexException", text)
        }
    }
}

/// Parses the base offset from a file name.
fn base_offset(name: &str) -> Result<i64, Stop> {
    let stem = name.split('.').next().unwrap_or_default();
    stem.parse().map_err(|_| Stop::uncaught("java.lang.NumberFormatException", format!("For input string: \"{stem}\"")))
}

/// Returns the path of the same segment's file with another extension.
fn sibling_path(file: &str, name: &str, extension: &str) -> std::path::PathBuf {
    let path = std::path::absolute(file).unwrap_or_else(|_| file.into());
    path.with_file_name(format!("{}.{extension}", name.split('.').next().unwrap_or_default()))
}

fn absolute(file: &str) -> String {
    std::path::absolute(file).map_or_else(|_| file.to_owned(), |path| path.display().to_string())
}

/// Prints the batches of one file that its caller reads, as [`dump_files`] does.
pub struct BatchPrinter<'a> {
    options: LogOptions<'a>,
    scratch: Vec<u8>,
}

impl<'a> BatchPrinter<'a> {
    /// Prints the lines that precede the batches of `file`.
    pub fn start(
        file: &str,
        options: &Options,
        filter: &'a Filter,
        schemas: Option<&'a logbus_records::Decoder>,
        out: &mut dyn Write,
    ) -> Result<BatchPrinter<'a>, Stop> {
        writeln!(out, "Dumping {file}")?;
        match print_start(file.rsplit('/').next().unwrap_or(file), out) {
            // The name of a renamed file has no offset.
            Ok(()) | Err(Stop::Failure(_)) => {}
            Err(stop) => return Err(stop),
        }

        let options = LogOptions { schemas, ..LogOptions::from_options(options, filter, file)? };
        Ok(BatchPrinter { options, scratch: Vec::new() })
    }

    /// Prints a batch, and its records if the options request them.
    pub fn print(&mut self, position: u64, bytes: &[u8], out: &mut dyn Write) -> Result<(), Stop> {
        dump_batch(position, bytes, &self.options, &mut -1, None, &mut self.scratch, out)
    }

    /// Prints only the header of a batch, if it can be parsed and passes the filter.
    pub fn print_header(&self, position: u64, bytes: &[u8], out: &mut dyn Write) -> Result<(), Stop> {
        let filter = self.options.filter;
        let is_shown = |batch: &Batch<'_>| batch.codec().is_ok() && !filter.filters_records() && filter.may_hold(batch);
        Batch::parse(bytes).ok().filter(is_shown).map_or(Ok(()), |batch| print_batch(&batch, position, out))
    }
}

fn print_start(name: &str, out: &mut dyn Write) -> Result<(), Stop> {
    if name.ends_with(".log") {
        writeln!(out, "Log starting offset: {}", base_offset(name)?)?;
    } else if name == "bootstrap.checkpoint" {
        writeln!(out, "KRaft bootstrap snapshot")?;
    } else {
        let ids = name.trim_end_matches(".checkpoint").split_once('-');
        let ids = ids.and_then(|(offset, epoch)| Some((offset.parse::<i64>().ok()?, epoch.parse::<i32>().ok()?)));
        let (offset, epoch) =
            ids.ok_or_else(|| Stop::uncaught("java.util.NoSuchElementException", "No value present"))?;
        writeln!(out, "Snapshot end offset: {offset}, epoch: {epoch}")?;
    }
    Ok(())
}

fn dump_log(
    file: &str,
    name: &str,
    log_options: &LogOptions<'_>,
    findings: &mut Findings,
    progress: &mut dyn FnMut(u64),
    out: &mut dyn Write,
) -> Result<(), Stop> {
    print_start(name, out)?;
    let mut entries = Entries::open(Path::new(file)).map_err(uncaught)?;
    let Ok(max_bytes) = u64::try_from(log_options.max_bytes) else {
        return Err(Stop::uncaught(
            "java.lang.IllegalArgumentException",
            format!("Invalid size: {} in read from {name}", log_options.max_bytes),
        ));
    };
    entries.window(0, max_bytes).map_err(uncaught)?;
    let mut last_offset = -1;
    let mut gaps = BTreeMap::new();
    let mut scratch = Vec::new();
    let result = loop {
        match entries.next_entry().map_err(uncaught) {
            Ok(Some((position, bytes))) => {
                progress(position);
                let done =
                    dump_batch(position, bytes, log_options, &mut last_offset, Some(&mut gaps), &mut scratch, out);
                if done.is_err() {
                    break done;
                }
            }
            Ok(None) => break Ok(()),
            Err(stop) => break Err(stop),
        }
    };
    if !gaps.is_empty() {
        findings.gaps.push((absolute(file), gaps));
    }
    result?;
    let trailing = entries.size() - entries.position();
    if trailing > 0 && log_options.max_bytes == i32::MAX {
        writeln!(out, "Found {trailing} invalid bytes at the end of {name}")?;
    }
    Ok(())
}

fn dump_batch(
    position: u64,
    bytes: &[u8],
    log_options: &LogOptions<'_>,
    last_offset: &mut i64,
    mut gaps: Option<&mut BTreeMap<i64, i64>>,
    scratch: &mut Vec<u8>,
    out: &mut dyn Write,
) -> Result<(), Stop> {
    let batch_error = |source| uncaught(DumpError::Batch { position, source });
    let batch = Batch::parse(bytes).map_err(batch_error)?;
    if !log_options.filter.may_hold(&batch) {
        *last_offset = batch.last_offset().0;
        return Ok(());
    }
    let mut shown = !log_options.filter.filters_records();
    if shown {
        report::line(|| dump_json::batch_json(&log_options.partition, &batch, position));
        print_batch(&batch, position, out)?;
    }
    if !log_options.deep {
        return Ok(());
    }
    batch.each_record(scratch, DECOMPRESSED_LIMIT, batch_error, |record| {
        if let Some(gaps) = gaps.as_mut().filter(|_| record.offset.0 != last_offset.wrapping_add(1)) {
            gaps.insert(*last_offset, record.offset.0);
        }
        *last_offset = record.offset.0;
        if !log_options.filter.matches(&batch, &record) {
            return Ok(());
        }
        if !std::mem::replace(&mut shown, true) {
            report::line(|| dump_json::batch_json(&log_options.partition, &batch, position));
            print_batch(&batch, position, out)?;
        }
        if report::is_json() {
            let control = if batch.is_control() { Some(control_record(&record).map_err(batch_error)?) } else { None };
            let decoder = log_options.contents.then_some(log_options.decoder);
            let document = dump_json::record_json(&log_options.partition, &batch, &record, control, decoder);
            let document = document.map_err(|text| Stop::uncaught("java.lang.RuntimeException", text))?;
            report::line(|| document);
        }
        print_record(&batch, &record, log_options, out)
    })
}

fn print_batch(batch: &Batch<'_>, position: u64, out: &mut dyn Write) -> Result<(), Stop> {
    match batch {
        Batch::V2 { header, .. } => {
            write!(
                out,
                "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} producerEpoch: {} partitionLeaderEpoch: {} isTransactional: {} isControl: {} deleteHorizonMs: {}",
                header.base_offset.0,
                header.last_offset().0,
                header.record_count,
                header.base_sequence.0,
                header.last_sequence().0,
                header.producer_id.0,
                header.producer_epoch.0,
                header.leader_epoch.0,
                header.is_transactional(),
                header.is_control(),
                optional_long(header.delete_horizon().map(|at| at.0)),
            )?;
        }
        Batch::Legacy(message) => write!(out, "offset: {}", message.offset.0)?,
    }
    let codec = batch.codec().map_err(|source| uncaught(DumpError::Batch { position, source }))?;
    writeln!(
        out,
        " position: {position} {}: {} size: {} magic: {} compresscodec: {} crc: {} isvalid: {}",
        batch.timestamp_kind().name(),
        batch.max_timestamp().0,
        batch.size_in_bytes(),
        batch.magic(),
        codec.name(),
        batch.crc(),
        batch.is_valid(),
    )?;
    Ok(())
}

fn optional_long(value: Option<i64>) -> String {
    value.map_or_else(|| "OptionalLong.empty".to_owned(), |value| format!("OptionalLong[{value}]"))
}

fn print_record(
    batch: &Batch<'_>,
    record: &RecordView<'_>,
    log_options: &LogOptions<'_>,
    out: &mut dyn Write,
) -> Result<(), Stop> {
    let size = |field: Option<&[u8]>| field.map_or(-1, |bytes| bytes.len() as i64);
    let mut prefix = "| ";
    if log_options.metadata {
        write!(
            out,
            "| offset: {} {}: {} keySize: {} valueSize: {}",
            record.offset.0,
            batch.timestamp_kind().name(),
            record.timestamp.0,
            size(record.key),
            size(record.value),
        )?;
        prefix = " ";
        match record.legacy {
            Some((is_valid, crc)) => write!(out, " isValid: {is_valid} crc: {crc}")?,
            None => {
                let names: Vec<_> = record.headers.map(|header| String::from_utf8_lossy(header.key)).collect();
                write!(out, " sequence: {} headerKeys: [{}]", record.sequence.0, names.join(","))?;
            }
        }
        if batch.is_control() {
            print_control(record, out)?;
        }
    }
    if log_options.contents && !batch.is_control() {
        let decoded =
            log_options.decoder.decode(record).map_err(|text| Stop::uncaught("java.lang.RuntimeException", text))?;
        for (part, label, text) in [(Part::Key, "key", decoded.key), (Part::Value, "payload", decoded.payload)] {
            let Some(mut text) = text else { continue };
            let found = log_options
                .schemas
                .and_then(|schemas| dump_json::decode(schemas, &log_options.partition, part, record));
            // Without schemas, the line stays as Kafka's tool prints it, and only a warning gives the ID.
            if let Some((schema, json)) = found.filter(|_| log_options.schemas.is_some_and(|all| all.has_schemas())) {
                write!(
                    out,
                    "{prefix}{}Schema: {}",
                    part.name(),
                    schema.id.map_or("file".to_owned(), |id| id.to_string())
                )?;
                (prefix, text) = (" ", json.unwrap_or(text));
            }
            write!(out, "{prefix}{label}: {text}")?;
            prefix = " ";
        }
    }
    writeln!(out)?;
    Ok(())
}

fn print_control(record: &RecordView<'_>, out: &mut dyn Write) -> Result<(), Stop> {
    let control = control_record(record).map_err(|source| uncaught(DumpError::Batch { position: 0, source }))?;
    match control {
        Control::EndTransaction(marker) => {
            let name = if marker.committed { "COMMIT" } else { "ABORT" };
            write!(out, " endTxnMarker: {name} coordinatorEpoch: {}", marker.coordinator_epoch)?;
        }
        Control::Quorum { name: "LeaderChange", body } => write!(out, " LeaderChange: {body}")?,
        Control::Quorum { name, body } => write!(out, " {name} {body}")?,
        Control::Unknown(id) => write!(out, " controlType: {}({id})", ControlRecordType::Unknown(id).name())?,
    }
    Ok(())
}
