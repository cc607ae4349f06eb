//! Decides when the service account's password is sent to a server. Every request needs that bind, so repeating a
//! rejected one would lock the account within seconds.

use std::time::Duration;

use tokio::time::Instant;

use crate::file_version::FileVersion;
use logbus_client::Secret;

/// How long a rejected password is not sent again, unless its file changes.
const REJECTION_PAUSE: Duration = Duration::from_secs(3600);

/// A server's rejection of the service account's password.
pub(super) struct Rejection {
    /// The version of the password's file, from before the password was read.
    version: Option<FileVersion>,
    at: Instant,
}

impl Rejection {
    /// Prepares the rejection of a bind that is about to start.
    pub(super) fn of(password: &Secret, now: Instant) -> Rejection {
        let version = match password {
            Secret::File(path) => Some(FileVersion::of(path)),
            Secret::Text(_) => None,
        };
        Rejection { version, at: now }
    }

    /// Returns whether a bind would only repeat the `earlier` one.
    pub(super) fn repeats(&self, earlier: &Rejection) -> bool {
        self.version == earlier.version && self.at < earlier.at + REJECTION_PAUSE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_password_is_sent_again_when_its_file_changes_or_after_the_pause() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let password = Secret::File(file.path().to_owned());
        let now = Instant::now();
        let earlier = Rejection::of(&password, now);

        assert!(Rejection::of(&password, now + REJECTION_PAUSE / 2).repeats(&earlier));
        assert!(!Rejection::of(&password, now + REJECTION_PAUSE).repeats(&earlier));

        std::fs::write(&file, "new").unwrap();
        assert!(!Rejection::of(&password, now).repeats(&earlier));
    }
}
