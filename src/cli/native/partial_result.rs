//! Partial results. A command prints what it has, reports each missing part with its reason, and signals the gap in its
//! exit code.

use super::error::{CliError, Exit};
use logbus_cli_common::terminal::line_for_err;
use logbus_client::ClientError;
use logbus_ops::OpsError;
use logbus_ops::evidence::Evidence;
use logbus_ops::groups::PartitionLag;
use logbus_shortfall::{Shortfall, facts};

/// Maximum number of hints under one error.
const MAX_HINTS: usize = 5;
/// Maximum number of partitions to name in one error. The rest are counted.
const MAX_NAMED_PARTITIONS: usize = 3;

/// The errors for the missing parts of a result.
#[derive(Debug, Default)]
pub struct PartialResult(Vec<CliError>);

/// Returns the error for a verdict that ACLs keep from being complete. `alternative` is what the user can do instead.
pub(crate) fn hidden(gap: &str, alternative: &str) -> CliError {
    let hint = format!("{alternative}, or pass an administrator's credentials with --command-config");
    CliError::failed(gap).with_exit(Exit::Partly).with_hint(hint)
}

/// Prints what a result lacks under a headline, and returns the exit code for it.
pub(crate) fn report(headline: &str, shortfalls: &[Shortfall]) -> Exit {
    if shortfalls.is_empty() {
        return Exit::Done;
    }
    let mut hints: Vec<&str> = Vec::new();
    for shortfall in shortfalls {
        if !hints.contains(&shortfall.hint.as_str()) {
            hints.push(&shortfall.hint);
        }
    }
    CliError::failed(headline).with_details(facts(shortfalls)).print();
    hints.iter().take(MAX_HINTS).for_each(|hint| note!("hint: {}", line_for_err(hint)));
    Exit::Partly
}

impl PartialResult {
    /// Records that the request for `subject` failed.
    pub fn add(&mut self, subject: &str, error: OpsError) {
        let error = CliError::from(error).about(subject);
        let hint = "`logbus groups list` shows the existing groups and their coordinators";
        self.0.push(if error.has_hint() { error } else { error.with_hint(hint) });
    }

    /// Creates an error for each node that the evidence lists as missing.
    pub fn from_evidence(evidence: &Evidence) -> PartialResult {
        let missing = evidence.missing.iter().map(|missing| {
            let error = CliError::failed(missing.to_string()).with_exit(Exit::Unreachable);
            if missing.is_unreachable_from_here() {
                return error.with_hint(logbus_client::ROUTE_HINT);
            }
            error.with_hint(format!("`{}` shows more", missing.next()))
        });
        PartialResult(missing.collect())
    }

    /// Records that ACLs hide a part of what the verdict is about. `gap` says which.
    pub(crate) fn add_hidden(&mut self, gap: &str, alternative: &str) {
        self.0.push(hidden(gap, alternative));
    }

    /// Records a missing part with a one-line message.
    pub fn add_line(&mut self, message: &str) {
        self.0.push(CliError::failed(message).with_hint("`logbus health` shows what is wrong with the cluster"));
    }

    /// Records the group's partitions whose offsets are unavailable, if there are any.
    pub fn add_partitions<'a>(&mut self, group: &str, rows: impl IntoIterator<Item = &'a PartitionLag>) {
        let unavailable = rows.into_iter().filter_map(|row| Some((row, row.error?, row.reason()?)));
        let unavailable: Vec<_> = unavailable.collect();
        let Some((_, code, _)) = unavailable.first() else { return };
        let named = unavailable
            .iter()
            .take(MAX_NAMED_PARTITIONS)
            .map(|(row, _, why)| format!("{}-{}: {why}", row.topic, row.partition));
        let mut text = named.collect::<Vec<_>>().join(", ");
        if unavailable.len() > MAX_NAMED_PARTITIONS {
            text.push_str(&format!(" and {} more", unavailable.len() - MAX_NAMED_PARTITIONS));
        }
        let error = CliError::from(ClientError::refused(format!("group {group}"), *code, Some(text)));
        let hint = "`logbus topics describe --unavailable` shows leaderless partitions and their replicas";
        self.0.push(if error.has_hint() { error } else { error.with_hint(hint) });
    }

    /// Returns whether nothing is missing.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Prints the errors and returns the exit code. `has_output` is whether any part of the result was printed.
    pub fn finish(self, has_output: bool) -> Exit {
        self.0.iter().for_each(CliError::print);
        match self.0.first() {
            None => Exit::Done,
            Some(_) if has_output => Exit::Partly,
            Some(first) => first.exit(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ErrorCode;

    fn refused(subject: &str) -> OpsError {
        ClientError::refused(subject, ErrorCode::GroupAuthorizationFailed, None).into()
    }

    #[test]
    fn exit_code_depends_on_the_error_and_on_partial_output() {
        let with = |error: OpsError| PartialResult(vec![CliError::from(error)]);
        assert_eq!(PartialResult::default().finish(false), Exit::Done);
        assert_eq!(with(refused("group g")).finish(true), Exit::Partly);
        assert_eq!(with(refused("group g")).finish(false), Exit::Failed);
        assert_eq!(with(ClientError::Unreachable { tried: Vec::new() }.into()).finish(false), Exit::Unreachable);
    }

    #[test]
    fn error_names_its_subject_once() {
        let message = |error: OpsError| CliError::from(error).about("group g").to_string();
        assert_eq!(message(refused("cannot describe group g")).matches("group g").count(), 1);
        let silent = ClientError::Unreachable { tried: vec![("h:1".into(), "refused".into())] };
        assert_eq!(message(silent.into()), "group g: cannot reach h:1 (refused)");
    }
}
