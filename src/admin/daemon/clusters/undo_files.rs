//! Random IDs for the undo files that actions wrote. A client names a file only by its ID, never by its path.

use std::collections::VecDeque;
use std::path::PathBuf;

use parking_lot::Mutex;

use logbus_actions::ActionError;
use logbus_model::{ErrorCode, Uuid};

/// The place of the files that a message names. The reader would otherwise look for them on their own machine.
pub(crate) const ON_DAEMON_HOST: &str = "on the admin daemon's host";

/// Returns the sentence that accompanies a command with an undo file.
pub(crate) fn command_note() -> String {
    format!("the command's undo file is {ON_DAEMON_HOST}")
}

/// Maximum number of IDs per cluster. The files themselves are kept.
const MAX_IDS: usize = 1_000;

/// The resource that an undo file restores.
#[derive(PartialEq, Eq)]
pub(crate) enum Subject {
    Group(String),
    Topic(String),
    Broker(i32),
    Cluster,
}

/// The recent undo files of one cluster, oldest first.
#[derive(Default)]
pub(crate) struct UndoFiles(Mutex<VecDeque<(String, Subject, PathBuf)>>);

impl UndoFiles {
    /// Returns a new ID for a file.
    pub(crate) fn register(&self, subject: Subject, file: PathBuf) -> String {
        let (id, mut files) = (Uuid::random().to_string(), self.0.lock());
        if files.len() == MAX_IDS {
            files.pop_front();
        }
        files.push_back((id.clone(), subject, file));
        id
    }

    /// Returns the file with this ID, if it restores `subject`.
    pub(crate) fn find(&self, id: &str, subject: &Subject) -> Result<PathBuf, ActionError> {
        let files = self.0.lock();
        let found = files.iter().find(|(known, of, _)| known == id && of == subject);
        found.map(|(.., file)| file.clone()).ok_or_else(|| {
            ActionError::failed("this undo is no longer available, for example because the admin daemon restarted")
                .with_code(ErrorCode::ResourceNotFound)
                .with_hint(format!(
                    "{ON_DAEMON_HOST}, pass the undo file to `logbus groups undo-reset` or `logbus partitions \
                     reassign apply`"
                ))
        })
    }
}
