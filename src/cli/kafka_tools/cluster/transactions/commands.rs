//! The subcommands and their arguments.

use logbus_kafka_common::grammar::argparse::{Argument, Group, Parser, Type};
use logbus_kafka_common::grammar::commands::{Command, Commands};

const PROG: &str = "kafka-transactions.sh";
const SERVER: &str = "--bootstrap-server host:port";
const COMMAND: Parser =
    Parser { prog: PROG, description: "", arguments: &[], group: Group::None, before: &[], after: &[] };
pub(super) const TOPIC: Argument = Argument::one(&["--topic"], Type::String, "TOPIC", "The topic.");
pub(super) const PARTITION: Argument = Argument::one(&["--partition"], Type::Integer, "PARTITION", "The partition.");
const NEWER: &str = "Brokers on versions 3.0 and above";
const OLDER: &str = "Brokers on versions older than 3.0";

pub(crate) const COMMANDS: Commands = Commands {
    parser: Parser {
        prog: PROG,
        description: "Inspects transactions and producers, and finds and aborts hanging transactions.",
        arguments: &[
            Argument::HELP,
            Argument::switch(&["-v", "--version"], "Show the Apache Kafka version that this tool is compatible with."),
            Argument::one(&["--command-config"], Type::String, "FILE", "A properties file for the admin client."),
            Argument::one(
                &["--bootstrap-server"],
                Type::String,
                "host:port",
                "Bootstrap brokers, as a comma-separated list of host:port.",
            )
            .required(),
        ],
        group: Group::None,
        before: &[],
        after: &["COMMAND", "..."],
    },
    commands: &[
        Command {
            name: "list",
            help: "List transactional IDs.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(
                        &["--duration-filter"],
                        Type::Long,
                        "DURATION_FILTER",
                        "List only transactions that have been open for more than this many milliseconds. A negative \
                         value lists all.",
                    ),
                    Argument::one(
                        &["--transactional-id-pattern"],
                        Type::String,
                        "TRANSACTIONAL_ID_PATTERN",
                        "List only transactional IDs that match this regular expression.",
                    ),
                ],
                before: &[SERVER, "list"],
                ..COMMAND
            },
        },
        Command {
            name: "describe",
            help: "Show the state of a transactional ID.",
            parser: Parser {
                description: "Shows the state of a transactional ID.",
                arguments: &[
                    Argument::HELP,
                    Argument::one(&["--transactional-id"], Type::String, "TRANSACTIONAL_ID", "The transactional ID.")
                        .required(),
                ],
                before: &[SERVER, "describe"],
                ..COMMAND
            },
        },
        Command {
            name: "describe-producers",
            help: "Show the producer state of a partition.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(
                        &["--broker-id"],
                        Type::Integer,
                        "BROKER_ID",
                        "Query the replica on this broker instead of the leader.",
                    ),
                    TOPIC.required(),
                    PARTITION.required(),
                ],
                before: &[SERVER, "describe-producers"],
                ..COMMAND
            },
        },
        Command {
            name: "abort",
            help: "Abort a hanging transaction. Requires admin permissions.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    TOPIC.required(),
                    PARTITION.required(),
                    Argument::one(
                        &["--start-offset"],
                        Type::Long,
                        "START_OFFSET",
                        "First offset of the transaction. Brokers on 3.0 or later need only this to identify it.",
                    )
                    .under(NEWER),
                    Argument::one(&["--producer-id"], Type::Long, "PRODUCER_ID", "The producer ID.").under(OLDER),
                    Argument::one(&["--producer-epoch"], Type::Short, "PRODUCER_EPOCH", "The producer epoch.")
                        .under(OLDER),
                    Argument::one(
                        &["--coordinator-epoch"],
                        Type::Integer,
                        "COORDINATOR_EPOCH",
                        "The epoch of the transaction coordinator.",
                    )
                    .under(OLDER),
                ],
                before: &[SERVER, "abort"],
                ..COMMAND
            },
        },
        Command {
            name: "find-hanging",
            help: "Find hanging transactions.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(&["--broker-id"], Type::Integer, "BROKER_ID", "Search the replicas of this broker."),
                    Argument::one(
                        &["--max-transaction-timeout"],
                        Type::Integer,
                        "MAX_TRANSACTION_TIMEOUT",
                        "Number of minutes that a transaction may stay open before it can be reported as hanging.",
                    )
                    .or("15"),
                    TOPIC,
                    PARTITION,
                ],
                before: &[SERVER, "find-hanging"],
                ..COMMAND
            },
        },
        Command {
            name: "forceTerminateTransaction",
            help: "Terminate the open transaction of a transactional ID. Requires admin permissions.",
            parser: Parser {
                description: "Terminates the open transaction of a transactional ID.",
                arguments: &[
                    Argument::HELP,
                    Argument::one(&["--transactionalId"], Type::String, "TRANSACTIONALID", "The transactional ID.")
                        .required(),
                ],
                before: &[SERVER, "forceTerminateTransaction"],
                ..COMMAND
            },
        },
    ],
};
