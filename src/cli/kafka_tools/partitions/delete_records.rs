//! `kafka-delete-records.sh` (`org.apache.kafka.tools.DeleteRecordsCommand`).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::tool::{Grammar, Tool};
use logbus_client::{At, read_text};
use logbus_kafka_common::cluster::{Failure, block_on, connect, unreadable_file_message};
use logbus_kafka_common::grammar::jopt::{Opt, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, help_or_version, require};
use logbus_kafka_common::java::{partition_map_order, partition_map_order_sized};
use logbus_kafka_common::report;
use logbus_ops::records;

/// `kafka-delete-records`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-delete-records",
    classes: &["org.apache.kafka.tools.DeleteRecordsCommand", "kafka.admin.DeleteRecordsCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["deleted-records"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required(
        "bootstrap-server",
        Type::String,
        "server(s) to use for bootstrapping",
        "REQUIRED: HOST:PORT of one or more brokers.",
    ),
    Opt::required(
        "command-config",
        Type::String,
        "command config property file path",
        "A properties file for the admin client.",
    ),
    HELP,
    Opt::required(
        "offset-json-file",
        Type::String,
        "Offset json file path",
        "REQUIRED: A file with the first offset to keep of each partition, -1 to keep nothing:\n{\"partitions\":\n  [{\"topic\": \"foo\", \"partition\": 1, \"offset\": 1}],\n \"version\":1\n}",
    ),
    VERSION,
];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let about = "This tool helps to delete records of the given partitions down to the specified offset.";
    let options = parse(OPTIONS, args).map_err(|error| Stop::Failure(error.to_string()))?;
    help_or_version(&options, args.is_empty(), about, streams)?;
    require(&options, &["bootstrap-server", "offset-json-file"])?;
    let cluster = connect(&options).map_err(|failure| Stop::Failure(failure.message))?;
    let path = options.value("offset-json-file").map_err(|error| Stop::Failure(error.to_string()))?.unwrap_or_default();
    let text = read_text(path).map_err(|error| {
        let text = unreadable_file_message(path, &error);
        report::record_error("", &text);
        Stop::Failure(text)
    })?;
    let before = parse_offsets(&text).map_err(Stop::Failure)?;
    writeln!(streams.out, "Executing records delete operation")?;
    let deleted = block_on(async { Ok(records::delete(&cluster, &before).await) })?;
    writeln!(streams.out, "Records delete operation completed:")?;
    report::set_kind("deleted-records");
    let mut rows: Vec<(At, Result<i64, Failure>)> = match deleted {
        Ok(deleted) => {
            let convert = |result: records::Deleted| result.map_err(|code| Failure::from_code(code, None));
            deleted.into_iter().map(|(at, result)| (at, convert(result))).collect()
        }
        // In Java each partition has its own future, which fails independently.
        Err(error) => {
            let failure = || Failure::from_ops_error(&error, "deleteRecords(api=METADATA)");
            before.into_keys().map(|at| (at, Err(failure()))).collect()
        }
    };
    partition_map_order_sized(&mut rows, |(at, _)| at);

    let is_done = rows.iter().all(|(_, result)| result.is_ok());
    for ((topic, partition), result) in rows {
        match result {
            Ok(low) => {
                report::row("deleted-records", || json!({"topic": topic, "partition": partition, "start": low}));
                writeln!(streams.out, "partition: {topic}-{partition}\tlow_watermark: {low}")?;
            }
            Err(failure) => writeln!(streams.out, "partition: {topic}-{partition}\terror: {failure}")?,
        }
    }

    // Kafka's tool exits with 0 even then.
    if is_done { Ok(()) } else { Err(Stop::Exit(1)) }
}

/// Parses the offset JSON file, which has the first offset to keep in each partition.
fn parse_offsets(text: &str) -> Result<BTreeMap<At, i64>, String> {
    let json: Value = serde_json::from_str(text).map_err(|_| "The input string is not a valid JSON")?;
    let type_error = |what: &str, value: &Value| format!("Expected `{what}` value, received {value}");
    let object = json.as_object().ok_or_else(|| format!("Expected JSON object, received {json}"))?;
    if let Some(version) = object.get("version") {
        match version.as_i64() {
            Some(1) => {}
            Some(other) => return Err(format!("Not supported version field value {other}")),
            None => return Err(type_error("Integer", version)),
        }
    }
    let list = object.get("partitions").ok_or("Missing partitions field")?;
    let list = list.as_array().ok_or_else(|| format!("Expected JSON array, received {list}"))?;
    let mut found: Vec<(At, i64)> = Vec::new();
    for entry in list {
        let entry = entry.as_object().ok_or_else(|| format!("Expected JSON object, received {entry}"))?;
        let field = |name: &str| entry.get(name).ok_or_else(|| format!("No such field exists: `{name}`"));
        let topic = field("topic")?;
        let partition = field("partition")?;
        let topic = topic.as_str().ok_or_else(|| type_error("String", topic))?;
        let number =
            partition.as_i64().and_then(|p| i32::try_from(p).ok()).ok_or_else(|| type_error("Integer", partition))?;
        let offset = field("offset")?;
        found.push(((topic.to_owned(), number), offset.as_i64().ok_or_else(|| type_error("Long", offset))?));
    }
    let mut duplicates: Vec<(At, ())> = Vec::new();
    for (at, (partition, _)) in found.iter().enumerate() {
        if found[..at].iter().any(|(other, _)| other == partition) && !duplicates.iter().any(|(t, ())| t == partition) {
            duplicates.push((partition.clone(), ()));
        }
    }
    if duplicates.is_empty() {
        return Ok(found.into_iter().collect());
    }
    partition_map_order(&mut duplicates, |(at, ())| at);
    let names: Vec<String> = duplicates.iter().map(|((topic, partition), ())| format!("{topic}-{partition}")).collect();
    Err(format!("Offset json file contains duplicate topic partitions: {}", names.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_malformed_files_and_duplicate_partitions() {
        let good = r#"{"partitions":[{"topic":"t","partition":0,"offset":5},{"topic":"t","partition":1,"offset":-1}],"version":1}"#;
        assert_eq!(parse_offsets(good).unwrap(), BTreeMap::from([(("t".into(), 0), 5), (("t".into(), 1), -1)]));
        for (text, expected) in [
            ("nope", "The input string is not a valid JSON"),
            ("{}", "Missing partitions field"),
            (r#"{"version":2}"#, "Not supported version field value 2"),
            (
                r#"{"partitions":[{"topic":"t","partition":0,"offset":5},{"topic":"t","partition":0,"offset":6}]}"#,
                "Offset json file contains duplicate topic partitions: t-0",
            ),
            (r#"{"partitions":[{"topic":"t","partition":0}]}"#, "No such field exists: `offset`"),
        ] {
            assert_eq!(parse_offsets(text).unwrap_err(), expected);
        }
    }
}
