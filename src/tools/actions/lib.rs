//! The changes that an operator makes to a cluster, each defined once.
//!
//! An [`Action`] states what a change touches, how it is previewed, run and verified, and which command is equivalent.
//! The commands, `top`, the REST API, the console and the runbooks only build actions and render their [`Report`]s. They
//! all go through [`preview`] and [`run`], which hold the rules that apply to every change.

pub mod acls;
mod action;
pub mod brokers;
mod command;
pub mod configs;
pub mod connectors;
mod consent;
pub mod credentials;
mod dialog;
mod erased;
mod error;
pub mod features;
pub mod fix;
pub mod groups;
pub mod journal;
pub mod manifest;
mod metadata;
pub mod partitions;
pub mod produce;
pub mod quorum;
pub mod quotas;
mod record;
mod report;
mod resources;
mod runner;
pub mod schemas;
pub mod tokens;
pub mod topics;
pub mod transactions;
pub mod undo;

pub use action::{Action, Context, Purpose};
pub use command::{next_with_connection_options, with_connection_options};
pub use consent::{Consent, Mode};
pub use dialog::{AnyAction, Confirm, Dialog};
pub use erased::{AnyOutcome, AnyValue, BoxedAction};
pub use error::{ActionError, Failure, Result};
pub use logbus_grants::Role;
pub use record::{record, record_read, record_undo_files, set_record_handler};
pub use report::{Item, Report, Risk, Undo, list};
pub use resources::{Resources, authorized_operations};
pub(crate) use runner::risks_of;
pub use runner::{Pending, Preview, preview, preview_or_run, run};
