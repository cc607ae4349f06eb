//! Flags that were removed from Kafka's tools but still appear in runbooks. They are rejected with Kafka's error,
//! followed by a hint.

use crate::grammar::usage::Stop;

/// A flag that was removed from some tools.
struct RemovedFlag {
    flag: &'static str,
    tools: &'static [&'static str],
    /// The first release without the flag.
    since: &'static str,
    instead: &'static str,
}

const fn removed(
    flag: &'static str,
    tools: &'static [&'static str],
    since: &'static str,
    instead: &'static str,
) -> RemovedFlag {
    RemovedFlag { flag, tools, since, instead }
}

const USE_BOOTSTRAP_SERVER: &str = "use --bootstrap-server HOST:PORT with the address of a broker";
const OMIT: &str = "omit it";

const REMOVED: &[RemovedFlag] = &[
    removed(
        "zookeeper",
        &["kafka-console-consumer", "kafka-consumer-groups", "kafka-consumer-perf-test"],
        "2.0",
        USE_BOOTSTRAP_SERVER,
    ),
    removed("zookeeper", &["kafka-reassign-partitions", "kafka-topics"], "3.0", USE_BOOTSTRAP_SERVER),
    removed("zookeeper", &["kafka-streams-application-reset"], "3.0", OMIT),
    removed("zookeeper", &["kafka-configs"], "4.0", USE_BOOTSTRAP_SERVER),
    removed(
        "broker-list",
        &[
            "kafka-console-producer",
            "kafka-consumer-perf-test",
            "kafka-get-offsets",
            "kafka-verifiable-consumer",
            "kafka-verifiable-producer",
        ],
        "4.0",
        USE_BOOTSTRAP_SERVER,
    ),
    removed("bootstrap-servers", &["kafka-streams-application-reset"], "4.0", "use --bootstrap-server"),
    removed("whitelist", &["kafka-console-consumer"], "4.0", "use --include"),
    removed(
        "blacklist",
        &["kafka-console-consumer"],
        "2.0",
        "use --include with a pattern for the topics to keep, such as '(?!logs-).*'",
    ),
    removed("topic-white-list", &["kafka-replica-verification"], "4.0", "use --topics-include"),
    removed(
        "new-consumer",
        &["kafka-console-consumer", "kafka-consumer-groups", "kafka-consumer-perf-test"],
        "2.0",
        OMIT,
    ),
    removed("old-producer", &["kafka-console-producer"], "2.0", OMIT),
    removed("authorizer", &["kafka-acls"], "4.0", USE_BOOTSTRAP_SERVER),
    removed("authorizer-properties", &["kafka-acls"], "4.0", USE_BOOTSTRAP_SERVER),
    removed("zk-tls-config-file", &["kafka-acls", "kafka-configs"], "4.0", "use --command-config FILE"),
    removed("force", &["kafka-topics"], "3.0", OMIT),
    removed("force", &["kafka-configs"], "4.1", OMIT),
    removed("disable-rack-aware", &["kafka-topics"], "3.5", "use --replica-assignment to place replicas manually"),
    removed("threads", &["kafka-consumer-perf-test"], "4.0", OMIT),
    removed("num-fetch-threads", &["kafka-consumer-perf-test"], "4.0", OMIT),
    removed("offsets", &["kafka-get-offsets"], "3.0", OMIT),
    removed("max-wait-ms", &["kafka-get-offsets"], "3.0", OMIT),
    removed("execute", &["kafka-streams-application-reset"], "3.0", "omit it, or use --dry-run to preview the changes"),
];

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

fn hint(tool: &str, args: &[String], message: &str) -> Option<String> {
    if !["is not a recognized option", "unrecognized arguments"].iter().any(|words| message.contains(words)) {
        return None;
    }
    let flags = args.iter().filter(|word| word.starts_with('-'));
    let mut names = flags.filter_map(|word| word.trim_start_matches('-').split('=').next());
    let entry =
        names.find_map(|name| REMOVED.iter().find(|entry| entry.flag == name && entry.tools.contains(&tool)))?;
    Some(format!("hint: --{} was removed in Kafka {}: {}", entry.flag, entry.since, entry.instead))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_tool_accepts_a_removed_flag() {
        for entry in REMOVED {
            for tool in entry.tools {
                assert!(crate::names().any(|name| name == *tool), "{tool}");
                let known = crate::find(tool).unwrap().options().iter().any(|opt| opt.name == entry.flag);
                assert!(!known, "{tool} --{}", entry.flag);
            }
        }
    }

    #[test]
    fn adds_hint_only_to_unknown_option_errors() {
        let message_for = |tool: &str, line: &str, text: &str| {
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            match with_hint(tool, &args, Stop::Usage(text.to_owned())) {
                Stop::Usage(text) => text,
                other => panic!("{other:?}"),
            }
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
