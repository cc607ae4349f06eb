//! The items of `kafka_common` that the library exports. They are listed, so that a new public item there does not
//! enter the library.

/// The parsers of the command lines.
pub mod grammar {
    /// A parser like argparse4j.
    pub mod argparse {
        pub use logbus_kafka_common::grammar::argparse::{
            Argument, Group, Namespace, ParseError, Parser, Takes, Type, double,
        };

        pub use crate::compat::grammar_argparse::*;
    }

    /// Its subcommands.
    pub mod commands {
        pub use logbus_kafka_common::grammar::commands::{Command, CommandLineError, Commands, Line};

        pub use crate::compat::grammar_commands::*;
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

    pub use crate::compat::java::*;
}

/// The structured result of a tool.
pub mod report {
    pub use logbus_kafka_common::report::{
        ACTIONS, TEXT, action_done, action_done_with, condition_failed, count, document, flush, is_json,
        is_output_closed, line, missing, outcome, refused, row, rows, set_kind,
    };

    pub use crate::compat::report::*;
}
