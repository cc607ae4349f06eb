//! The commits that may skip records, and are therefore saved like a reset: those of a search with `--commit`, and those
//! of a read into a pipe, whose reader may drop what it has taken.

use std::path::PathBuf;
use std::time::Duration;

use crate::error::CliError;
use crate::note;
use logbus_actions::journal::{Journal, undo_command};
use logbus_actions::{Context, Report, Undo, record, record_read};
use logbus_client::{At, Cluster, read_text};
use logbus_model::{SuggestedCommand, Warning};
use logbus_ops::OpsError;
use logbus_ops::groups::saved::{self, SavedOffsets};
use logbus_ops::groups::undo_file;

/// The time for which a read that has ended waits for the cluster, only to record itself.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

/// A group's offsets from before a read.
pub(super) struct Before {
    group: String,
    file: PathBuf,
    kind: Kind,
}

enum Kind {
    Search,
    Piped { journal: Journal, is_quiet: bool },
}

/// Checks the profile, and saves the group's offsets. Returns `None` if they cannot be stored on this machine.
pub(super) async fn before_search(
    cluster: &Cluster,
    group: &str,
    partitions: &[At],
) -> Result<Option<Before>, CliError> {
    for (topic, _) in partitions {
        cluster.config().guard.check_commit(group, topic)?;
    }

    // Not the name of a reset's file, which `groups undo-reset GROUP` would take for the last reset.
    let file = logbus_ops::undo::file(&format!("search-{group}"));
    match undo_file::write(cluster, group, partitions, Some(&file)).await {
        Ok(file) => {
            // A search that is killed never reaches the journal.
            note!("note: saved the old offsets in {}", file.display());
            Ok(Some(Before { group: group.to_owned(), file, kind: Kind::Search }))
        }
        // A script in a read-only container must still get its records.
        Err(OpsError::Blocked { .. }) => {
            let text = format!("the search cannot be undone, because {} cannot be written", file.display());
            note::warning(&Warning::effect(text));
            note!("hint: set LOGBUS_UNDO_DIR to use another directory");
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

/// Saves the group's offsets if it can. This is routine work, so nothing here fails it.
pub(super) async fn before_piped_read(
    cluster: &Cluster,
    group: &str,
    partitions: &[At],
    is_quiet: bool,
) -> Option<Before> {
    // Only the journal removes the files of old reads.
    let journal = Journal::of_user()?;
    let file = logbus_ops::undo::file(&format!("read-{group}"));
    match undo_file::write(cluster, group, partitions, Some(&file)).await {
        Ok(file) => return Some(Before { group: group.to_owned(), file, kind: Kind::Piped { journal, is_quiet } }),
        Err(OpsError::Blocked { .. }) => warn_of_no_undo(&format!("cannot write {}", file.display()), is_quiet),
        Err(error) => warn_of_no_undo(&error.to_string(), is_quiet),
    }
    None
}

fn warn_of_no_undo(cause: &str, is_quiet: bool) {
    if !is_quiet {
        note::warning(&Warning::convenience(format!("`logbus undo` will not list this read: {cause}")));
    }
}

impl Before {
    /// Records a read that has printed this many records for `logbus undo`, and returns the command to show. If there is
    /// nothing to undo, removes the undo file.
    pub(super) async fn record(self, cluster: Cluster, records: u64) -> Option<SuggestedCommand> {
        let Kind::Piped { journal, is_quiet } = &self.kind else { return self.record_search(cluster).await };

        let recording = async {
            if records == 0 || self.is_unchanged(&cluster).await {
                return Ok(None);
            }
            record_read(journal, &cluster, &self.group, &self.file).await
        };
        let command = match tokio::time::timeout(RECORD_TIMEOUT, recording).await {
            Ok(Ok(Some(id))) => undo_command(id),
            Ok(unrecorded) => {
                if let Err(error) = unrecorded {
                    warn_of_no_undo(&error.message, *is_quiet);
                }
                undo_file::discard(self.file);
                return None;
            }
            Err(_) => SuggestedCommand::new("groups undo-reset").arg(self.file.display()).flag("--execute"),
        };
        (!is_quiet).then_some(command)
    }

    async fn record_search(self, cluster: Cluster) -> Option<SuggestedCommand> {
        if self.is_unchanged(&cluster).await {
            undo_file::discard(self.file);
            return None;
        }

        let context = Context { journal: Journal::of_user(), ..Context::new(cluster) };
        let mut report = Report { has_changes: true, undo: Some(Undo::Offsets(self.file)), ..Report::default() };
        record(&context, format!("commit the offsets of group {} in a search", self.group), &mut report).await;

        note::warnings(&report.warnings);
        report.undo_command()
    }

    /// Returns whether the group is known to have the same offsets as before.
    async fn is_unchanged(&self, cluster: &Cluster) -> bool {
        let Ok(text) = read_text(&self.file) else { return false };
        let Ok(before) = SavedOffsets::parse(&text) else { return false };
        saved::diff(cluster, &before).await.is_ok_and(|rows| rows.iter().all(|row| row.committed == row.new))
    }
}
