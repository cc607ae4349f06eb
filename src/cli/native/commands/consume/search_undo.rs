//! The commits of a search with `--commit`. They skip the records that do not match, so they are treated like a reset.

use std::path::PathBuf;

use crate::error::CliError;
use crate::note;
use logbus_actions::{Context, Report, Undo, record};
use logbus_client::{At, Cluster, read_text};
use logbus_model::Warning;
use logbus_ops::OpsError;
use logbus_ops::groups::saved::{self, SavedOffsets};
use logbus_ops::groups::undo_file;

/// A group's offsets from before a search.
pub(crate) struct Before {
    group: String,
    file: PathBuf,
}

/// Checks the profile, and saves the group's offsets. Returns `None` if they cannot be stored on this machine.
pub(crate) async fn prepare(cluster: &Cluster, group: &str, partitions: &[At]) -> Result<Option<Before>, CliError> {
    for (topic, _) in partitions {
        cluster.config().guard.check_commit(group, topic)?;
    }

    // Not the name of a reset's file, which `groups undo-reset GROUP` would take for the last reset.
    let file = logbus_ops::undo::file(&format!("search-{group}"));
    match undo_file::write(cluster, group, partitions, Some(&file)).await {
        Ok(file) => {
            // A search that is killed never reaches the journal.
            note!("note: saved the old offsets in {}", file.display());
            Ok(Some(Before { group: group.to_owned(), file }))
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

impl Before {
    /// Records the search for `logbus undo`, and prints that command. If nothing was committed, removes the undo file.
    pub async fn record(self, context: &Context) {
        if self.is_unchanged(&context.cluster).await {
            undo_file::discard(self.file);
            return;
        }

        let mut report = Report { has_changes: true, undo: Some(Undo::Offsets(self.file)), ..Report::default() };
        record(context, format!("commit the offsets of group {} in a search", self.group), &mut report).await;

        note::warnings(&report.warnings);
        if let Some(command) = report.undo_command() {
            note!("to undo: {command}");
        }
    }

    /// Returns whether the group is known to have the same offsets as before.
    async fn is_unchanged(&self, cluster: &Cluster) -> bool {
        let Ok(text) = read_text(&self.file) else { return false };
        let Ok(before) = SavedOffsets::parse(&text) else { return false };
        saved::diff(cluster, &before).await.is_ok_and(|rows| rows.iter().all(|row| row.committed == row.new))
    }
}
