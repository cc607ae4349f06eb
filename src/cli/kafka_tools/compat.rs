//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod root {
    #[deprecated(note = "use `find` and `Tool::grammar`")]
    pub fn grammar(name: &str) -> Option<crate::Grammar> {
        let grammar = crate::find(name)?.grammar;
        matches!(grammar, crate::Grammar::Options(_) | crate::Grammar::Commands(_)).then_some(grammar)
    }

    #[deprecated(note = "use `find` and `Tool::options`")]
    pub fn options(name: &str) -> &'static [crate::grammar::jopt::Opt] {
        crate::find(name).map_or(&[], crate::Tool::options)
    }

    #[deprecated(note = "use `settings::acls`")]
    pub mod acls {
        pub use crate::settings::acls::*;
    }

    #[deprecated(note = "use `cluster::admin`")]
    pub mod admin {
        pub use crate::cluster::admin::*;
    }

    #[deprecated(note = "use `report`")]
    pub mod answer {
        pub use crate::report::*;
    }

    #[deprecated(note = "use `grammar::argparse`")]
    pub mod argparse {
        pub use crate::grammar::argparse::*;
    }

    #[deprecated(note = "use `grammar::commands`")]
    pub mod argparse_commands {
        pub use crate::grammar::commands::*;
    }

    #[deprecated(note = "use `cluster::broker_api_versions`")]
    pub mod broker_api_versions {
        pub use crate::cluster::broker_api_versions::*;
    }

    #[deprecated(note = "use `settings::client_metrics`")]
    pub mod client_metrics {
        pub use crate::settings::client_metrics::*;
    }

    #[deprecated(note = "use `cluster::cluster_tool`")]
    pub mod cluster_tool {
        pub use crate::cluster::cluster_tool::*;
    }

    #[deprecated(note = "use `settings::configs`")]
    pub mod configs {
        pub use crate::settings::configs::*;
    }

    #[deprecated(note = "use `console::consumer`")]
    pub mod console_consumer {
        pub use crate::console::consumer::*;
    }

    #[deprecated(note = "use `console::producer`")]
    pub mod console_producer {
        pub use crate::console::producer::*;
    }

    #[deprecated(note = "use `console::share_consumer`")]
    pub mod console_share_consumer {
        pub use crate::console::share_consumer::*;
    }

    #[deprecated(note = "use `perf::consumer`")]
    pub mod consumer_perf {
        pub use crate::perf::consumer::*;
    }

    #[deprecated(note = "use `settings::delegation_tokens`")]
    pub mod delegation_tokens {
        pub use crate::settings::delegation_tokens::*;
    }

    #[deprecated(note = "use `partitions::delete_records`")]
    pub mod delete_records {
        pub use crate::partitions::delete_records::*;
    }

    #[deprecated(note = "use `node::dump_log`")]
    pub mod dump_log {
        pub use crate::node::dump_log::*;
    }

    #[deprecated(note = "use `perf::e2e_latency`")]
    pub mod e2e_latency {
        pub use crate::perf::e2e_latency::*;
    }

    #[deprecated(note = "use `cluster::features`")]
    pub mod features {
        pub use crate::cluster::features::*;
    }

    #[deprecated(note = "use `partitions::get_offsets`")]
    pub mod get_offsets {
        pub use crate::partitions::get_offsets::*;
    }

    #[deprecated(note = "use `grammar::jopt`")]
    pub mod jopt {
        pub use crate::grammar::jopt::*;
    }

    #[deprecated(note = "use `partitions::leader_election`")]
    pub mod leader_election {
        pub use crate::partitions::leader_election::*;
    }

    #[deprecated(note = "use `partitions::log_dirs`")]
    pub mod log_dirs {
        pub use crate::partitions::log_dirs::*;
    }

    #[deprecated(note = "use `cluster::quorum`")]
    pub mod metadata_quorum {
        pub use crate::cluster::quorum::*;
    }

    #[deprecated(note = "use `node::metadata_shell`")]
    pub mod metadata_shell {
        pub use crate::node::metadata_shell::*;
    }

    #[deprecated(note = "use `perf::producer`")]
    pub mod producer_perf {
        pub use crate::perf::producer::*;
    }

    #[deprecated(note = "use `partitions::reassign`")]
    pub mod reassign_partitions {
        pub use crate::partitions::reassign::*;
    }

    #[deprecated(note = "use `partitions::replica_verification`")]
    pub mod replica_verification {
        pub use crate::partitions::replica_verification::*;
    }

    #[deprecated(note = "use `node::server_start`")]
    pub mod server_start {
        pub use crate::node::server_start::*;
    }

    #[deprecated(note = "use `node::server_stop`")]
    pub mod server_stop {
        pub use crate::node::server_stop::*;
    }

    #[deprecated(note = "use `perf::share_consumer`")]
    pub mod share_consumer_perf {
        pub use crate::perf::share_consumer::*;
    }

    #[deprecated(note = "use `groups::share`")]
    pub mod share_groups {
        pub use crate::groups::share::*;
    }

    #[deprecated(note = "use `node::storage`")]
    pub mod storage {
        pub use crate::node::storage::*;
    }

    #[deprecated(note = "use `groups::streams`")]
    pub mod streams_groups {
        pub use crate::groups::streams::*;
    }

    #[deprecated(note = "use `groups::streams_reset`")]
    pub mod streams_reset {
        pub use crate::groups::streams_reset::*;
    }

    #[deprecated(note = "use `partitions::topics`")]
    pub mod topics {
        pub use crate::partitions::topics::*;
    }

    #[deprecated(note = "use `cluster::transactions`")]
    pub mod transactions {
        pub use crate::cluster::transactions::*;
    }

    #[deprecated(note = "use `grammar::usage`")]
    pub mod usage {
        pub use crate::grammar::usage::*;
    }

    #[deprecated(note = "use `verifiable::consumer`")]
    pub mod verifiable_consumer {
        pub use crate::verifiable::consumer::*;
    }

    #[deprecated(note = "use `verifiable::producer`")]
    pub mod verifiable_producer {
        pub use crate::verifiable::producer::*;
    }

    #[deprecated(note = "use `verifiable::share_consumer`")]
    pub mod verifiable_share_consumer {
        pub use crate::verifiable::share_consumer::*;
    }

    #[deprecated(note = "use `node::zookeeper_shell`")]
    pub mod zookeeper_shell {
        pub use crate::node::zookeeper_shell::*;
    }
}

pub(crate) mod cluster {
    #[deprecated(note = "use `is_coordinator_unavailable`")]
    pub fn is_awaited(error: &logbus_client::ClientError) -> bool {
        crate::cluster::is_coordinator_unavailable(error)
    }

    #[deprecated(note = "use `unreadable_file_message`")]
    pub fn unread(file: &str, error: &std::io::Error) -> String {
        crate::cluster::unreadable_file_message(file, error)
    }

    #[deprecated(note = "use `warn_if_incomplete`")]
    pub async fn vouch(
        cluster: &logbus_client::Cluster,
        streams: &mut crate::grammar::usage::Streams<'_>,
    ) -> Result<(), crate::grammar::usage::Stop> {
        crate::cluster::warn_if_incomplete(cluster, streams).await
    }
}

pub(crate) mod cluster_admin {
    #[deprecated(note = "use `AdminTarget`")]
    pub type Reached = crate::cluster::admin::AdminTarget;

    #[deprecated(note = "use `connect_admin`")]
    pub fn reach(
        line: &crate::grammar::commands::Line,
    ) -> Result<crate::cluster::admin::AdminTarget, crate::cluster::Failure> {
        crate::cluster::admin::connect_admin(line)
    }

    #[deprecated(note = "use `connect_admin_with`")]
    pub fn reach_with(
        options: &crate::grammar::argparse::Namespace,
        file: Option<&str>,
    ) -> Result<crate::cluster::admin::AdminTarget, crate::cluster::Failure> {
        crate::cluster::admin::connect_admin_with(options, file)
    }

    #[deprecated(note = "use `admin_error`")]
    pub fn thrown(error: &logbus_ops::OpsError, call: &str) -> crate::grammar::usage::Stop {
        crate::cluster::admin::admin_error(error, call)
    }
}

pub(crate) mod grammar_argparse {
    #[deprecated(note = "use `ParseError`")]
    pub use crate::grammar::argparse::ParseError as Refused;
}

pub(crate) mod grammar_commands {
    #[deprecated(note = "use `CommandLineError`")]
    pub use crate::grammar::commands::CommandLineError as Declined;
}

pub(crate) mod groups {
    #[deprecated(note = "use `groups::consumer::OPTIONS`")]
    pub use crate::groups::consumer::OPTIONS;

    #[deprecated(note = "use `groups::consumer::run`")]
    pub use crate::groups::consumer::run;
}

pub(crate) mod java {
    #[deprecated(note = "internal to the Kafka-named tools")]
    pub use logbus_kafka_common::java::datetime::parse_datetime;

    #[deprecated(note = "use `read_reply`")]
    pub fn ask(out: &mut dyn std::io::Write) -> std::io::Result<Option<String>> {
        crate::java::read_reply(out)
    }
}

pub(crate) mod report {
    #[deprecated(note = "use `action_done`")]
    pub fn did(action: &str, resource: &str, name: impl std::fmt::Display) {
        crate::report::action_done(action, resource, name)
    }

    #[deprecated(note = "use `action_done_with`")]
    pub fn did_with(
        action: &str,
        resource: &str,
        name: impl std::fmt::Display,
        more: serde_json::Map<String, serde_json::Value>,
    ) {
        crate::report::action_done_with(action, resource, name, more)
    }

    #[deprecated(note = "use `condition_failed`")]
    pub fn fails(why: impl std::fmt::Display) {
        crate::report::condition_failed(why)
    }

    #[deprecated(note = "use `is_output_closed`")]
    pub fn is_unread() -> bool {
        crate::report::is_output_closed()
    }

    #[deprecated(note = "use `set_kind`")]
    pub fn of(kind: &'static str) {
        crate::report::set_kind(kind)
    }

    #[deprecated(note = "use `document`")]
    pub fn whole<T: serde::Serialize>(kind: &'static str, data: impl FnOnce() -> T) {
        crate::report::document(kind, data)
    }
}
