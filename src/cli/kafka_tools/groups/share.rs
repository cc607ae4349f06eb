//! `kafka-share-groups.sh` (`org.apache.kafka.tools.consumer.group.ShareGroupCommand`).
//!
//! This module has the options and actions. `share_text` formats the output.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::Duration;

use crate::action_error::{ActionError, EXECUTION, RUNTIME, usage_error};
use crate::groups::consumer::{DESCRIBED, with_offsets};
use crate::groups::offset_deletion::{TopicArg, parse_topic_args};
use crate::groups::options as of_groups;
use crate::groups::resets::{TargetError, at_most_one, export, ordered_offsets, target, warn_adjusted_offsets};
use crate::groups::share_text as text;
use crate::tool::{Grammar, Tool};
use logbus_client::{At, ClientError, Cluster};
use logbus_kafka_common::cluster::{Failure, block_on, connect};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version, log4j, require};
use logbus_kafka_common::java::{hash_map_order, hash_map_order_copied, partition_map_order};
use logbus_kafka_common::report;
use logbus_model::ErrorCode;
use logbus_ops::groups::reset::{OffsetReset, ResetPlan, ResetTo, Scope};
use logbus_ops::groups::{self, DescribedGroup, ListedGroup, share};
use logbus_ops::{OpsError, Refusal};

/// `kafka-share-groups`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-share-groups",
    classes: &["org.apache.kafka.tools.consumer.group.ShareGroupCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["groups", "described-groups", "reset-offsets", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::flag("all-groups", "Select all share groups."),
    Opt::flag("all-topics", "With --reset-offsets: select all topics that the group reads."),
    options::BOOTSTRAP_SERVER,
    options::COMMAND_CONFIG,
    Opt::flag("delete", "Delete share groups: --group g1 --group g2"),
    Opt::flag("delete-offsets", "Delete one share group's offsets for the given topics."),
    Opt::flag("describe", "Show the offsets, members or state of share groups."),
    of_groups::DRY_RUN,
    of_groups::EXECUTE,
    Opt::flag("export", "With --reset-offsets: print the new offsets as CSV, for --from-file."),
    Opt::required(
        "from-file",
        Type::String,
        "path to CSV file",
        "Reset to the offsets in a CSV file. Files exported by kafka-consumer-groups also work.",
    ),
    Opt::required("group", Type::String, "group id", "The share group; may be repeated."),
    HELP,
    Opt::flag("list", "Show the names of all share groups."),
    of_groups::MEMBERS,
    Opt::flag("offsets", "With --describe: show the start offsets. This is the default view.").only_with(&["describe"]),
    Opt::flag(
        "reset-offsets",
        "Reset the start offsets of one share group that has no members. Requires --dry-run or --execute. Also \
         requires either --from-file, or a scope (--all-topics or --topic) and a target (--to-offset, --to-datetime, \
         --to-earliest, --to-latest or --to-current).",
    ),
    Opt::optional(
        "state",
        Type::String,
        "",
        "With --describe: show the group's state. With --list: show each group's state, or filter by state (Empty, \
         Stable or Dead).",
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
        "A topic; may be repeated. With --reset-offsets, it can include partitions, as in `topic1:0,1,2`.",
    ),
    of_groups::VERBOSE,
    VERSION,
];

const ABOUT: &str = "This tool helps to list, describe, delete and manage the offsets of share groups.";
const ACTIONS: [&str; 5] = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];
const SCOPES: [&str; 3] = ["topic", "all-topics", "from-file"];
const TARGETS: [&str; 6] = ["to-offset", "to-datetime", "to-earliest", "to-latest", "to-current", "from-file"];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::uncaught_option)?;
    validate_options(&options, args.is_empty(), streams)?;
    let done = block_on(async {
        Ok(match connect_with_timeout(&options) {
            Ok(cluster) => run_action(&cluster, &options, streams).await,
            Err(error) => Err(error),
        })
    })?;
    match done {
        Ok(()) => Ok(()),
        Err(ActionError::Stop(stop)) => Err(stop),
        // Like Kafka's tool, print the error and still exit with 0.
        Err(ActionError::Failed(failure)) => {
            writeln!(streams.out, "\nError: Executing share group command failed due to {}", failure.message)?;
            streams.out.flush()?;
            writeln!(streams.err, "{failure}")?;
            if options.has("delete") || options.has("delete-offsets") {
                report::deletion_failed();
            }
            Ok(())
        }
    }
}

/// Validates option combinations (`ShareGroupCommandOptions.checkArgs`).
fn validate_options(options: &Options, no_args: bool, streams: &mut Streams<'_>) -> Result<(), Stop> {
    let has = |name: &str| options.has(name);
    let ensure = |condition: bool, message: &str| if condition { Ok(()) } else { Err(Stop::Usage(message.to_owned())) };
    help_or_version(options, no_args, ABOUT, streams)?;
    require(options, &["bootstrap-server"])?;
    let any = |names: &[&str]| names.iter().any(|name| has(name));
    if has("describe") {
        ensure(any(&["group", "all-groups"]), "Option [describe] takes one of these options: [all-groups], [group]")?;
        let views = ["members", "offsets", "state"].iter().filter(|view| has(view)).count();
        ensure(views <= 1, "Option [describe] takes at most one of these options: [members], [offsets], [state]")?;
        if has("state") {
            let state = options.value("state").map_err(Stop::usage_option)?;
            ensure(state.is_none(), "Option [describe] does not take a value for [state]")?;
        }
    }
    if has("delete") {
        ensure(any(&["group", "all-groups"]), "Option [delete] takes the options [group] or [all-groups].")?;
        let both = has("group") && has("all-groups");
        ensure(!both, "Option [delete] takes either [group] or [all-groups], not both.")?;
        ensure(!any(&["topic", "all-topics"]), "Option [delete] does not take the options [topic] or [all-topics].")?;
    }
    if has("delete-offsets") {
        let both = has("group") && has("topic");
        ensure(both, "Option [delete-offsets] takes the following options: [group], [topic]")?;
    }
    if has("reset-offsets") {
        let both = has("dry-run") && has("execute");
        ensure(!both, "Option [reset-offsets] only accepts one of [execute] and [dry-run]")?;
        ensure(any(&["dry-run", "execute"]), "Option [reset-offsets] takes the option: [execute] or [dry-run]")?;
        ensure(has("group"), "Option [reset-offsets] takes the option: [group]")?;
        for (choice, message) in [
            (
                SCOPES.as_slice(),
                "Option [reset-offsets] takes one of these options: [all-topics], [from-file], [topic]",
            ),
            (
                TARGETS.as_slice(),
                "Option [reset-offsets] takes one of these options: [from-file], [to-current], [to-datetime], [to-earliest], [to-latest], [to-offset]",
            ),
        ] {
            ensure(any(choice), message)?;
            at_most_one(options, choice)?;
        }
    }
    forbid(options, "group", &["all-groups"])?;
    forbid(options, "group", &["list"])?;
    forbid(options, "topic", &["list", "describe"])?;
    let actions = ACTIONS.iter().filter(|action| has(action)).count();
    ensure(
        actions == 1,
        "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets.",
    )
}

fn connect_with_timeout(options: &Options) -> Result<Cluster, ActionError> {
    let cluster = connect(options).map_err(|failure| match failure.exception.starts_with("java.") {
        true => failure.inside(RUNTIME),
        false => failure,
    })?;
    let timeout: Option<i64> = options.number("timeout")?;
    let mut config = cluster.config().clone();
    config.set_timeout(Duration::from_millis(u64::try_from(timeout.unwrap_or(30_000)).unwrap_or_default()));
    Ok(Cluster::new(config))
}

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

/// Lists the share groups, in the order of Java's result map.
async fn list_groups(cluster: &Cluster, states: &[String]) -> Result<Vec<ListedGroup>, Failure> {
    let share = ["Share".to_owned()];
    let listed = groups::list_as_reported(cluster, states, &share)
        .await
        .map_err(|error| Failure::from_ops_error(&error, "findAllBrokers").inside(EXECUTION))?;
    let mut all = listed.whole().map_err(|error| Failure::of_listing(error).inside(EXECUTION))?;
    // `--delete --all-groups` deletes whatever is listed, so do not rely on the broker's filter alone.
    all.retain(|group| group.kind.eq_ignore_ascii_case("share"));
    hash_map_order(&mut all, |group| &group.group);
    Ok(all)
}

async fn selected_groups(cluster: &Cluster, options: &Options) -> Result<Vec<String>, Failure> {
    if options.has("all-groups") {
        return Ok(list_groups(cluster, &[])
            .await
            .map_err(|failure| failure.inside(RUNTIME))?
            .into_iter()
            .map(|group| group.group)
            .collect());
    }
    Ok(options.values("group").into_iter().map(str::to_owned).collect())
}

async fn list(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    if !options.has("state") {
        let groups = list_groups(cluster, &[]).await.map_err(|failure| failure.inside(RUNTIME))?;
        report::rows("groups", &groups);
        for group in groups {
            writeln!(out, "{}", group.group)?;
        }
        return Ok(());
    }
    let states = match options.value("state")? {
        Some(words) if !words.is_empty() => text::parse_states(words).map_err(usage_error)?,
        _ => Vec::new(),
    };
    let groups = list_groups(cluster, &states).await?;
    report::rows("groups", &groups);
    Ok(text::print_list(&groups, out)?)
}

async fn describe(cluster: &Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), ActionError> {
    let verbose = options.has("verbose");
    let mut names = selected_groups(cluster, options).await?;
    hash_map_order(&mut names, |name| name);
    let mut described: BTreeMap<String, DescribedGroup> = BTreeMap::new();
    for name in &names {
        let group = share::describe(cluster, name).await.map_err(|error| {
            let failure = Failure::from_ops_error(&error.into(), "describeShareGroups");
            failure.inside(EXECUTION)
        })?;
        described.insert(name.clone(), group);
    }
    report::set_kind(DESCRIBED);
    let with_rows = !options.has("members") && !options.has("state");
    for group in described.values() {
        if group.state == "Dead" {
            report::missing(format!("Share group '{}' does not exist.", group.group));
        } else if with_rows && report::is_json() {
            let rows = groups::offsets(cluster, group).await.map_err(|error| {
                Failure::from_ops_error(&error, "describeShareGroupOffsets").inside(EXECUTION).inside(RUNTIME)
            })?;
            report::row(DESCRIBED, || with_offsets(group, &rows));
        } else {
            report::row(DESCRIBED, || group);
        }
    }
    if options.has("members") {
        return Ok(described.values().try_for_each(|group| text::print_members(group, verbose, streams))?);
    }
    if options.has("state") {
        return Ok(described.values().try_for_each(|group| text::print_state(group, verbose, streams))?);
    }
    let mut offsets = BTreeMap::new();
    for name in described.into_keys() {
        let rows = share::start_offsets(cluster, &name).await.map_err(|error| {
            Failure::from_ops_error(&error, "describeShareGroupOffsets").inside(EXECUTION).inside(RUNTIME)
        })?;
        warn_of_skipped_offsets(&rows, streams)?;
        offsets.insert(name, rows);
    }
    Ok(offsets.iter().try_for_each(|(name, rows)| text::print_offsets(name, rows, verbose, streams.out))?)
}

/// Reports the partitions that the table leaves out, as Java's admin client does.
fn warn_of_skipped_offsets(rows: &[share::StartOffset], streams: &mut Streams<'_>) -> std::io::Result<()> {
    for share::StartOffset { topic, partition, error, .. } in rows {
        let Some(code) = *error else { continue };
        let cause = Failure::from_code(code, None).message;
        let warning = format!("Skipping return offset for {topic}-{partition} due to error {}: {cause}", code.code());
        log4j("WARN", warning, streams.err)?;
    }
    Ok(())
}

async fn delete(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    let existing = list_groups(cluster, &[]).await.map_err(|failure| failure.inside(RUNTIME))?;
    let wanted: Vec<String> = match options.has("all-groups") {
        true => existing.iter().map(|group| group.group.clone()).collect(),
        false => options.values("group").into_iter().map(str::to_owned).collect(),
    };
    let mut seen = BTreeSet::new();
    let mut failed = Vec::new();
    let mut deletable = Vec::new();
    for name in wanted.into_iter().filter(|name| seen.insert(name.clone())) {
        match deletion_error(&name, existing.iter().find(|group| group.group == name)) {
            Some(failure) => failed.push((name, failure)),
            None => deletable.push(name),
        }
    }
    // Java copies the map of these failures and then adds the later ones, which affects the order.
    hash_map_order(&mut failed, |(name, _)| name);
    let early = failed.len();
    let outcomes = groups::delete(cluster, &deletable)
        .await
        .map_err(|error| Failure::from_ops_error(&error, "deleteShareGroups").inside(EXECUTION))?;
    let mut deleted = Vec::new();
    for outcome in outcomes {
        match outcome.result {
            Ok(()) => deleted.push(outcome.name),
            Err(refusal) => failed.push((outcome.name, Failure::from(refusal))),
        }
    }
    deleted.iter().for_each(|name| report::action_done("delete", "group", name));
    failed.iter().for_each(|(name, failure)| report::refused("delete", "group", name, &failure.message));
    hash_map_order(&mut deleted, |name| name);
    hash_map_order_copied(&mut failed, early, |(name, _)| name);
    Ok(text::print_deletion(&deleted, &failed, out)?)
}

/// Returns the error for a group that is rejected before the delete request is sent.
fn deletion_error(name: &str, listed: Option<&ListedGroup>) -> Option<Failure> {
    let Some(group) = listed else {
        let message = format!("Group '{name}' is not a share group.");
        return Some(Failure::from_code(ErrorCode::GroupIdNotFound, Some(&message)));
    };
    match group.state.as_str() {
        "Dead" => {
            let message = format!("Share group '{name}' group state is DEAD.");
            Some(Failure::new("java.lang.IllegalStateException", message))
        }
        "Empty" => None,
        _ => Some(Failure::from_code(ErrorCode::NonEmptyGroup, Some(&format!("Share group '{name}' is not EMPTY.")))),
    }
}

async fn delete_offsets(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    let group = options.value("group")?.unwrap_or_default().to_owned();
    let topics: BTreeSet<String> = options.values("topic").into_iter().map(str::to_owned).collect();
    let requested: Vec<String> = topics.iter().cloned().collect();
    let mut first_failure: Option<Failure> = None;
    let mut rows: BTreeMap<String, Option<String>> = BTreeMap::new();
    match share::delete_offsets(cluster, &group, &requested).await {
        Ok(outcomes) => {
            let answer = |name: &String| outcomes.iter().find(|outcome| outcome.name == *name);
            let mut in_order: Vec<&String> = topics.iter().collect();
            hash_map_order(&mut in_order, |name| name);
            for name in in_order {
                let failure = match answer(name) {
                    Some(outcome) => outcome.result.clone().err().map(Failure::from),
                    None => Some(Failure::new(
                        "java.lang.IllegalArgumentException",
                        format!("Offset deletion result for topic \"{name}\" was not included in the response"),
                    )),
                };
                rows.insert(name.clone(), failure.as_ref().map(|failure| failure.message.clone()));
                first_failure = first_failure.or(failure);
            }
        }
        Err(error) => {
            let failure = Failure::from_ops_error(&error, "deleteShareGroupOffsets");
            rows.extend(topics.into_iter().map(|name| (name, Some(failure.message.clone()))));
            first_failure = Some(failure);
        }
    }
    if let Some(failure) = first_failure {
        match failure.exception.rsplit('.').next().unwrap_or_default() {
            "InvalidGroupIdException"
            | "GroupIdNotFoundException"
            | "GroupAuthorizationException"
            | "GroupNotEmptyException" => writeln!(out, "\nError: {}", failure.message)?,
            // The table rows show these errors.
            "TopicAuthorizationException" | "UnknownTopicOrPartitionException" => {}
            _ => writeln!(out, "\nError: Encounter some unknown error: {failure}")?,
        }
    }
    for (name, why) in &rows {
        report::outcome("delete", "offset", name, why.as_ref().map_or(Ok(()), Err));
    }
    Ok(text::print_deleted_offsets(&rows, out)?)
}

async fn reset(cluster: &Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), ActionError> {
    let group = options.value("group")?.unwrap_or_default().to_owned();
    // Reject an invalid offset before sending any request.
    options.number::<i64>("to-offset")?;
    let fail = |message: String| ActionError::Stop(Stop::Failure(message));
    let state = match share::describe(cluster, &group).await {
        Ok(described) if !described.is_inactive() => return Err(fail(format!("Share group '{group}' is not empty."))),
        Ok(described) => described.state,
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => "Dead".to_owned(),
        Err(error) => return Err(fail(Failure::from_ops_error(&error.into(), "describeShareGroups").message)),
    };
    let moves = plan_reset(cluster, options, &group, streams).await?;
    let plan = ResetPlan { group: group.clone(), state, moves };
    let rows = ordered_offsets(plan.moves.clone());
    if options.has("execute") && !options.has("dry-run") {
        let results = share::alter(cluster, &group, &rows)
            .await
            .map_err(|error| Failure::from_ops_error(&error, "alterShareGroupOffsets"))?;
        check_altered(&results)?;
    }
    report::row("reset-offsets", || &plan);
    if options.has("export") {
        return Ok(export(options, &vec![(group, rows)], streams.out)?);
    }
    let moved = if rows.is_empty() { Vec::new() } else { vec![(group, rows)] };
    Ok(crate::groups::consumer_text::print_reset(&moved, streams.out)?)
}

async fn plan_reset(
    cluster: &Cluster,
    options: &Options,
    group: &str,
    streams: &mut Streams<'_>,
) -> Result<Vec<OffsetReset>, ActionError> {
    let words: Vec<TopicArg> = parse_topic_args(&options.values("topic")).map_err(usage_error)?;
    let scope = if options.has("topic") { Scope::Topics(words) } else { Scope::Committed };
    let to = match target(options, group) {
        Ok(to) => to.unwrap_or(ResetTo::Current),
        Err(TargetError::Option(error)) => return Err(error.into()),
        Err(TargetError::Failed(failure)) => return Err(failure.into()),
        Err(TargetError::Unreadable(why, _)) => {
            report::record_error("", &why);
            writeln!(streams.out, "\nError: No reset plan for group {group} found.")?;
            return Ok(Vec::new());
        }
    };
    let moves = share::plan(cluster, group, &scope, &to).await.map_err(|error| match error {
        OpsError::Invalid(message) => {
            Failure::new("org.apache.kafka.common.errors.UnknownTopicOrPartitionException", message).into()
        }
        OpsError::Client(ClientError::Refused { .. }) => Failure::from_ops_error(&error, "describeTopics").into(),
        other => ActionError::from(Failure::from_ops_error(&other, "listShareGroupOffsets")),
    })?;
    warn_adjusted_offsets(&moves, &to, streams)?;
    Ok(moves)
}

/// Fails with the partitions whose offsets were not altered, like `AlterShareGroupOffsetsResult.all`.
fn check_altered(results: &BTreeMap<At, Result<(), Refusal>>) -> Result<(), Failure> {
    let mut refused: Vec<(&At, &Refusal)> =
        results.iter().filter_map(|(at, answer)| Some((at, answer.as_ref().err()?))).collect();
    partition_map_order(&mut refused, |(at, _)| at);
    let Some((_, first)) = refused.first() else { return Ok(()) };
    let names: Vec<String> = refused.iter().map(|((topic, partition), _)| format!("{topic}-{partition}")).collect();
    let text = format!("Failed altering group offsets for the following partitions: [{}]", names.join(", "));
    Err(Failure::from_code(first.code, Some(&text)))
}

#[cfg(test)]
mod tests;
