//! `kafka-features.sh` (`org.apache.kafka.tools.FeatureCommand`).

use std::collections::BTreeMap;
use std::io::Write;

use serde_json::{Value, json};

use crate::cluster::admin::{CONTROLLER, SERVER, admin_error, connect_admin};
use crate::old_flags;
use crate::tool::{Grammar, Tool};
use logbus_kafka_common::cluster::block_on;
use logbus_kafka_common::grammar::argparse::{Argument, Group, Namespace, Parser, Type};
use logbus_kafka_common::grammar::commands::{Command, CommandLineError, Commands, Line};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::report;
use logbus_ops::features::{
    self, Features, LATEST_METADATA_VERSION, METADATA_VERSION, NEWEST_METADATA_VERSION, UpgradeType, level_text,
};

/// `kafka-features`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-features",
    classes: &["org.apache.kafka.tools.FeatureCommand", "kafka.admin.FeatureCommand"],
    grammar: Grammar::Commands(&COMMANDS),
    kinds: &["features", "feature-levels", "feature-dependencies", "actions"],
    lines: false,
    offline: false,
    run,
};

const PROG: &str = "kafka-features";
const COMMAND: Parser =
    Parser { prog: PROG, description: "", arguments: &[], group: Group::None, before: &[], after: &[] };
const FEATURE: Argument = Argument::one(
    &["--feature"],
    Type::String,
    "FEATURE",
    "A feature and its level, as feature=level. May be repeated.",
);
const RELEASE: Argument = Argument::one(
    &["--release-version"],
    Type::String,
    "RELEASE_VERSION",
    "Set all features to the levels of this release; version-mapping shows those levels.",
);
const METADATA: Argument = Argument::one(
    &["--metadata"],
    Type::String,
    "METADATA",
    "DEPRECATED: the level of metadata.version, such as 3.3-IV3.",
);
const UNSAFE: Argument = Argument::switch(&["--unsafe"], "Allow a downgrade that may lose metadata.");
const DRY_RUN: Argument = Argument::switch(&["--dry-run"], "Validate the change without applying it.");
pub(crate) const VERSION_MAPPING_HELP: &str =
    "Show the feature levels of a release (by default, the latest stable release).";
pub(crate) const DEPENDENCIES_HELP: &str = "Show the dependencies of one or more feature levels.";

pub(crate) const COMMANDS: Commands = Commands {
    parser: Parser {
        prog: PROG,
        description: "This tool manages feature flags in Kafka.",
        arguments: &[
            Argument::HELP,
            SERVER,
            CONTROLLER,
            Argument::one(
                &["--command-config"],
                Type::String,
                "COMMAND_CONFIG",
                "A properties file for the admin client.",
            ),
        ],
        group: Group::Optional,
        before: &[],
        after: &["{describe,upgrade,downgrade,disable,version-mapping,feature-dependencies}", "..."],
    },
    commands: &[
        Command {
            name: "describe",
            help: "Show the supported and finalized level of each feature.",
            parser: Parser { arguments: &[Argument::HELP], before: &["describe"], ..COMMAND },
        },
        Command {
            name: "upgrade",
            help: "Raise feature levels.",
            parser: Parser {
                arguments: &[Argument::HELP, METADATA, RELEASE, FEATURE, DRY_RUN],
                before: &["upgrade"],
                ..COMMAND
            },
        },
        Command {
            name: "downgrade",
            help: "Lower feature levels.",
            parser: Parser {
                arguments: &[Argument::HELP, METADATA, RELEASE, FEATURE, UNSAFE, DRY_RUN],
                before: &["downgrade"],
                ..COMMAND
            },
        },
        Command {
            name: "disable",
            help: "Disable features by setting their level to 0.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(&["--feature"], Type::String, "FEATURE", "A feature to disable. May be repeated."),
                    UNSAFE,
                    DRY_RUN,
                ],
                before: &["disable"],
                ..COMMAND
            },
        },
        Command {
            name: "version-mapping",
            help: VERSION_MAPPING_HELP,
            parser: Parser { arguments: &[Argument::HELP, RELEASE], before: &["version-mapping"], ..COMMAND },
        },
        Command {
            name: "feature-dependencies",
            help: DEPENDENCIES_HELP,
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(
                        &["--feature"],
                        Type::String,
                        "FEATURE",
                        "A feature and its level, as feature=level.",
                    )
                    .required(),
                ],
                before: &["feature-dependencies"],
                ..COMMAND
            },
        },
    ],
};

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let line = match COMMANDS.parse(args) {
        Ok(line) => line,
        Err(CommandLineError::Wrong { message, .. }) => {
            report::usage_error();
            // Kafka's tool prints this error without a trailing newline.
            write!(streams.err, "Command line error: {message}. Type --help for help.")?;
            if let Some(hint) = old_flags::hint(PROG, args, &message) {
                writeln!(streams.err, "\n{hint}")?;
            }
            return Err(Stop::Exit(1));
        }
        Err(help) => return help.stop(0, streams),
    };
    match line.command {
        "describe" => describe(&line, streams.out),
        "version-mapping" => version_mapping(line.own.value("--release-version"), streams.out),
        "feature-dependencies" => dependencies(line.own.all("--feature"), parse_level, streams.out),
        _ => update(&line, streams),
    }
}

fn describe(line: &Line, out: &mut dyn Write) -> Result<(), Stop> {
    let target = connect_admin(line).map_err(|failure| Stop::Failure(failure.message))?;
    let features = block_on(async { Ok(features::describe(&target.cluster, target.side).await) })?
        .map_err(|error| admin_error(&error, "describeFeatures"))?;
    report::document("features", || &features);
    Ok(out.write_all(table(&features).as_bytes())?)
}

fn table(features: &Features) -> String {
    let epoch = features.epoch.map_or_else(|| "-".to_owned(), |epoch| epoch.to_string());
    let line = |f: &features::Feature| {
        let level = |level| level_text(&f.name, level);
        let finalized = if f.finalized == 0 { "0".to_owned() } else { level(f.finalized) };
        format!(
            "Feature: {:<40}  SupportedMinVersion: {:<15}  SupportedMaxVersion: {:<15}  FinalizedVersionLevel: {:<15}  Epoch: {epoch}\n",
            f.name,
            level(f.min),
            level(f.max),
            finalized,
        )
    };
    features.features.iter().map(line).collect()
}

/// Prints the feature levels of a release.
///
/// # Errors
/// Fails if the release is unknown.
pub(crate) fn version_mapping(release: Option<&str>, out: &mut dyn Write) -> Result<(), Stop> {
    let (level, name) = match release {
        Some(release) => (level_of_release(release).map_err(Stop::Failure)?, release),
        None => (LATEST_METADATA_VERSION, features::metadata_version_name(LATEST_METADATA_VERSION).unwrap_or_default()),
    };
    let row = |feature: &str, level: i16| {
        report::row("feature-levels", || json!({"feature": feature, "level": level}));
    };
    row(METADATA_VERSION, level);
    writeln!(out, "{METADATA_VERSION}={level} ({name})")?;
    for (feature, level) in features::levels_of(level) {
        row(feature, level);
        writeln!(out, "{feature}={level}")?;
    }
    Ok(())
}

fn level_of_release(release: &str) -> Result<i16, String> {
    features::metadata_version_level(release)
        .ok_or_else(|| features::unknown_metadata_version(release, NEWEST_METADATA_VERSION))
}

/// Prints the dependencies of the given feature levels.
///
/// # Errors
/// Fails if an argument is not `feature=level`, or if the feature or level is unknown.
pub(crate) fn dependencies<'a>(
    words: impl Iterator<Item = &'a str>,
    parse: fn(&str) -> Result<(String, i16), String>,
    out: &mut dyn Write,
) -> Result<(), Stop> {
    let shown = |name: &str, level: i16| match features::metadata_version_name(level) {
        Some(release) if name == METADATA_VERSION => format!("{name}={level} ({release})"),
        _ => format!("{name}={level}"),
    };
    for word in words {
        let (name, level) = parse(word).map_err(Stop::Failure)?;
        let needed = features::dependencies(&name, level).map_err(Stop::Failure)?;
        report::row("feature-dependencies", || {
            let needs: Vec<Value> =
                needed.iter().map(|(feature, level)| json!({"feature": feature, "level": level})).collect();
            json!({"feature": name, "level": level, "needs": needs})
        });
        if needed.is_empty() {
            writeln!(out, "{} has no dependencies.", shown(&name, level))?;
            continue;
        }
        writeln!(out, "{} requires:", shown(&name, level))?;
        for (name, level) in needed {
            writeln!(out, "    {}", shown(name, level))?;
        }
    }
    Ok(())
}

/// Parses `feature=level`.
pub(crate) fn parse_level(word: &str) -> Result<(String, i16), String> {
    let Some((name, level)) = word.split_once('=') else {
        return Err(format!("Can't parse feature=level string {word}: equals sign not found."));
    };
    let number = level.trim().parse::<i16>();
    let number = number
        .map_err(|_| format!("Can't parse feature=level string {word}: unable to parse {} as a short.", level.trim()));
    Ok((name.trim().to_owned(), number?))
}

/// Returns the feature levels that the options request.
fn requested_levels(command: &str, options: &Namespace, out: &mut dyn Write) -> Result<BTreeMap<String, i16>, Stop> {
    let mut levels = BTreeMap::new();
    let mut add = |name: String, level: i16| match levels.insert(name.clone(), level) {
        Some(_) => Err(Stop::Failure(format!("Feature {name} was specified more than once."))),
        None => Ok(()),
    };
    if command == "disable" {
        if options.all("--feature").any(|name| name.trim().is_empty()) {
            return Err(Stop::Failure("Provided feature can not be empty.".to_owned()));
        }
        options.all("--feature").try_for_each(|name| add(name.to_owned(), 0))?;
        if levels.is_empty() {
            return Err(Stop::Failure("You must specify at least one feature to disable".to_owned()));
        }
        return Ok(levels);
    }
    if let Some(release) = options.value("--release-version") {
        if options.has("--metadata") || options.has("--feature") {
            return Err(Stop::Failure("Can not specify `release-version` with other feature flags.".to_owned()));
        }
        let level = level_of_release(release).map_err(Stop::Failure)?;
        add(METADATA_VERSION.to_owned(), level)?;
        features::levels_of(level).try_for_each(|(name, level)| add(name.to_owned(), level))?;
        return Ok(levels);
    }
    if let Some(metadata) = options.value("--metadata") {
        writeln!(out, " `metadata` flag is deprecated and may be removed in a future release.")?;
        add(METADATA_VERSION.to_owned(), level_of_release(metadata).map_err(Stop::Failure)?)?;
    }
    for word in options.all("--feature") {
        let (name, level) = parse_level(word).map_err(Stop::Failure)?;
        add(name, level)?;
    }
    if levels.is_empty() {
        return Err(Stop::Failure(format!("You must specify at least one feature to {command}")));
    }
    Ok(levels)
}

/// Returns whether a release, such as `4.5` or `5.0-IV1`, is later than the last that has known levels.
fn is_later_release(release: &str) -> bool {
    let numbers = |text: &str| {
        let mut numbers = text.split(['.', '-']).map(str::parse::<u32>);
        Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
    };
    numbers(release) > features::metadata_version_name(LATEST_METADATA_VERSION).and_then(numbers)
}

fn update(line: &Line, streams: &mut Streams<'_>) -> Result<(), Stop> {
    if line.command == "upgrade" && line.own.value("--release-version").is_some_and(is_later_release) {
        let hint = "use `logbus features upgrade --release latest`, or --feature metadata.version=NUMBER";
        writeln!(streams.err, "hint: for a release that is newer than logbus, {hint}")?;
    }
    let levels = requested_levels(line.command, &line.own, streams.out)?;
    let dry_run = line.own.has("--dry-run");
    let kind = match line.command {
        "upgrade" => UpgradeType::Upgrade,
        _ if line.own.has("--unsafe") => UpgradeType::UnsafeDowngrade,
        _ => UpgradeType::SafeDowngrade,
    };
    let target = connect_admin(line).map_err(|failure| Stop::Failure(failure.message))?;
    let update = async { Ok(features::update(&target.cluster, target.side, &levels, kind, dry_run).await) };
    let outcomes = block_on(update)?.map_err(|error| admin_error(&error, "updateFeatures"))?;
    let failed = outcomes.iter().filter(|outcome| outcome.result.is_err()).count();
    for outcome in &outcomes {
        let level = levels.get(&outcome.name).copied().unwrap_or_default();
        let name = &outcome.name;
        let to = if line.command == "disable" { String::new() } else { format!(" to {level}") };
        let past = match line.command {
            "upgrade" => "upgraded",
            "downgrade" => "downgraded",
            _ => "disabled",
        };
        let action = if dry_run { format!("{} (dry run)", line.command) } else { line.command.to_owned() };
        report::outcome(&action, "feature", name, outcome.result.as_ref().copied().map_err(|refusal| refusal.text()));
        match &outcome.result {
            Ok(()) if dry_run => writeln!(streams.out, "{name} can be {past}{to}.")?,
            Ok(()) => writeln!(streams.out, "{name} was {past}{to}.")?,
            Err(refusal) => {
                let could = if dry_run { "Can not" } else { "Could not" };
                writeln!(streams.out, "{could} {} {name}{to}. {}", line.command, refusal.text())?;
            }
        }
    }
    if failed == 0 {
        return Ok(());
    }
    streams.out.flush()?;
    Err(Stop::Failure(format!("{failed} out of {} operation(s) failed.", outcomes.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    fn levels(line: &str) -> Result<Vec<(String, i16)>, String> {
        let line = COMMANDS.parse(&words(line)).unwrap();
        match requested_levels(line.command, &line.own, &mut Vec::new()) {
            Ok(levels) => Ok(levels.into_iter().collect()),
            Err(Stop::Failure(message)) => Err(message),
            Err(_) => panic!("expected Stop::Failure"),
        }
    }

    #[test]
    fn parses_requested_levels_like_kafka() {
        assert_eq!(levels("upgrade --feature a=1 --feature b=2").unwrap(), [("a".into(), 1), ("b".into(), 2)]);
        assert_eq!(levels("disable --feature a").unwrap(), [("a".into(), 0)]);
        assert_eq!(levels("upgrade --release-version 3.9").unwrap().len(), 7);
        for (line, error) in [
            ("upgrade", "You must specify at least one feature to upgrade"),
            ("downgrade --feature foo", "Can't parse feature=level string foo: equals sign not found."),
            ("upgrade --feature a=b", "Can't parse feature=level string a=b: unable to parse b as a short."),
            ("upgrade --feature a=1 --feature a=2", "Feature a was specified more than once."),
            (
                "upgrade --release-version 4.0 --feature a=1",
                "Can not specify `release-version` with other feature flags.",
            ),
        ] {
            assert_eq!(levels(line).unwrap_err(), error, "{line}");
        }
        assert!(
            levels("upgrade --release-version 9").unwrap_err().starts_with("Unknown metadata.version '9'. Supported")
        );
    }

    #[test]
    fn feature_line_padding_matches_kafka() {
        let feature = features::Feature { name: METADATA_VERSION.into(), min: 7, max: 33, finalized: 30 };
        let text = table(&Features { epoch: None, features: vec![feature] });
        assert_eq!(
            text,
            "Feature: metadata.version                          SupportedMinVersion: 3.3-IV3          SupportedMaxVersion: 4.4-IV2          FinalizedVersionLevel: 4.3-IV0          Epoch: -\n"
        );
    }
}
