//! The Kafka-named tools, with the same parsers, output, streams and exit codes as Kafka's own.

pub use logbus_kafka_tools::*;

#[deprecated(note = "use `find` and `Tool::grammar`")]
pub fn grammar(name: &str) -> Option<Grammar> {
    let grammar = find(name)?.grammar;
    matches!(grammar, Grammar::Options(_) | Grammar::Commands(_)).then_some(grammar)
}

#[deprecated(note = "use `find` and `Tool::options`")]
pub fn options(name: &str) -> &'static [grammar::jopt::Opt] {
    find(name).map_or(&[], Tool::options)
}

renamed!(mod acls = settings::acls);
renamed!(mod admin = cluster::admin);
renamed!(mod answer = report);
renamed!(mod argparse = grammar::argparse);
renamed!(mod argparse_commands = grammar::commands);
renamed!(mod broker_api_versions = cluster::broker_api_versions);
renamed!(mod client_metrics = settings::client_metrics);
renamed!(mod cluster_tool = cluster::cluster_tool);
renamed!(mod configs = settings::configs);
renamed!(mod console_consumer = console::consumer);
renamed!(mod console_producer = console::producer);
renamed!(mod console_share_consumer = console::share_consumer);
renamed!(mod consumer_perf = perf::consumer);
renamed!(mod delegation_tokens = settings::delegation_tokens);
renamed!(mod delete_records = partitions::delete_records);
renamed!(mod dump_log = node::dump_log);
renamed!(mod e2e_latency = perf::e2e_latency);
renamed!(mod features = cluster::features);
renamed!(mod get_offsets = partitions::get_offsets);
renamed!(mod jopt = grammar::jopt);
renamed!(mod leader_election = partitions::leader_election);
renamed!(mod log_dirs = partitions::log_dirs);
renamed!(mod metadata_quorum = cluster::quorum);
renamed!(mod metadata_shell = node::metadata_shell);
renamed!(mod producer_perf = perf::producer);
renamed!(mod reassign_partitions = partitions::reassign);
renamed!(mod replica_verification = partitions::replica_verification);
renamed!(mod server_start = node::server_start);
renamed!(mod server_stop = node::server_stop);
renamed!(mod share_consumer_perf = perf::share_consumer);
renamed!(mod share_groups = groups::share);
renamed!(mod storage = node::storage);
renamed!(mod streams_groups = groups::streams);
renamed!(mod streams_reset = groups::streams_reset);
renamed!(mod topics = partitions::topics);
renamed!(mod transactions = cluster::transactions);
renamed!(mod usage = grammar::usage);
renamed!(mod verifiable_consumer = verifiable::consumer);
renamed!(mod verifiable_producer = verifiable::producer);
renamed!(mod verifiable_share_consumer = verifiable::share_consumer);
renamed!(mod zookeeper_shell = node::zookeeper_shell);

pub mod cluster {
    pub use logbus_kafka_tools::cluster::*;

    renamed!(fn is_awaited(error: &logbus_client::ClientError) -> bool = is_coordinator_unavailable);
    renamed!(fn unread(file: &str, error: &std::io::Error) -> String = unreadable_file_message);

    renamed!(
        async fn vouch(cluster: &logbus_client::Cluster, streams: &mut logbus_kafka_common::grammar::usage::Streams<'_>)
            -> Result<(), logbus_kafka_common::grammar::usage::Stop> = warn_if_incomplete
    );

    pub mod admin {
        pub use logbus_kafka_tools::cluster::admin::*;

        renamed!(type Reached = AdminTarget);

        renamed!(
            fn reach(line: &logbus_kafka_common::grammar::commands::Line)
                -> Result<AdminTarget, logbus_kafka_tools::cluster::Failure> = connect_admin
        );

        renamed!(
            fn reach_with(options: &logbus_kafka_common::grammar::argparse::Namespace, file: Option<&str>)
                -> Result<AdminTarget, logbus_kafka_tools::cluster::Failure> = connect_admin_with
        );

        renamed!(
            fn thrown(error: &logbus_ops::OpsError, call: &str)
                -> logbus_kafka_common::grammar::usage::Stop = admin_error
        );
    }
}

pub mod groups {
    pub use logbus_kafka_tools::groups::*;

    renamed!(use OPTIONS = consumer::OPTIONS);
    renamed!(use run = consumer::run);
}

/// The parsers of the command lines.
pub mod grammar {
    /// A parser like argparse4j.
    pub mod argparse {
        pub use logbus_kafka_common::grammar::argparse::{
            Argument, Group, Namespace, ParseError, Parser, Takes, Type, double,
        };

        renamed!(use Refused = ParseError);
    }

    /// Its subcommands.
    pub mod commands {
        pub use logbus_kafka_common::grammar::commands::{Command, CommandLineError, Commands, Line};

        renamed!(use Declined = CommandLineError);
    }

    /// A parser like jopt-simple.
    pub mod jopt {
        pub use logbus_kafka_common::grammar::jopt::{Arg, Opt, OptionError, Options, Type, parse};
    }

    /// Help, usage errors and the streams of a tool.
    pub mod usage {
        pub use logbus_kafka_common::grammar::usage::{
            HELP, KAFKA_COMMIT, KAFKA_VERSION, Stop, Streams, VERSION, exactly_one_of, forbid, help_or_version,
            key_values, log4j, name_in_use, name_in_use_old_first, print_table, require,
        };
    }
}

/// Java's formats and orders.
pub mod java {
    pub use logbus_kafka_common::java::{
        TopicPattern, double, fixed, hash_map_order, hash_map_order_copied, hash_map_order_of_longs,
        hash_map_order_sized, millis, number_set_order, parse_double, parse_duration, partition_map_order,
        partition_map_order_sized, plain_addresses, quota_map_order, read_reply,
    };

    #[deprecated(note = "internal to the Kafka-named tools")]
    pub use logbus_kafka_common::java::datetime::parse_datetime;

    renamed!(fn ask(out: &mut dyn std::io::Write) -> std::io::Result<Option<String>> = read_reply);
}

/// The structured result of a tool.
pub mod report {
    pub use logbus_kafka_common::report::{
        ACTIONS, TEXT, action_done, action_done_with, condition_failed, count, document, flush, is_json,
        is_output_closed, line, missing, outcome, refused, row, rows, set_kind,
    };

    renamed!(fn did(action: &str, resource: &str, name: impl std::fmt::Display) = action_done);

    renamed!(fn did_with(
        action: &str,
        resource: &str,
        name: impl std::fmt::Display,
        more: serde_json::Map<String, serde_json::Value>,
    ) = action_done_with);

    renamed!(fn fails(why: impl std::fmt::Display) = condition_failed);
    renamed!(fn is_unread() -> bool = is_output_closed);
    renamed!(fn of(kind: &'static str) = set_kind);

    #[deprecated(note = "use `document`")]
    pub fn whole<T: serde::Serialize>(kind: &'static str, data: impl FnOnce() -> T) {
        document(kind, data)
    }
}
