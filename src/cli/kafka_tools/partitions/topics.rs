//! `kafka-topics.sh` (`org.apache.kafka.tools.TopicCommand`).

mod describe;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::Duration;

use serde_json::json;

use self::describe::describe;
use crate::action_error::ActionError;
use crate::tool::{Grammar, Tool};
use logbus_cli_common::terminal::print_err;
use logbus_client::{Backoff, Cluster, Topics};
use logbus_kafka_common::cluster::{
    Failure, STILL_UNRESOLVED, block_on, connect, start_evidence, warn_if_hidden, warn_of_missing_nodes,
};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version, log4j, require};
use logbus_kafka_common::java::TopicPattern;
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, SortRows as _, TopicName};
use logbus_ops::Outcome;
use logbus_ops::topics::{self, NewPartitions, NewTopic, PartitionProblem};

/// `kafka-topics`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-topics",
    classes: &["org.apache.kafka.tools.TopicCommand", "kafka.admin.TopicCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["topics", "described-topics", "partition-problems", "actions"],
    lines: false,
    offline: false,
    run,
};

const ALTER_CONFIGS_ELSEWHERE: &str = " (To alter topic configurations, the kafka-configs tool can be used.)";

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::flag("alter", "Add partitions to a topic. To change its configs, use kafka-configs."),
    Opt::flag(
        "at-min-isr-partitions",
        "With --describe: show only partitions whose ISR size equals min.insync.replicas.",
    ),
    options::BOOTSTRAP_SERVER,
    options::COMMAND_CONFIG,
    Opt::required(
        "config",
        Type::String,
        "name=value",
        "With --create: a config for the new topic; may be repeated. To change configs later, use kafka-configs.",
    ),
    Opt::flag("create", "Create a topic."),
    Opt::flag("delete", "Delete topics."),
    Opt::required("delete-config", Type::String, "name", "Has no effect since 4.0. Use kafka-configs instead."),
    Opt::flag("describe", "Show topics with their partitions."),
    Opt::flag("exclude-internal", "With --list or --describe: skip internal topics."),
    HELP,
    Opt::flag("if-exists", "With --alter, --delete or --describe: do not fail if the topic does not exist."),
    Opt::flag("if-not-exists", "With --create: do not fail if the topic already exists."),
    Opt::flag("list", "Show the names of all topics."),
    Opt::required(
        "partition-size-limit-per-response",
        Type::Integer,
        "maximum number of partitions per response",
        "Maximum number of partitions to request at a time.",
    ),
    Opt::required(
        "partitions",
        Type::Integer,
        "# of partitions",
        "Number of partitions. With --create, defaults to the broker's setting. Adding partitions changes which \
         partition a key maps to.",
    ),
    Opt::required(
        "replica-assignment",
        Type::String,
        "broker_id_for_part1_replica1 : broker_id_for_part1_replica2 , broker_id_for_part2_replica1 : broker_id_for_part2_replica2 , ...",
        "The brokers for each partition. Use instead of a partition count and a replication factor.",
    ),
    Opt::required(
        "replication-factor",
        Type::Integer,
        "replication factor",
        "Number of replicas per partition. With --create, defaults to the broker's setting.",
    ),
    Opt::required("topic", Type::String, "topic", "The topic; a regular expression except with --create."),
    Opt::required("topic-id", Type::String, "topic-id", "With --describe: select the topic by its ID."),
    Opt::flag("topics-with-overrides", "With --describe: show only topics that have config overrides."),
    Opt::flag("unavailable-partitions", "With --describe: show only partitions that have no live leader."),
    Opt::flag(
        "under-min-isr-partitions",
        "With --describe: show only partitions whose ISR is smaller than min.insync.replicas.",
    ),
    // Runbooks use this short form, although Kafka's own parser rejects abbreviations.
    Opt::flag("under-replicated", "The same as --under-replicated-partitions.").hidden(),
    Opt::flag(
        "under-replicated-partitions",
        "With --describe: show only partitions that have replicas outside the ISR.",
    ),
    VERSION,
];

/// Time for which `--create` waits for more brokers to register. Kafka's tool does not retry, but its JVM takes this long
/// to start, and scripts that run beside starting brokers depend on that delay.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(3);

const ACTIONS: [&str; 5] = ["create", "list", "alter", "describe", "delete"];
const PROBLEM_FILTERS: [(&str, PartitionProblem); 5] = [
    ("under-replicated-partitions", PartitionProblem::UnderReplicated),
    ("under-replicated", PartitionProblem::UnderReplicated),
    ("unavailable-partitions", PartitionProblem::Unavailable),
    ("under-min-isr-partitions", PartitionProblem::UnderMinIsr),
    ("at-min-isr-partitions", PartitionProblem::AtMinIsr),
];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let option_error = |error: OptionError| Stop::Failure(error.to_string());
    let options = parse(OPTIONS, args).map_err(option_error)?;
    if args.is_empty() {
        return Err(Stop::Usage("Create, delete, describe, or change a topic.".to_owned()));
    }
    help_or_version(&options, false, "This tool helps to create, delete, describe, or change a topic.", streams)?;
    validate_options(&options, streams)?;
    let cluster = match connect(&options) {
        Ok(cluster) => cluster,
        // The Java client resolves the addresses while the command runs.
        Err(failure) if failure.message.starts_with(STILL_UNRESOLVED) => return Err(print_failure(failure, streams)?),
        Err(failure) => return Err(Stop::Failure(failure.message)),
    };
    let is_read_only = options.has("list") || options.has("describe");
    let done = block_on(async {
        let evidence = is_read_only.then(|| start_evidence(&cluster));
        let done = run_action(&cluster, &options, streams).await;
        if let Some(evidence) = evidence.filter(|_| done.is_ok()) {
            warn_of_missing_nodes(evidence, streams).await?;
        }
        Ok(done)
    })?;
    match done {
        Ok(()) => Ok(()),
        Err(ActionError::Stop(stop)) => Err(stop),
        Err(ActionError::Failed(failure)) => Err(print_failure(failure, streams)?),
    }
}

fn print_failure(failure: Failure, streams: &mut Streams<'_>) -> io::Result<Stop> {
    writeln!(streams.out, "Error while executing topic command : {}", failure.message)?;
    streams.out.flush()?;
    // Java follows this line with the stack trace and then the logger name.
    log4j("ERROR", failure, streams.err)?;
    Ok(Stop::Exit(1))
}

/// Validates option combinations (`TopicCommandOptions.checkArgs`).
fn validate_options(options: &Options, streams: &mut Streams<'_>) -> Result<(), Stop> {
    let has = |name| options.has(name);
    if ACTIONS.iter().filter(|action| has(action)).count() != 1 {
        return Err(Stop::Usage(
            "Command must include exactly one action: --list, --describe, --create, --alter or --delete".to_owned(),
        ));
    }
    if has("delete-config") {
        writeln!(
            streams.err,
            "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully removed in future releases."
        )?;
    }
    if !has("bootstrap-server") {
        return Err(Stop::Failure("--bootstrap-server must be specified".to_owned()));
    }
    if has("describe") && has("if-exists") {
        if !has("topic") && !has("topic-id") {
            return Err(Stop::Usage("--topic or --topic-id is required to describe a topic".to_owned()));
        }
        if has("topic") && has("topic-id") {
            writeln!(
                streams.out,
                "Only topic id will be used when both --topic and --topic-id are specified and topicId is not Uuid.ZERO_UUID"
            )?;
        }
    }
    if !has("list") && !has("describe") {
        require(options, &["topic"])?;
    }
    if has("alter") {
        if has("config") {
            return Err(Stop::Usage(format!(
                "Option combination \"[[config], [bootstrap-server]]\" can't be used with option \"[alter]\"{ALTER_CONFIGS_ELSEWHERE}"
            )));
        }
        require(options, &["partitions"])?;
    }
    let only_with = |option, allowed: &[&str]| {
        let others: Vec<&str> = ACTIONS.into_iter().filter(|action| !allowed.contains(action)).collect();
        forbid(options, option, &others)
    };
    only_with("config", &["alter", "create"])?;
    only_with("partitions", &["alter", "create"])?;
    only_with("replication-factor", &["create"])?;
    only_with("replica-assignment", &["alter", "create"])?;
    if has("create") {
        forbid(options, "replica-assignment", &["partitions", "replication-factor"])?;
    }
    for (filter, _) in PROBLEM_FILTERS {
        only_with(filter, &["describe"])?;
        forbid(options, filter, &["topics-with-overrides"])?;
    }
    only_with("topics-with-overrides", &["describe"])?;
    only_with("if-exists", &["alter", "delete", "describe"])?;
    only_with("if-not-exists", &["create"])?;
    only_with("exclude-internal", &["list", "describe"])
}

fn illegal_argument(message: impl Into<String>) -> Failure {
    Failure::new("java.lang.IllegalArgumentException", message)
}

async fn run_action(cluster: &Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), ActionError> {
    if options.has("create") {
        create(cluster, options, streams.out).await
    } else if options.has("alter") {
        alter(cluster, options).await
    } else if options.has("list") {
        let topics = matching_topics(cluster, options).await?;
        report::rows("topics", topics.iter().map(|name| json!({"name": name})));
        Ok(writeln!(streams.out, "{}", topics.join("\n"))?)
    } else if options.has("describe") {
        describe(cluster, options, streams.out).await
    } else {
        let topics = existing_topics(cluster, options).await?;
        let outcomes =
            topics::delete(cluster, &topics).await.map_err(|e| Failure::from_ops_error(&e, "deleteTopics"))?;
        report_outcomes("delete", &outcomes);
        outcomes.into_iter().try_for_each(|outcome| outcome.result.map_err(|refusal| Failure::from(refusal).into()))
    }
}

/// Reports the outcome for each topic. If the tool then fails, the first error is recorded a second time.
fn report_outcomes(action: &str, outcomes: &[Outcome]) {
    report::set_kind(report::ACTIONS);
    for outcome in outcomes {
        report::outcome(
            action,
            "topic",
            &outcome.name,
            outcome.result.as_ref().copied().map_err(|refusal| refusal.text()),
        );
    }
}

/// Reads the topic definition for `--create` and `--alter`.
fn topic_spec(options: &Options) -> Result<NewTopic, ActionError> {
    let name = options.value("topic")?.unwrap_or_default().to_owned();
    let partitions = options.number::<i32>("partitions")?;
    let replication_factor = options.number::<i32>("replication-factor")?;
    let assignment = match options.value("replica-assignment")? {
        Some(text) if !text.is_empty() => parse_assignment(text)?,
        _ => Vec::new(),
    };
    let configs = parse_configs(&options.values("config"))?;
    if options.has("create") {
        if replication_factor.is_some_and(|factor| !(1..=i32::from(i16::MAX)).contains(&factor)) {
            return Err(illegal_argument("The replication factor must be between 1 and 32767 inclusive").into());
        }
        if partitions.is_some_and(|count| count < 1) {
            return Err(illegal_argument("The partitions must be greater than 0").into());
        }
    }
    let replication_factor = replication_factor.and_then(|factor| i16::try_from(factor).ok());
    Ok(NewTopic { name, partitions, replication_factor, assignment, configs })
}

/// Parses a replica assignment: `1:2,2:3` is two partitions with two replicas each.
fn parse_assignment(text: &str) -> Result<Vec<Vec<i32>>, Failure> {
    let mut assignment: Vec<Vec<i32>> = Vec::new();
    for (partition, list) in text.split(',').enumerate() {
        let brokers = list.split(':').map(|id| {
            let id = id.trim();
            let bad = || Failure::new("java.lang.NumberFormatException", format!("For input string: \"{id}\""));
            id.parse::<i32>().map_err(|_| bad())
        });
        let brokers = brokers.collect::<Result<Vec<i32>, Failure>>()?;
        let duplicates: BTreeSet<String> = brokers
            .iter()
            .filter(|id| brokers.iter().filter(|other| other == id).count() > 1)
            .map(ToString::to_string)
            .collect();
        if !duplicates.is_empty() {
            let duplicates: Vec<String> = duplicates.into_iter().collect();
            return Err(Failure::new(
                "org.apache.kafka.tools.AdminCommandFailedException",
                format!("Partition replica lists may not contain duplicate entries: {}", duplicates.join(",")),
            ));
        }
        if assignment.first().is_some_and(|first| first.len() != brokers.len()) {
            return Err(Failure::new(
                "org.apache.kafka.tools.AdminOperationException",
                format!("Partition {partition} has different replication factor: {brokers:?}"),
            ));
        }
        assignment.push(brokers);
    }
    Ok(assignment)
}

fn parse_configs(words: &[&str]) -> Result<Vec<(String, String)>, Failure> {
    let mut configs: Vec<(String, String)> = Vec::new();
    for word in words {
        let parts: Vec<&str> = word.trim_end_matches('=').split('=').map(str::trim).collect();
        let [name, value] = parts[..] else {
            return Err(illegal_argument(
                "requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".",
            ));
        };
        configs.retain(|(earlier, _)| earlier != name);
        configs.push((name.to_owned(), value.to_owned()));
    }
    Ok(configs)
}

async fn create(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    let topic = topic_spec(options)?;
    if topic.name.contains(['.', '_']) {
        writeln!(
            out,
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both."
        )?;
    }
    let name = topic.name.clone();
    let mut backoff = Backoff::within(cluster.config(), REGISTRATION_TIMEOUT.min(cluster.config().api_timeout));
    let result = loop {
        let outcomes = topics::create(cluster, std::slice::from_ref(&topic), false).await;
        let outcomes = outcomes.map_err(|e| Failure::from_ops_error(&e, "createTopics"))?;
        let result = outcomes.into_iter().find(|outcome| outcome.name == name).map(|outcome| outcome.result);
        let lacks_brokers =
            matches!(&result, Some(Err(refusal)) if refusal.code == ErrorCode::InvalidReplicationFactor);
        if !lacks_brokers {
            break result;
        }
        if !backoff.pause().await {
            if !report::is_json() {
                print_err(
                    "hint: if brokers are still starting, run `logbus wait --until brokers=N` before this command\n",
                );
            }
            break result;
        }
    };
    if let Some(Err(refusal)) = &result
        && !(refusal.code == ErrorCode::TopicAlreadyExists && options.has("if-not-exists"))
    {
        report::refused("create", "topic", &name, refusal.text());
    }
    match result {
        Some(Err(refusal)) if refusal.code == ErrorCode::TopicAlreadyExists && options.has("if-not-exists") => {
            report::set_kind(report::ACTIONS);
            Ok(())
        }
        // The Java tool detects a value of the wrong type itself, before it sends the request.
        Some(Err(refusal)) if refusal.text().starts_with("Invalid value ") => {
            Err(Failure::new("org.apache.kafka.common.config.ConfigException", refusal.text()).into())
        }
        Some(Err(refusal)) => Err(Failure::from(refusal).into()),
        Some(Ok(_)) => {
            report::action_done("create", "topic", &name);
            Ok(writeln!(out, "Created topic {name}.")?)
        }
        None => Err(Failure::new(
            "org.apache.kafka.common.errors.ApiException",
            format!("The server response did not contain a result for topic {name}"),
        )
        .into()),
    }
}

async fn alter(cluster: &Cluster, options: &Options) -> Result<(), ActionError> {
    let wanted = topic_spec(options)?;
    let names = existing_topics(cluster, options).await?;
    if names.is_empty() {
        report_outcomes("alter", &[]);
        return Ok(());
    }
    let metadata = cluster
        .metadata(Topics::Named(&names))
        .await
        .map_err(|e| Failure::from_ops_error(&e.into(), "describeTopics"))?;
    let count = wanted.partitions.unwrap_or_default();
    let new_partitions: Vec<NewPartitions> = names
        .into_iter()
        .map(|topic| {
            let current_count = metadata.topics.get(&topic).map_or(0, |topic| topic.partitions.len());
            NewPartitions { topic, count, assignment: wanted.assignment.iter().skip(current_count).cloned().collect() }
        })
        .collect();
    let outcomes = topics::create_partitions(cluster, &new_partitions, false).await;
    let outcomes = outcomes.map_err(|e| Failure::from_ops_error(&e, "createPartitions"))?;
    report_outcomes("alter", &outcomes);
    outcomes.into_iter().try_for_each(|outcome| outcome.result.map_err(|refusal| Failure::from(refusal).into()))
}

/// Returns the sorted topics that match `--topic`, or all topics if it is absent.
async fn matching_topics(cluster: &Cluster, options: &Options) -> Result<Vec<String>, ActionError> {
    let metadata = cluster.metadata(Topics::All).await.map_err(|e| Failure::from_ops_error(&e.into(), "listTopics"))?;
    let pattern = match options.value("topic")? {
        Some(text) => {
            Some(TopicPattern::new(text).map_err(|message| Failure::new("java.lang.RuntimeException", message))?)
        }
        None => None,
    };
    let without_internal = options.has("exclude-internal");
    let shown = metadata.topics.into_values().filter(|topic| {
        !(topic.internal && without_internal) && pattern.as_ref().is_none_or(|pattern| pattern.matches(&topic.name))
    });
    let mut names: Vec<String> = shown.map(|topic| topic.name).collect();

    // As a pattern, `x.y` also matches `x-y`. A change must not reach topics that the user did not mean.
    let listed = Vec::from_iter(options.value("topic")?.unwrap_or_default().split(',').map(str::trim));
    if (options.has("delete") || options.has("alter")) && listed.iter().all(|name| TopicName::new(name).is_ok()) {
        names.retain(|name| listed.contains(&name.as_str()));
    }
    names.sort_rows();
    Ok(names)
}

/// Like [`matching_topics`], but no match is an error unless `--if-exists` is given.
async fn existing_topics(cluster: &Cluster, options: &Options) -> Result<Vec<String>, ActionError> {
    let names = matching_topics(cluster, options).await?;
    if let Some(name) = options.value("topic")?.filter(|name| names.is_empty() && TopicName::new(name).is_ok()) {
        let visible = if options.has("if-exists") {
            warn_if_hidden(cluster, name).await
        } else {
            cluster.check_not_hidden(&[name.to_owned()]).await
        };
        visible.map_err(|e| Failure::from_ops_error(&e.into(), "describeTopics"))?;
    }
    match options.value("topic")? {
        Some(requested) if names.is_empty() && !requested.is_empty() && !options.has("if-exists") => {
            Err(illegal_argument(format!("Topic '{requested}' does not exist as expected")).into())
        }
        _ => Ok(names),
    }
}

#[cfg(test)]
mod tests;
