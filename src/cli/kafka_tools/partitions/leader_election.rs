//! `kafka-leader-election.sh` (`org.apache.kafka.tools.LeaderElectionCommand`).

use std::io::Write;

use crate::tool::{Grammar, Tool};
use logbus_client::{Cluster, Properties, read_text};
use logbus_kafka_common::cluster::{Failure, block_on, client_config, load, unreadable_file_message};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, KAFKA_VERSION, Stop, Streams, VERSION};
use logbus_kafka_common::java::partition_map_order;
use logbus_kafka_common::report;
use logbus_ops::elections::{self, Election, ElectionOutcome, ElectionType};

/// `kafka-leader-election`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-leader-election",
    classes: &["org.apache.kafka.tools.LeaderElectionCommand", "kafka.admin.LeaderElectionCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["elections"],
    lines: false,
    offline: false,
    run,
};

/// The election timeout. Kafka's tool derives its default client timeouts from it.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required("admin.config", Type::String, "config file", "The old name of --command-config."),
    Opt::flag("all-topic-partitions", "Run the election for every partition that is eligible for this election type."),
    Opt::required("bootstrap-server", Type::String, "host:port", "REQUIRED: HOST:PORT of one or more brokers."),
    Opt::required("command-config", Type::String, "config file", "A properties file for the admin client."),
    Opt::required(
        "election-type",
        Type::String,
        "election type",
        "REQUIRED: preferred elects the first assigned replica if it is in the ISR. unclean elects any replica if no \
         in-sync replica is left, which may lose records.",
    ),
    HELP,
    Opt::required("partition", Type::Integer, "partition id", "With --topic: the partition."),
    Opt::required(
        "path-to-json-file",
        Type::String,
        "Path to JSON file",
        "A JSON file that lists the partitions: {\"partitions\": [{\"topic\": \"foo\", \"partition\": 1}]}.",
    ),
    Opt::required("topic", Type::String, "topic name", "The topic; needs --partition."),
    VERSION,
];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let about = "This tool triggers a preferred or unclean leader election for partitions.";
    let option_error = |error: OptionError| Stop::Failure(error.to_string());
    let options = parse(OPTIONS, args).map_err(option_error)?;
    if args.is_empty() || options.has("help") {
        return Err(Stop::Usage(about.to_owned()));
    }
    if options.has("version") {
        writeln!(streams.out, "{KAFKA_VERSION}")?;
        return Ok(());
    }
    let (kind, partitions) = validate_options(&options)?;
    if options.has("admin.config") {
        writeln!(
            streams.out,
            "Option --admin.config has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    let cluster = connect(&options).map_err(|failure| Stop::Failure(failure.message))?;
    let elections = block_on(async { Ok(elections::elect(&cluster, kind, partitions.as_deref()).await) })?;
    match elections {
        Ok(elections) => {
            report::set_kind("elections");
            for one in &elections {
                report::count("elections", one, one.outcome == ElectionOutcome::Elected);
            }
            print_results(kind, elections, streams.out)
        }
        Err(error) => {
            let failure = Failure::from_ops_error(&error, "electLeaders");
            let message = match failure.exception.rsplit('.').next() {
                Some("TimeoutException") => "Timeout waiting for election results",
                Some("ClusterAuthorizationException") => "Not authorized to perform leader election",
                _ => return Err(Stop::Failure(failure.to_string())),
            };
            writeln!(streams.out, "{message}")?;
            Err(Stop::Failure(message.to_owned()))
        }
    }
}

type ElectionSpec = (ElectionType, Option<Vec<(String, i32)>>);

/// Validates the options, and returns the election type and the partitions.
fn validate_options(options: &Options) -> Result<ElectionSpec, Stop> {
    let option_error = |error: OptionError| Stop::Failure(error.to_string());
    let failed = |text: String| Err(Stop::Failure(text));
    let missing: Vec<&str> =
        ["bootstrap-server", "election-type"].into_iter().filter(|name| !options.has(name)).collect();
    if !missing.is_empty() {
        return failed(format!("Missing required option(s): {}", missing.join(", ")));
    }
    let which = ["topic", "all-topic-partitions", "path-to-json-file"];
    if which.iter().filter(|name| options.has(name)).count() != 1 {
        return failed(format!("One and only one of the following options is required: {}", which.join(", ")));
    }
    if options.has("topic") && !options.has("partition") {
        return failed("Missing required option(s): partition".to_owned());
    }
    if options.has("partition") && !options.has("topic") {
        return failed("Option partition is only allowed if topic is used".to_owned());
    }
    let kind = options.value("election-type").map_err(option_error)?.unwrap_or_default();
    let kind = match kind.to_ascii_lowercase().as_str() {
        "preferred" => ElectionType::Preferred,
        "unclean" => ElectionType::Unclean,
        _ => return failed(format!("Cannot parse argument '{kind}' of option election-type")),
    };
    if let Some(topic) = options.value("topic").map_err(option_error)? {
        let partition = options.number::<i32>("partition").map_err(option_error)?.unwrap_or_default();
        return Ok((kind, Some(vec![(topic.to_owned(), partition)])));
    }
    match options.value("path-to-json-file").map_err(option_error)? {
        Some(path) => Ok((kind, Some(read_partitions(path)?))),
        None => Ok((kind, None)),
    }
}

/// Reads the file of `--path-to-json-file`.
fn read_partitions(path: &str) -> Result<Vec<(String, i32)>, Stop> {
    let failed = |text: &str| Stop::Failure(text.to_owned());
    let text = read_text(path).map_err(|error| {
        Stop::Failure(Failure::new("java.io.IOException", unreadable_file_message(path, &error)).to_string())
    })?;
    let json: serde_json::Value = serde_json::from_str(&text).map_err(|_| failed("Replica election data is empty"))?;
    let list = json.get("partitions").ok_or_else(|| failed("Replica election data is missing \"partitions\" field"))?;
    let mut partitions: Vec<(String, i32)> = Vec::new();
    for entry in list.as_array().into_iter().flatten() {
        let topic = entry.get("topic").and_then(serde_json::Value::as_str);
        let partition = entry.get("partition").and_then(serde_json::Value::as_i64).and_then(|p| i32::try_from(p).ok());
        match (topic, partition) {
            (Some(topic), Some(partition)) => partitions.push((topic.to_owned(), partition)),
            (None, _) => {
                return Err(failed(
                    "com.fasterxml.jackson.databind.JsonMappingException: No such field exists: `topic`",
                ));
            }
            (_, None) => {
                return Err(failed(
                    "com.fasterxml.jackson.databind.JsonMappingException: No such field exists: `partition`",
                ));
            }
        }
    }
    let mut duplicates: Vec<String> = Vec::new();
    for (at, (topic, partition)) in partitions.iter().enumerate() {
        let name = format!("{topic}-{partition}");
        if partitions[..at].contains(&partitions[at]) && !duplicates.contains(&name) {
            duplicates.push(name);
        }
    }
    if !duplicates.is_empty() {
        let list = duplicates.join(", ");
        return Err(Stop::Failure(format!("Replica election data contains duplicate partitions: [{list}]")));
    }
    Ok(partitions)
}

fn connect(options: &Options) -> Result<Cluster, Failure> {
    let option_error = |error: OptionError| Failure::new("joptsimple.OptionException", error.to_string());
    let file = match options.value("command-config").map_err(option_error)? {
        Some(file) => Some(file),
        None => options.value("admin.config").map_err(option_error)?,
    };
    let mut properties = file.map(load).transpose()?.unwrap_or_else(Properties::default);
    let list = options.value("bootstrap-server").map_err(option_error)?;
    for (key, timeout) in [("default.api.timeout.ms", TIMEOUT), ("request.timeout.ms", TIMEOUT / 2)] {
        if properties.get(key).is_none() {
            properties.set(key, timeout.as_millis().to_string());
        }
    }
    Ok(Cluster::new(client_config(list, &properties)?))
}

fn print_results(kind: ElectionType, elections: Vec<Election>, out: &mut dyn Write) -> Result<(), Stop> {
    let mut elections: Vec<((String, i32), ElectionOutcome)> =
        elections.into_iter().map(|e| ((e.topic, e.partition), e.outcome)).collect();
    partition_map_order(&mut elections, |(at, _)| at);
    let kind = match kind {
        ElectionType::Preferred => "PREFERRED",
        ElectionType::Unclean => "UNCLEAN",
    };
    let named = |wanted: &ElectionOutcome| {
        let matching = elections.iter().filter(|(_, outcome)| outcome == wanted);
        matching.map(|((topic, partition), _)| format!("{topic}-{partition}")).collect::<Vec<_>>().join(", ")
    };
    let elected = named(&ElectionOutcome::Elected);
    let not_needed = named(&ElectionOutcome::NotNeeded);
    if !elected.is_empty() {
        writeln!(out, "Successfully completed leader election ({kind}) for partitions {elected}")?;
    }
    if !not_needed.is_empty() {
        writeln!(out, "Valid replica already elected for partitions {not_needed}")?;
    }
    let mut failed = 0;
    for ((topic, partition), outcome) in elections {
        if let ElectionOutcome::Refused(refusal) = outcome {
            failed += 1;
            let failure = Failure::from(refusal);
            writeln!(out, "Error completing leader election ({kind}) for partition: {topic}-{partition}: {failure}")?;
        }
    }
    if failed == 0 {
        return Ok(());
    }
    out.flush()?;
    Err(Stop::Failure(format!("{failed} replica(s) could not be elected")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_message(line: &str) -> String {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        match validate_options(&parse(OPTIONS, &words).unwrap()) {
            Err(Stop::Failure(message)) => message,
            other => panic!("{line}: {:?}", other.is_ok()),
        }
    }

    #[test]
    fn option_validation_matches_kafka() {
        let base = "--bootstrap-server a:1 --election-type preferred";
        for (line, expected) in [
            ("".to_owned(), "Missing required option(s): bootstrap-server, election-type"),
            ("--bootstrap-server a:1".to_owned(), "Missing required option(s): election-type"),
            (
                base.to_owned(),
                "One and only one of the following options is required: topic, all-topic-partitions, path-to-json-file",
            ),
            (format!("{base} --topic t"), "Missing required option(s): partition"),
            (
                format!("{base} --all-topic-partitions --partition 1"),
                "Option partition is only allowed if topic is used",
            ),
            (
                "--bootstrap-server a:1 --election-type x --all-topic-partitions".to_owned(),
                "Cannot parse argument 'x' of option election-type",
            ),
        ] {
            assert_eq!(error_message(&line), expected, "{line}");
        }
    }

    #[test]
    fn prints_a_line_for_each_outcome() {
        let election = |partition, outcome| Election { topic: "t".into(), partition, outcome };
        let refusal = logbus_ops::Refusal { code: logbus_model::ErrorCode::PreferredLeaderNotAvailable, message: None };
        let mut out = Vec::new();
        let all = vec![
            election(0, ElectionOutcome::Elected),
            election(1, ElectionOutcome::NotNeeded),
            election(2, ElectionOutcome::Refused(refusal)),
        ];
        let Err(Stop::Failure(said)) = print_results(ElectionType::Preferred, all, &mut out) else { panic!() };
        assert_eq!(said, "1 replica(s) could not be elected");
        let text = String::from_utf8(out).unwrap();
        assert!(text.starts_with("Successfully completed leader election (PREFERRED) for partitions t-0\nValid replica already elected for partitions t-1\nError completing leader election (PREFERRED) for partition: t-2: org.apache.kafka.common.errors.PreferredLeaderNotAvailableException: "), "{text}");
    }
}
