//! `kafka-consumer-groups.sh` (`org.apache.kafka.tools.consumer.group.ConsumerGroupCommand`).
//!
//! This module has the options and actions. `consumer_text` formats the output.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use serde_json::{Value, json};

use crate::action_error::{ActionError, EXECUTION, RUNTIME, usage_error};
use crate::groups::consumer_text as text;
use crate::groups::offset_deletion;
use crate::groups::options as of_groups;
use crate::groups::resets::{
    NewOffsets, TARGETS, TargetError, at_most_one, export, missing_target_error, ordered_offsets, report_active_group,
    run_reset, target,
};
use crate::tool::{Grammar, Tool};
use logbus_client::{At, ClientError, Cluster};
use logbus_kafka_common::cluster::{Failure, block_on, connect, start_evidence, warn_of_missing_nodes};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version, require};
use logbus_kafka_common::java::hash_map_order;
use logbus_kafka_common::report;
use logbus_model::ErrorCode;
use logbus_ops::OpsError;
use logbus_ops::groups::reset::Scope;
use logbus_ops::groups::{self, DescribedGroup};

/// `kafka-consumer-groups`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-consumer-groups",
    classes: &["org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "kafka.admin.ConsumerGroupCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["groups", "described-groups", "reset-offsets", "regex", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::flag("all-groups", "Select all consumer groups."),
    Opt::flag("all-topics", "With --reset-offsets: select all topics for which the group has committed offsets."),
    Opt::required(
        "bootstrap-server",
        Type::String,
        "server to connect to",
        "HOST:PORT of one or more brokers. REQUIRED except with --validate-regex.",
    ),
    of_groups::BY_DURATION,
    of_groups::COMMAND_CONFIG,
    of_groups::DELETE,
    of_groups::DELETE_OFFSETS,
    of_groups::DESCRIBE,
    of_groups::DRY_RUN,
    of_groups::EXECUTE,
    of_groups::EXPORT,
    of_groups::FROM_FILE,
    of_groups::GROUP,
    HELP,
    Opt::flag("list", "Show the names of all consumer groups."),
    of_groups::MEMBERS,
    of_groups::OFFSETS,
    Opt::flag(
        "reset-offsets",
        "Reset the committed offsets of groups that have no active members. Requires a scope (--all-topics, --topic \
         or --from-file) and a target (--to-datetime, --by-duration, --to-earliest, --to-latest, --shift-by, \
         --from-file, --to-current or --to-offset).",
    ),
    of_groups::SHIFT_BY,
    Opt::optional(
        "state",
        Type::String,
        "",
        "With --describe: show the group's state. With --list: show each group's state, or filter by state, as in \
         --state stable,empty",
    )
    .only_with(&["describe", "list"]),
    of_groups::TIMEOUT,
    of_groups::TO_CURRENT,
    of_groups::TO_DATETIME,
    of_groups::TO_EARLIEST,
    of_groups::TO_LATEST,
    of_groups::TO_OFFSET,
    Opt::required(
        "topic",
        Type::String,
        "topic",
        "A topic, optionally with partitions, as in `topic1:0,1,2`; may be repeated.",
    ),
    Opt::optional(
        "type",
        Type::String,
        "",
        "With --list: show each group's type, or filter by type, as in --type classic,consumer",
    )
    .only_with(&["list"]),
    Opt::required(
        "validate-regex",
        Type::String,
        "regex",
        "Check that a subscription pattern is a valid RE2 regular expression.",
    ),
    of_groups::VERBOSE,
    VERSION,
];

const ABOUT: &str = "This tool helps to list, describe, delete and manage the offsets of consumer groups.";
const ACTIONS: [&str; 6] = ["list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"];
const NOT_EXECUTED: &str = "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will require either --dry-run or --execute to be specified. You should add the --dry-run option explicitly if you are scripting this command and want to keep the current default behavior without prompting.";

/// The document kind for described groups.
pub(crate) const DESCRIBED: &str = "described-groups";

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::uncaught_option)?;
    validate_options(&options, args.is_empty(), streams)?;
    if options.has("validate-regex") {
        let regex = options.value("validate-regex").map_err(Stop::usage_option)?.unwrap_or_default();
        match regex::Regex::new(regex) {
            Ok(_) => {
                report::row("regex", || json!({"regex": regex, "valid": true}));
                writeln!(streams.out, "The regular expression `{regex}` is valid.")?;
            }
            Err(error) => {
                let why = error.to_string();
                let why = why.lines().last().unwrap_or_default().trim_start_matches("error: ");
                report::row("regex", || json!({"regex": regex, "valid": false, "error": re2_message(why)}));
                report::condition_failed(format!("{regex} is not valid: {}", re2_message(why)));
                writeln!(streams.out, "The regular expression `{regex}` is invalid: {}.", re2_message(why))?;
            }
        }
        return Ok(());
    }
    let done = block_on(async {
        let timeout = match options.number::<i64>("timeout") {
            Ok(timeout) => timeout.unwrap_or(30_000),
            Err(error) => return Ok(Err(error.into())),
        };
        Ok(match connect_with_timeout(&options, timeout) {
            Ok(cluster) => {
                let evidence = (options.has("list") || options.has("describe")).then(|| start_evidence(&cluster));
                let done = run_action(&cluster, &options, streams).await;
                if let Some(evidence) = evidence.filter(|_| done.is_ok()) {
                    warn_of_missing_nodes(evidence, streams).await?;
                }
                done
            }
            Err(file) if file.exception.starts_with("java.") => {
                Err(Failure::new("java.lang.RuntimeException", file.to_string()).into())
            }
            Err(failure) => Err(failure.into()),
        })
    })?;
    match done {
        Ok(()) => Ok(()),
        Err(ActionError::Stop(stop)) => Err(stop),
        // Like Kafka's tool, print the error and still exit with 0, unless a deletion has failed.
        Err(ActionError::Failed(failure)) => {
            let cause = failure.message.lines().next().unwrap_or_default();
            writeln!(streams.out, "\nError: Executing consumer group command failed due to {cause}")?;
            streams.out.flush()?;
            writeln!(streams.err, "{failure}")?;
            if options.has("delete") || options.has("delete-offsets") {
                report::deletion_failed();
            }
            Ok(())
        }
    }
}

/// Translates an error message of the `regex` crate to RE2's wording.
fn re2_message(why: &str) -> &str {
    match why {
        "unclosed character class" => "missing closing ]",
        "unclosed group" => "missing closing )",
        "unopened group" => "unexpected )",
        "incomplete escape sequence, reached end of pattern prematurely" => "trailing backslash at end of expression",
        "repetition operator missing expression" => "missing argument to repetition operator",
        other => other,
    }
}

fn connect_with_timeout(options: &Options, timeout_ms: i64) -> Result<Cluster, Failure> {
    let cluster = connect(options)?;
    let mut config = cluster.config().clone();
    config.set_timeout(Duration::from_millis(u64::try_from(timeout_ms).unwrap_or_default()));
    Ok(Cluster::new(config))
}

/// Validates option combinations (`ConsumerGroupCommandOptions.checkArgs`).
fn validate_options(options: &Options, no_args: bool, streams: &mut Streams<'_>) -> Result<(), Stop> {
    let has = |name| options.has(name);
    let refuse = |message: String| Err(Stop::Usage(message));
    help_or_version(options, no_args, ABOUT, streams)?;
    if !has("validate-regex") {
        require(options, &["bootstrap-server"])?;
    }
    let needs_group = |action: &str| {
        if has("group") || has("all-groups") {
            return Ok(());
        }
        Err(Stop::Usage(format!("Option [{action}] takes one of these options: [group], [all-groups]")))
    };
    if has("describe") {
        needs_group("describe")?;
        if ["members", "offsets", "state"].iter().filter(|view| has(view)).count() > 1 {
            return refuse(
                "Option [describe] takes at most one of these options: [members], [offsets], [state]".into(),
            );
        }
        if has("state") && options.value("state").map_err(Stop::usage_option)?.is_some() {
            return refuse("Option [describe] does not take a value for [state]".into());
        }
    }
    if has("delete") {
        needs_group("delete")?;
        if has("topic") {
            return refuse(
                "The consumer does not support topic-specific offset deletion from a consumer group.".into(),
            );
        }
    }
    if has("delete-offsets") && !(has("group") && has("topic")) {
        return refuse("Option [delete-offsets] takes the following options: [group], [topic]".into());
    }
    if has("reset-offsets") {
        if has("dry-run") && has("execute") {
            return refuse("Option [reset-offsets] only accepts one of [execute] and [dry-run]".into());
        }
        if !has("dry-run") && !has("execute") {
            writeln!(streams.err, "{NOT_EXECUTED}")?;
        }
        needs_group("reset-offsets")?;
        at_most_one(options, &TARGETS)?;
    }
    forbid(options, "group", &["all-groups"])?;
    forbid(options, "group", &["list"])?;
    forbid(options, "topic", &["list", "describe"])?;
    if ACTIONS.iter().filter(|action| has(action)).count() != 1 {
        let actions: Vec<String> = ACTIONS.iter().map(|action| format!("--{action}")).collect();
        return refuse(format!("Command must include exactly one action: {}", actions.join(", ")));
    }
    Ok(())
}

/// Suffix of the Java call name when a group request fails at its first step, FindCoordinator.
const FIND_COORDINATOR: &str = "(api=FIND_COORDINATOR)";

async fn run_action(cluster: &Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), ActionError> {
    if options.has("list") {
        list(cluster, options, streams.out).await
    } else if options.has("describe") {
        describe(cluster, options, streams).await
    } else if options.has("delete") {
        delete(cluster, options, streams.out).await
    } else if options.has("reset-offsets") {
        reset(cluster, options, streams).await
    } else {
        delete_offsets(cluster, options, streams.out).await
    }
}

/// Returns the groups named by `--group`, or all consumer groups.
async fn selected_groups(cluster: &Cluster, options: &Options) -> Result<Vec<String>, ActionError> {
    if options.has("all-groups") {
        return Ok(list_groups(cluster, &[], &[]).await?.into_iter().map(|group| group.group).collect());
    }
    Ok(options.values("group").into_iter().map(str::to_owned).collect())
}

/// Lists groups of the classic and consumer protocols, in the order of Java's result map.
async fn list_groups(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<Vec<groups::ListedGroup>, ActionError> {
    let listed = groups::list_as_reported(cluster, states, types)
        .await
        .map_err(|error| Failure::without_brokers(&error, "ListGroups").inside(EXECUTION).inside(RUNTIME))?;
    let mut all = listed.whole().map_err(Failure::of_listing)?;
    all.retain(|group| {
        matches!(group.protocol_type.as_str(), "consumer" | "")
            && !matches!(group.kind.to_ascii_lowercase().as_str(), "share" | "streams")
    });
    hash_map_order(&mut all, |group| &group.group);
    Ok(all)
}

async fn list(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    let with_type = options.has("type");
    let with_state = options.has("state");
    let states = match options.value("state")? {
        Some(words) if !words.is_empty() => text::parse_states(words).map_err(usage_error)?,
        _ => Vec::new(),
    };
    let types = match options.value("type")? {
        Some(words) if !words.is_empty() => text::parse_types(words).map_err(usage_error)?,
        _ => Vec::new(),
    };
    let groups = list_groups(cluster, &states, &types).await?;
    report::rows("groups", &groups);
    if !with_type && !with_state {
        for group in groups {
            writeln!(out, "{}", group.group)?;
        }
        return Ok(());
    }
    Ok(text::print_list(&groups, with_type, with_state, out)?)
}

async fn describe(cluster: &Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), ActionError> {
    let verbose = options.has("verbose");
    let mut described: BTreeMap<String, DescribedGroup> = BTreeMap::new();
    let names = selected_groups(cluster, options).await?;
    let responses = groups::describe(cluster, &names).await.map_err(|e| {
        Failure::from_ops_error(&e, &format!("describeConsumerGroups{FIND_COORDINATOR}")).inside(EXECUTION)
    })?;
    for (name, answer) in responses {
        let group = answer.map_err(|error| {
            Failure::from_ops_error(&with_not_found_message(error, &name), "describeConsumerGroups").inside(EXECUTION)
        })?;
        described.insert(name, group);
    }

    let described = Vec::from_iter(described.into_values());
    let prints_offsets = !options.has("members") && !options.has("state");
    let batched = if prints_offsets && described.len() > 1 {
        groups::listed_offsets_of(cluster, &described).await.unwrap_or_default()
    } else {
        Vec::new()
    };
    let mut batched = batched.into_iter();

    report::set_kind(DESCRIBED);
    for group in &described {
        if group.state == "Dead" {
            report::missing(format!("Consumer group '{}' does not exist.", group.group));
        } else if options.has("members") || options.has("state") {
            report::row(DESCRIBED, || group);
        }
        if options.has("members") {
            text::print_members(group, verbose, streams)?;
        } else if options.has("state") {
            text::print_state(group, verbose, streams)?;
        } else {
            // Only the request for a single group waits for its coordinator.
            let rows = match batched.next() {
                Some(Ok(rows)) => rows,
                _ => groups::offsets(cluster, group)
                    .await
                    .map_err(|e| Failure::from_ops_error(&e, "listConsumerGroupOffsets").inside(EXECUTION))?,
            };
            // Only a partition without a leader is printed without its lag.
            if rows.iter().any(|row| row.error == Some(ErrorCode::BrokerNotAvailable)) {
                return Err(Failure::unreachable("listOffsets(api=LIST_OFFSETS)").inside(EXECUTION).into());
            }
            for row in rows.iter().filter(|row| row.is_unknown()) {
                let reason = row.reason().unwrap_or_default();
                report::missing(format!("the lag of {}-{} is unknown: {reason}", row.topic, row.partition));
            }

            if group.state != "Dead" {
                report::row(DESCRIBED, || with_offsets(group, &rows));
            }
            text::print_offsets(group, &rows, verbose, streams)?;
        }
    }
    Ok(())
}

/// Returns a group and its offsets in the JSON format of the native command, except for the lag. Kafka computes it as
/// the end offset minus the committed offset, even if records were deleted.
pub(crate) fn with_offsets(group: &DescribedGroup, rows: &[groups::PartitionLag]) -> Value {
    let mut document = serde_json::to_value(group).unwrap_or_default();
    let mut rows = rows.to_vec();
    for row in rows.iter_mut().filter(|_| !group.is_share()) {
        row.lag = row.end.zip(row.committed).map(|(end, committed)| end - committed);
    }
    if let Some(fields) = document.as_object_mut() {
        fields.insert("offsets".to_owned(), serde_json::to_value(rows).unwrap_or_default());
    }
    document
}

/// Adds the message for GROUP_ID_NOT_FOUND, which brokers before 4.0 do not send.
fn with_not_found_message(error: ClientError, group: &str) -> OpsError {
    match error {
        ClientError::Refused { subject, code: ErrorCode::GroupIdNotFound, message: None } => ClientError::Refused {
            subject,
            code: ErrorCode::GroupIdNotFound,
            message: Some(format!("Group {group} not found.")),
        },
        other => other,
    }
    .into()
}

async fn delete(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    let names = selected_groups(cluster, options).await?;
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    match groups::delete(cluster, &names).await {
        Ok(outcomes) => {
            for outcome in outcomes {
                let why = outcome.result.as_ref().copied().map_err(|refusal| refusal.text());
                report::outcome("delete", "group", &outcome.name, why);
                match outcome.result {
                    Ok(()) => deleted.push(outcome.name),
                    Err(refusal) => failed.push((outcome.name, Failure::from(refusal))),
                }
            }
        }
        // In Java each group has its own future, which fails independently.
        Err(error) => {
            report::deletion_failed();
            let call = format!("deleteConsumerGroups{FIND_COORDINATOR}");
            failed.extend(names.into_iter().map(|name| (name, Failure::from_ops_error(&error, &call))));
        }
    }
    hash_map_order(&mut deleted, |name| name);
    hash_map_order(&mut failed, |(name, _)| name);
    let quoted: Vec<String> = deleted.iter().map(|name| format!("'{name}'")).collect();
    if failed.is_empty() {
        return Ok(writeln!(out, "Deletion of requested consumer groups ({}) was successful.", quoted.join(", "))?);
    }
    writeln!(out, "\nError: Deletion of some consumer groups failed:")?;
    for (name, failure) in failed {
        writeln!(out, "* Group '{name}' could not be deleted due to: {failure}")?;
    }
    if !deleted.is_empty() {
        writeln!(out, "\nThese consumer groups were deleted successfully: {}", quoted.join(", "))?;
    }
    Ok(())
}

async fn reset(cluster: &Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), ActionError> {
    let mut names = selected_groups(cluster, options).await?;
    hash_map_order(&mut names, |name| name);
    let mut new_offsets = NewOffsets::new();
    for name in names {
        let offsets = reset_group(cluster, options, &name, streams).await?;
        new_offsets.push((name, offsets));
    }
    if options.has("export") {
        return Ok(export(options, &new_offsets, streams.out)?);
    }
    Ok(text::print_reset(&new_offsets, streams.out)?)
}

async fn reset_group(
    cluster: &Cluster,
    options: &Options,
    group: &str,
    streams: &mut Streams<'_>,
) -> Result<Vec<(At, i64)>, ActionError> {
    match groups::describe_one(cluster, group).await {
        Ok(described) if !described.is_inactive() => {
            report_active_group(group, &described.state, streams.out)?;
            return Ok(Vec::new());
        }
        Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => {
            let call = format!("describeConsumerGroups{FIND_COORDINATOR}");
            return Err(Failure::from_ops_error(&error.into(), &call).inside(EXECUTION).inside(RUNTIME).into());
        }
        _ => {}
    }
    let scope = if options.has("all-topics") {
        Scope::Committed
    } else if options.has("topic") {
        Scope::Topics(topic_args(options)?)
    } else if options.has("from-file") {
        Scope::Committed
    } else {
        return Err(usage_error("One of the reset scopes should be defined: --all-topics, --topic."));
    };
    let to = match target(options, group) {
        Ok(to) => to.ok_or_else(missing_target_error)?,
        Err(TargetError::Option(error)) => return Err(error.into()),
        Err(TargetError::Failed(failure)) => return Err(failure.into()),
        Err(TargetError::Unreadable(why, _)) => {
            report::record_error("", &why);
            writeln!(streams.out, "\nError: No reset plan for group {group} found.")?;
            streams.out.flush()?;
            // Kafka leaves it at that; why is worth a line.
            writeln!(streams.err, "hint: {why}")?;
            return Ok(Vec::new());
        }
    };
    let plan = run_reset(cluster, options, group, (&scope, &to), "alterConsumerGroupOffsets", streams).await?;
    report::row("reset-offsets", || &plan);
    Ok(ordered_offsets(plan.moves))
}

async fn delete_offsets(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    let group = options.value("group")?.unwrap_or_default().to_owned();
    let (wanted, results) = offset_deletion::partitions(cluster, topic_args(options)?).await;
    let done = offset_deletion::delete(cluster, &group, wanted, results, out).await?;
    Ok(done.map_err(|error| Failure::from_ops_error(&error, "deleteConsumerGroupOffsets").inside(EXECUTION))?)
}

/// Parses the `--topic` arguments.
fn topic_args(options: &Options) -> Result<Vec<offset_deletion::TopicArg>, ActionError> {
    offset_deletion::parse_topic_args(&options.values("topic")).map_err(usage_error)
}
