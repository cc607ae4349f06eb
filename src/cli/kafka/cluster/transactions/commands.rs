//! The subcommands and their arguments.

use crate::grammar::argparse::{Argument, Group, Parser, Type};
use crate::grammar::commands::{Command, Commands};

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
        description: "Shows the transactions of a cluster and their producers, finds those that hang and ends them.",
        arguments: &[
            Argument::HELP,
            Argument::switch(&["-v", "--version"], "Show the version of Apache Kafka that the tool speaks for."),
            Argument::one(&["--command-config"], Type::String, "FILE", "A properties file for the admin client."),
            Argument::one(
                &["--bootstrap-server"],
                Type::String,
                "host:port",
                "Brokers to connect to first, host:port, separated by commas.",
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
            help: "List transactional ids.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(
                        &["--duration-filter"],
                        Type::Long,
                        "DURATION_FILTER",
                        "Only those whose transaction is open for longer than so many milliseconds; all if negative.",
                    ),
                    Argument::one(
                        &["--transactional-id-pattern"],
                        Type::String,
                        "TRANSACTIONAL_ID_PATTERN",
                        "Only those that match this regular expression.",
                    ),
                ],
                before: &[SERVER, "list"],
                ..COMMAND
            },
        },
        Command {
            name: "describe",
            help: "Show the state of a transactional id.",
            parser: Parser {
                description: "Shows the state of a transactional id.",
                arguments: &[
                    Argument::HELP,
                    Argument::one(&["--transactional-id"], Type::String, "TRANSACTIONAL_ID", "The transactional id.")
                        .required(),
                ],
                before: &[SERVER, "describe"],
                ..COMMAND
            },
        },
        Command {
            name: "describe-producers",
            help: "Show the producers that a partition remembers.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(
                        &["--broker-id"],
                        Type::Integer,
                        "BROKER_ID",
                        "Ask the replica on this broker, not the leader.",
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
            help: "Abort a transaction that hangs; needs the rights of an administrator.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    TOPIC.required(),
                    PARTITION.required(),
                    Argument::one(
                        &["--start-offset"],
                        Type::Long,
                        "START_OFFSET",
                        "Where the transaction begins; brokers of 3.0 and above need no more.",
                    )
                    .under(NEWER),
                    Argument::one(&["--producer-id"], Type::Long, "PRODUCER_ID", "The producer.").under(OLDER),
                    Argument::one(&["--producer-epoch"], Type::Short, "PRODUCER_EPOCH", "Its epoch.").under(OLDER),
                    Argument::one(
                        &["--coordinator-epoch"],
                        Type::Integer,
                        "COORDINATOR_EPOCH",
                        "Epoch of the coordinator.",
                    )
                    .under(OLDER),
                ],
                before: &[SERVER, "abort"],
                ..COMMAND
            },
        },
        Command {
            name: "find-hanging",
            help: "Find transactions that hang.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(&["--broker-id"], Type::Integer, "BROKER_ID", "Search the replicas of this broker."),
                    Argument::one(
                        &["--max-transaction-timeout"],
                        Type::Integer,
                        "MAX_TRANSACTION_TIMEOUT",
                        "Minutes up to which a transaction may be open.",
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
            help: "End the open transaction of a transactional id; needs the rights of an administrator.",
            parser: Parser {
                description: "Ends the open transaction of a transactional id.",
                arguments: &[
                    Argument::HELP,
                    Argument::one(&["--transactionalId"], Type::String, "TRANSACTIONALID", "The transactional id.")
                        .required(),
                ],
                before: &[SERVER, "forceTerminateTransaction"],
                ..COMMAND
            },
        },
    ],
};
