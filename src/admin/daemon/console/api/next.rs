//! The next step of a finding, in the pieces that a page renders.

use serde::Serialize;

use crate::clusters::ClusterContext;
use logbus_actions::with_connection_options;
use logbus_findings::{self as findings, Fix, Next, Subject};
use logbus_model::SuggestedCommand;

/// Advice, or a command that selects the cluster.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(super) enum Piece {
    Text { text: String },
    Command { command: String },
    Fix { command: String, fix: Fix, label: &'static str },
}

/// Returns the pieces of a next step that is about no connector.
pub(super) fn pieces(state: &ClusterContext, next: &Next) -> Vec<Piece> {
    pieces_about(state, next, None)
}

/// Returns the pieces of a next step. The subject selects the Connect cluster.
pub(super) fn pieces_about(state: &ClusterContext, next: &Next, subject: Option<&Subject>) -> Vec<Piece> {
    let line = |command: &SuggestedCommand| with_connection_options(command, &options(state, command, subject));
    let convert = |piece: &findings::Piece| match piece {
        findings::Piece::Text(text) => Piece::Text { text: text.clone() },
        findings::Piece::Command(command) => Piece::Command { command: line(command) },
        findings::Piece::Fix(fix) => Piece::Fix { command: line(&fix.command()), fix: fix.clone(), label: fix.label() },
    };
    next.pieces().iter().map(convert).collect()
}

/// Returns the options that select the services which a command uses.
fn options(state: &ClusterContext, command: &SuggestedCommand, subject: Option<&Subject>) -> String {
    let config = &state.managed.config;

    match command.to_string().split(' ').nth(1) {
        Some("connect") => {
            let name = match subject {
                Some(Subject::ConnectCluster(name)) => name,
                Some(Subject::Connector(id)) => id.split_once('/').map_or("", |(name, _)| name),
                _ => "",
            };
            let mut all = state.connect_options();
            all.remove(name).or_else(|| all.remove("")).unwrap_or_default()
        }
        Some("consume" | "produce" | "sql") => format!("{}{}", config.command_options, config.registry_options),
        _ => config.command_options.clone(),
    }
}
