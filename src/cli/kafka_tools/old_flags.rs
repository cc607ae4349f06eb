//! Flags that were removed from Kafka's tools but still appear in runbooks. One whose meaning is clear is translated
//! before the tool parses its arguments. The others are rejected with Kafka's error, followed by a hint.

use crate::tool::Tool;
use logbus_kafka_common::grammar::jopt::Arg;
use logbus_kafka_common::grammar::usage::Stop;

/// How a removed flag is handled.
#[derive(Clone, Copy)]
enum Handling {
    /// It is the old name of this option, which wins if both are given.
    Renamed(&'static str),
    /// It is now this subcommand.
    Subcommand(&'static str),
    /// It had no effect in its last releases.
    Ignored,
    /// Like [`Handling::Ignored`], and it takes a value.
    IgnoredWithValue,
    /// It is rejected. The fields are the first release without it, and what to do instead.
    Rejected(&'static str, &'static str),
}

use Handling::{Ignored, IgnoredWithValue, Rejected, Renamed, Subcommand};

const USE_BOOTSTRAP_SERVER: &str = "use --bootstrap-server HOST:PORT with the address of a broker";
const CONSUMERS: &[&str] = &["kafka-console-consumer", "kafka-consumer-groups", "kafka-consumer-perf-test"];
const STREAMS_RESET: &[&str] = &["kafka-streams-application-reset"];

/// Each flag, the tools that had it, and its handling.
const OLD_FLAGS: &[(&str, &[&str], Handling)] = &[
    (
        "broker-list",
        &[
            "kafka-console-producer",
            "kafka-consumer-perf-test",
            "kafka-get-offsets",
            "kafka-verifiable-consumer",
            "kafka-verifiable-producer",
        ],
        Renamed("bootstrap-server"),
    ),
    ("bootstrap-servers", STREAMS_RESET, Renamed("bootstrap-server")),
    ("whitelist", &["kafka-console-consumer"], Renamed("include")),
    ("topic-white-list", &["kafka-replica-verification"], Renamed("topics-include")),
    ("describe", &["kafka-features"], Subcommand("describe")),
    ("new-consumer", CONSUMERS, Ignored),
    ("force", &["kafka-configs", "kafka-topics"], Ignored),
    ("execute", STREAMS_RESET, Ignored),
    ("threads", &["kafka-consumer-perf-test"], IgnoredWithValue),
    ("num-fetch-threads", &["kafka-consumer-perf-test"], IgnoredWithValue),
    ("offsets", &["kafka-get-offsets"], IgnoredWithValue),
    ("max-wait-ms", &["kafka-get-offsets"], IgnoredWithValue),
    ("zookeeper", CONSUMERS, Rejected("2.0", USE_BOOTSTRAP_SERVER)),
    (
        "zookeeper",
        &["kafka-leader-election", "kafka-reassign-partitions", "kafka-topics"],
        Rejected("3.0", USE_BOOTSTRAP_SERVER),
    ),
    ("zookeeper", STREAMS_RESET, Rejected("3.0", "omit it, and use --bootstrap-server HOST:PORT")),
    ("zookeeper", &["kafka-configs"], Rejected("4.0", USE_BOOTSTRAP_SERVER)),
    (
        "blacklist",
        &["kafka-console-consumer"],
        Rejected("2.0", "use --include with a pattern for the topics to keep, such as '(?!logs-).*'"),
    ),
    ("old-producer", &["kafka-console-producer"], Rejected("2.0", "omit it")),
    ("authorizer", &["kafka-acls"], Rejected("4.0", USE_BOOTSTRAP_SERVER)),
    ("authorizer-properties", &["kafka-acls"], Rejected("4.0", USE_BOOTSTRAP_SERVER)),
    ("zk-tls-config-file", &["kafka-acls", "kafka-configs"], Rejected("4.0", "use --command-config FILE")),
    ("disable-rack-aware", &["kafka-topics"], Rejected("3.5", "use --replica-assignment to place replicas manually")),
    ("upgrade-all", &["kafka-features"], Rejected("3.3", "use upgrade --release-version RELEASE")),
    ("downgrade-all", &["kafka-features"], Rejected("3.3", "use downgrade --release-version RELEASE")),
];

fn handling(tool: &str, flag: &str) -> Option<Handling> {
    OLD_FLAGS.iter().find(|(name, tools, _)| *name == flag && tools.contains(&tool)).map(|entry| entry.2)
}

/// Splits `--name`, `-name` and `--name=value`. Returns `None` for a word that is not an option.
fn split_option(word: &str) -> Option<(&str, Option<&str>)> {
    let body = word.strip_prefix("--").or_else(|| word.strip_prefix('-'))?;
    Some(body.split_once('=').map_or((body, None), |(name, value)| (name, Some(value))))
}

/// Splits a command line into its options, each with the word that is its value, so that a value is never taken for a
/// flag. A word that is not an option has an empty name.
fn options<'a>(tool: &Tool, mut rest: &'a [String]) -> Vec<(&'a str, &'a [String])> {
    let mut found = Vec::new();
    while let Some(word) = rest.first() {
        let (name, inline) = split_option(word).unwrap_or_default();
        let takes_value = matches!(handling(tool.name, name), Some(Renamed(_) | IgnoredWithValue))
            || tool.options().iter().any(|opt| opt.name == name && matches!(opt.arg, Arg::Required(..)));
        let length = match word.as_str() {
            "--" => rest.len(),
            _ if takes_value && inline.is_none_or(str::is_empty) => rest.len().min(2),
            _ => 1,
        };
        found.push((name, &rest[..length]));
        rest = &rest[length..];
    }
    found
}

/// Rewrites the old flags of a command line to those of the current release.
pub(crate) fn translate(tool: &Tool, args: &[String]) -> Vec<String> {
    let given = options(tool, args);
    let mut words = Vec::new();
    let mut subcommand = None;
    for (name, original) in &given {
        match handling(tool.name, name) {
            Some(Renamed(new)) if given.iter().any(|(name, _)| *name == new) => {}
            Some(Renamed(new)) => {
                words.push(original[0].replacen(name, new, 1));
                words.extend_from_slice(&original[1..]);
            }
            Some(Subcommand(command)) => subcommand = Some(command.to_owned()),
            Some(Ignored | IgnoredWithValue) => {}
            Some(Rejected(..)) | None => words.extend_from_slice(original),
        }
    }
    words.extend(subcommand);
    words
}

/// Appends a hint to an unknown-option error if the tool used to have that flag.
pub(crate) fn with_hint(tool: &str, args: &[String], stop: Stop) -> Stop {
    let with = |text: String| match hint(tool, args, &text) {
        Some(hint) => format!("{text}\n{hint}"),
        None => text,
    };
    match stop {
        Stop::Usage(text) => Stop::Usage(with(text)),
        Stop::Failure(text) => Stop::Failure(with(text)),
        other => other,
    }
}

/// Returns the hint for an error message about an unknown option, if the tool used to have one of the given flags.
pub(crate) fn hint(tool: &str, args: &[String], message: &str) -> Option<String> {
    if !["is not a recognized option", "unrecognized arguments"].iter().any(|words| message.contains(words)) {
        return None;
    }
    args.iter().filter_map(|word| split_option(word)).find_map(|(flag, _)| match handling(tool, flag)? {
        Rejected(since, instead) => Some(format!("hint: --{flag} was removed in Kafka {since}: {instead}")),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn no_old_flag_hides_a_current_one() {
        for (flag, tools, _) in OLD_FLAGS {
            for tool in *tools {
                let known = crate::find(tool).unwrap().options().iter().any(|opt| opt.name == *flag);
                assert!(!known, "{tool} --{flag}");
            }
        }
    }

    #[test]
    fn translates_flags_but_not_values() {
        for (tool, old, new) in [
            ("kafka-console-producer", "--broker-list b:1 --topic t", "--bootstrap-server b:1 --topic t"),
            ("kafka-console-producer", "--broker-list=a:1 --bootstrap-server b:1", "--bootstrap-server b:1"),
            ("kafka-verifiable-producer", "--topic t --broker-list=b:1", "--topic t --bootstrap-server=b:1"),
            ("kafka-console-consumer", "-whitelist a|b --new-consumer", "-include a|b"),
            ("kafka-console-consumer", "--group --whitelist -- --whitelist", "--group --whitelist -- --whitelist"),
            ("kafka-get-offsets", "--offsets 1 --time -1 --max-wait-ms=5", "--time -1"),
            ("kafka-features", "--describe --bootstrap-server b:1", "--bootstrap-server b:1 describe"),
            ("kafka-log-dirs", "--describe --broker-list 1,2", "--describe --broker-list 1,2"),
            ("kafka-topics", "--zookeeper z:1 --list", "--zookeeper z:1 --list"),
        ] {
            assert_eq!(translate(crate::find(tool).unwrap(), &words(old)), words(new), "{tool} {old}");
        }
    }

    #[test]
    fn adds_hint_only_to_unknown_option_errors() {
        let message_for =
            |tool: &str, line: &str, text: &str| match with_hint(tool, &words(line), Stop::Usage(text.to_owned())) {
                Stop::Usage(text) => text,
                other => panic!("{other:?}"),
            };
        let unknown = "zookeeper is not a recognized option";
        assert_eq!(
            message_for("kafka-topics", "--list --zookeeper=zk:2181", unknown),
            format!(
                "{unknown}\nhint: --zookeeper was removed in Kafka 3.0: \
                 use --bootstrap-server HOST:PORT with the address of a broker"
            )
        );
        assert_eq!(message_for("kafka-acls", "--list --zookeeper zk:2181", unknown), unknown);
        assert_eq!(message_for("kafka-topics", "--zookeeper zk:2181", "two actions"), "two actions");
    }
}
