//! Flags that were removed from Kafka's tools but still appear in runbooks. They are rejected with Kafka's error,
//! followed by a hint.

use crate::grammar::usage::Stop;

/// A flag that was removed from some tools.
struct Removed {
    flag: &'static str,
    tools: &'static [&'static str],
    /// The first release without the flag.
    since: &'static str,
    instead: &'static str,
}

const fn gone(
    flag: &'static str,
    tools: &'static [&'static str],
    since: &'static str,
    instead: &'static str,
) -> Removed {
    Removed { flag, tools, since, instead }
}

const BROKER: &str = "write --bootstrap-server HOST:PORT, the address of a broker";
const NEEDLESS: &str = "leave it out";

const REMOVED: &[Removed] = &[
    gone("zookeeper", &["kafka-console-consumer", "kafka-consumer-groups", "kafka-consumer-perf-test"], "2.0", BROKER),
    gone("zookeeper", &["kafka-reassign-partitions", "kafka-topics"], "3.0", BROKER),
    gone("zookeeper", &["kafka-streams-application-reset"], "3.0", NEEDLESS),
    gone("zookeeper", &["kafka-configs"], "4.0", BROKER),
    gone(
        "broker-list",
        &[
            "kafka-console-producer",
            "kafka-consumer-perf-test",
            "kafka-get-offsets",
            "kafka-verifiable-consumer",
            "kafka-verifiable-producer",
        ],
        "4.0",
        BROKER,
    ),
    gone("bootstrap-servers", &["kafka-streams-application-reset"], "4.0", "write --bootstrap-server"),
    gone("whitelist", &["kafka-console-consumer"], "4.0", "write --include"),
    gone("blacklist", &["kafka-console-consumer"], "2.0", "write --include with what is left, as in '(?!logs-).*'"),
    gone("topic-white-list", &["kafka-replica-verification"], "4.0", "write --topics-include"),
    gone(
        "new-consumer",
        &["kafka-console-consumer", "kafka-consumer-groups", "kafka-consumer-perf-test"],
        "2.0",
        NEEDLESS,
    ),
    gone("old-producer", &["kafka-console-producer"], "2.0", NEEDLESS),
    gone("authorizer", &["kafka-acls"], "4.0", BROKER),
    gone("authorizer-properties", &["kafka-acls"], "4.0", BROKER),
    gone("zk-tls-config-file", &["kafka-acls", "kafka-configs"], "4.0", "write --command-config FILE"),
    gone("force", &["kafka-topics"], "3.0", NEEDLESS),
    gone("force", &["kafka-configs"], "4.1", NEEDLESS),
    gone("disable-rack-aware", &["kafka-topics"], "3.5", "write --replica-assignment to place replicas by hand"),
    gone("threads", &["kafka-consumer-perf-test"], "4.0", NEEDLESS),
    gone("num-fetch-threads", &["kafka-consumer-perf-test"], "4.0", NEEDLESS),
    gone("offsets", &["kafka-get-offsets"], "3.0", NEEDLESS),
    gone("max-wait-ms", &["kafka-get-offsets"], "3.0", NEEDLESS),
    gone("execute", &["kafka-streams-application-reset"], "3.0", "leave it out, or write --dry-run to change nothing"),
];

/// Appends a hint to an unknown-option error if the tool used to have that flag.
pub(crate) fn explained(tool: &str, args: &[String], stop: Stop) -> Stop {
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

fn hint(tool: &str, args: &[String], refused: &str) -> Option<String> {
    if !["is not a recognized option", "unrecognized arguments"].iter().any(|words| refused.contains(words)) {
        return None;
    }
    let flags = args.iter().filter(|word| word.starts_with('-'));
    let mut names = flags.filter_map(|word| word.trim_start_matches('-').split('=').next());
    let gone = names.find_map(|name| REMOVED.iter().find(|gone| gone.flag == name && gone.tools.contains(&tool)))?;
    Some(format!("hint: --{} went away in Kafka {}: {}", gone.flag, gone.since, gone.instead))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_tool_accepts_a_removed_flag() {
        for gone in REMOVED {
            for tool in gone.tools {
                assert!(crate::names().any(|name| name == *tool), "{tool}");
                let known = crate::find(tool).unwrap().options().iter().any(|opt| opt.name == gone.flag);
                assert!(!known, "{tool} --{}", gone.flag);
            }
        }
    }

    #[test]
    fn adds_hint_only_to_unknown_option_errors() {
        let said = |tool: &str, line: &str, text: &str| {
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            match explained(tool, &args, Stop::Usage(text.to_owned())) {
                Stop::Usage(text) => text,
                other => panic!("{other:?}"),
            }
        };
        let unknown = "zookeeper is not a recognized option";
        assert_eq!(
            said("kafka-topics", "--list --zookeeper=zk:2181", unknown),
            format!(
                "{unknown}\nhint: --zookeeper went away in Kafka 3.0: \
                 write --bootstrap-server HOST:PORT, the address of a broker"
            )
        );
        assert_eq!(said("kafka-acls", "--list --zookeeper zk:2181", unknown), unknown);
        assert_eq!(said("kafka-topics", "--zookeeper zk:2181", "two actions"), "two actions");
    }
}
