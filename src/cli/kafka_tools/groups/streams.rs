//! `kafka-streams-groups.sh` (`org.apache.kafka.tools.streams.StreamsGroupCommand`).
//!
//! This module has the options and their validation. The actions are in `streams_actions`.

use crate::action_error::ActionError;
use crate::groups::options as of_groups;
use crate::groups::resets::{TARGETS, at_most_one};
use crate::groups::streams_actions::run_action;
use crate::tool::{Grammar, Tool};
use logbus_kafka_common::cluster::block_on;
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version, require};

/// `kafka-streams-groups`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-streams-groups",
    classes: &["org.apache.kafka.tools.streams.StreamsGroupCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["groups", "described-groups", "topologies", "reset-offsets", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::flag("all-groups", "Select all streams groups."),
    Opt::flag(
        "all-input-topics",
        "With --reset-offsets or --delete-offsets: select all of the application's input topics.",
    ),
    options::BOOTSTRAP_SERVER,
    of_groups::BY_DURATION,
    of_groups::COMMAND_CONFIG,
    of_groups::DELETE,
    Opt::flag(
        "delete-all-internal-topics",
        "With --delete, or --reset-offsets --execute: also delete the application's internal topics.",
    ),
    Opt::required(
        "delete-internal-topic",
        Type::String,
        "",
        "With --reset-offsets --execute: delete this internal topic; may be repeated.",
    ),
    of_groups::DELETE_OFFSETS,
    of_groups::DESCRIBE,
    of_groups::DRY_RUN,
    of_groups::EXECUTE,
    of_groups::EXPORT,
    of_groups::FROM_FILE,
    of_groups::GROUP,
    HELP,
    Opt::required(
        "input-topic",
        Type::String,
        "topic",
        "An input topic, optionally with partitions, as in `topic1:0,1,2`; may be repeated.",
    ),
    Opt::flag("list", "Show the names of all streams groups."),
    of_groups::MEMBERS,
    of_groups::OFFSETS,
    Opt::flag(
        "reset-offsets",
        "Reset the committed offsets of groups that have no active members. Requires a scope (--all-input-topics, \
         --input-topic or --from-file) and a target (--to-datetime, --by-duration, --to-earliest, --to-latest, \
         --shift-by, --from-file, --to-current or --to-offset).",
    ),
    of_groups::SHIFT_BY,
    Opt::optional(
        "state",
        Type::String,
        "",
        "With --describe: show the group's state. With --list: show each group's state, or filter by state, as in \
         --state stable,empty",
    )
    .only_with(&["list", "describe"]),
    of_groups::TIMEOUT,
    of_groups::TO_CURRENT,
    of_groups::TO_DATETIME,
    of_groups::TO_EARLIEST,
    of_groups::TO_LATEST,
    of_groups::TO_OFFSET,
    Opt::flag("topology", "With --describe: show the full topology, if the broker stores it.").only_with(&["describe"]),
    of_groups::VERBOSE,
    VERSION,
];

const ABOUT: &str = "This tool helps to list, describe, delete and manage the offsets of streams groups.";
const ACTIONS: [&str; 5] = ["list", "describe", "reset-offsets", "delete", "delete-offsets"];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    // Kafka's tool has no option table to print if parsing fails.
    let options = parse(OPTIONS, args).map_err(|error| Stop::Failure(error.to_string()))?;
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    validate_options(&options)?;
    match block_on(async { Ok(run_action(&options, streams).await) })? {
        Ok(()) => Ok(()),
        Err(ActionError::Stop(stop)) => Err(stop),
        Err(ActionError::Failed(failure)) => {
            writeln!(streams.out, "\nError: Executing streams group command failed due to {}", failure.message)?;
            streams.out.flush()?;
            Err(Stop::Failure(failure.to_string()))
        }
    }
}

/// Validates option combinations (`StreamsGroupCommandOptions.checkArgs`).
fn validate_options(options: &Options) -> Result<(), Stop> {
    let has = |name| options.has(name);
    let refuse = |message: String| Err(Stop::Usage(message));
    require(options, &["bootstrap-server"])?;
    let needs_group = |action: &str| {
        if has("group") || has("all-groups") {
            return Ok(());
        }
        Err(Stop::Usage(format!("Option [{action}] takes one of these options: [all-groups], [group]")))
    };
    if has("describe") {
        needs_group("describe")?;
        if ["members", "offsets", "state", "topology"].iter().filter(|view| has(view)).count() > 1 {
            return refuse(
                "Option [describe] takes at most one of these options: [members], [offsets], [state], [topology]"
                    .into(),
            );
        }
        if has("state") && options.value("state").map_err(Stop::usage_option)?.is_some() {
            return refuse("Option [describe] does not take a value for [state]".into());
        }
    }
    if has("delete") {
        needs_group("delete")?;
        if has("input-topic") || has("all-input-topics") {
            let text = "Kafka Streams does not support topic-specific offset deletion from a streams group.";
            return refuse(text.into());
        }
    }
    if has("delete-offsets") {
        if !(has("input-topic") || has("all-input-topics")) || !has("group") {
            return refuse(
                "Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]"
                    .into(),
            );
        }
        let groups = options.values("group");
        if groups.len() > 1 {
            let text = "Option [delete-offsets] supports only one [group] at a time, but found";
            return refuse(format!("{text}: [{}]", groups.join(", ")));
        }
    }
    if has("reset-offsets") {
        if has("dry-run") && has("execute") {
            return refuse("Option [reset-offsets] only accepts one of [execute] and [dry-run]".into());
        }
        if !has("dry-run") && !has("execute") {
            return refuse("Option [reset-offsets] takes the option: [execute] or [dry-run]".into());
        }
        needs_group("reset-offsets")?;
        at_most_one(options, &TARGETS)?;
    }
    check_internal_topics(options)?;
    if (has("dry-run") || has("execute")) && !has("reset-offsets") {
        return refuse("Only Option [reset-offsets] accepts [execute] or [dry-run]".into());
    }
    forbid(options, "list", &["members", "offsets", "topology"])?;
    forbid(options, "group", &["all-groups"])?;
    forbid(options, "group", &["list"])?;
    forbid(options, "input-topic", &["list", "describe", "delete"])?;
    if ACTIONS.iter().filter(|action| has(action)).count() != 1 {
        return refuse(
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets."
                .into(),
        );
    }
    Ok(())
}

fn check_internal_topics(options: &Options) -> Result<(), Stop> {
    let has = |name| options.has(name);
    let refuse = |message: &str| Err(Stop::Usage(message.to_owned()));
    if has("delete-all-internal-topics") {
        if !has("reset-offsets") && !has("delete") {
            return refuse("Option [delete-all-internal-topics] takes one of these options: [delete], [reset-offsets]");
        }
        if has("reset-offsets") && !has("execute") {
            return refuse("Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.");
        }
    } else if has("delete-internal-topic") && !(has("reset-offsets") && has("execute")) {
        return refuse("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage_message(line: &str) -> String {
        let words: Vec<String> =
            format!("--bootstrap-server b:1 {line}").split_whitespace().map(str::to_owned).collect();
        match validate_options(&parse(OPTIONS, &words).unwrap()) {
            Ok(()) => String::new(),
            Err(Stop::Usage(text)) => text,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn option_validation_matches_kafka() {
        for line in [
            "--list",
            "--list --state stable",
            "--describe --group a --group b --members --verbose",
            "--describe --all-groups",
            "--delete --group a --delete-all-internal-topics",
            "--delete-offsets --group a --input-topic t",
            "--reset-offsets --group a --all-input-topics --to-earliest --dry-run",
            "--reset-offsets --group a --input-topic t:0 --to-offset 3 --execute --delete-internal-topic x",
        ] {
            assert_eq!(usage_message(line), "", "{line}");
        }
        for (line, text) in [
            ("--describe", "Option [describe] takes one of these options: [all-groups], [group]"),
            ("--describe --group a --list", "Option \"[group]\" can't be used with option \"[list]\""),
            ("--delete --group a --input-topic t", "Kafka Streams does not support topic-specific offset deletion"),
            ("--delete-offsets --group a", "Option [delete-offsets] takes the [group] and one of these options"),
            ("--reset-offsets --group a", "Option [reset-offsets] takes the option: [execute] or [dry-run]"),
            (
                "--reset-offsets --group a --dry-run --to-latest --to-offset 1",
                "Option \"[to-offset]\" can't be used with option \"[to-latest]\"",
            ),
            ("--list --execute", "Only Option [reset-offsets] accepts [execute] or [dry-run]"),
            (
                "--reset-offsets --group a --dry-run --delete-internal-topic x",
                "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.",
            ),
            ("--group a", "Command must include exactly one action"),
        ] {
            assert!(usage_message(line).starts_with(text), "{line}: {}", usage_message(line));
        }
    }
}
