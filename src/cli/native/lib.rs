//! The native commands, with one module per top-level command. The Kafka-named tools are in `cli/kafka`.
//!
//! Each subcommand's file defines its arguments, calls `ops` or runs an action, and formats the result. Shared code is
//! in `connect` (connection options), `output`, `actions` (the output of a change) and `error` (exit codes and hints).

#[macro_use]
mod note;

mod acls;
mod actions;
mod admin;
mod app;
mod backup;
mod bench;
mod broker;
mod brokers;
mod client_file;
mod clients;
mod cluster;
mod compat;
mod complete;
mod configs;
mod confirm;
mod connect;
mod connectors;
mod consume;
mod copy;
mod decoding;
pub mod docs;
mod doctor;
pub mod dump_log;
mod error;
mod examples;
mod explain;
mod features;
mod follow_up;
mod groups;
mod health;
mod interrupt;
mod isr;
mod lag;
mod links;
mod log_dirs;
mod manifest;
mod metadata;
mod metrics;
mod migrate;
mod offsets;
mod output;
mod overview;
mod partial_result;
mod partitions;
mod produce;
mod producers;
mod profiles;
mod progress;
mod quorum;
mod quotas;
mod report;
mod route;
mod runbook;
mod schemas;
mod sim;
mod sql;
mod storage;
mod tokens;
mod top;
mod topics;
mod transactions;
mod users;
mod wait;
mod watch;

use logbus_record_io::yaml;
use logbus_text::{display, style};

pub use app::{Cli, command, main};
#[allow(deprecated)]
pub use compat::human;
pub use error::{CliError, Exit};
pub use logbus_kafka_tools as kafka;
pub use logbus_text::table;
pub use output::{Format, Output};
pub use style::Style;
