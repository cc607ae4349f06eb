//! Reports partitions that `consume` cannot read, and ends a bounded read that makes no progress.

use std::time::Duration;

use super::ends::read_error;
use crate::error::CliError;
use crate::note;
use logbus_client::Stall;
use logbus_model::Warning;

/// A shorter stall, such as a leader election, is not reported.
const WARN_AFTER: Duration = Duration::from_secs(2);

/// Decides after each poll what a stall means.
pub(crate) struct Stalls {
    /// How long a bounded read waits. `None` for a read without an end.
    timeout: Option<Duration>,
    /// The error that was last reported.
    reported: Option<String>,
}

impl Stalls {
    pub const fn new(timeout: Option<Duration>) -> Stalls {
        Stalls { timeout, reported: None }
    }

    /// Warns about a stall, or fails. `waited` is the time since any partition returned records, so that the readable
    /// partitions are read first.
    pub fn check(
        &mut self,
        stall: Option<&Stall>,
        waited: Duration,
        progress: &indicatif::ProgressBar,
    ) -> Result<(), CliError> {
        let Some(Stall { since, error }) = stall else {
            self.reported = None;
            return Ok(());
        };
        if self.timeout.is_some_and(|timeout| since.elapsed().min(waited) >= timeout) {
            return Err(read_error(error.clone()));
        }

        let text = error.to_string();
        if since.elapsed() >= WARN_AFTER && self.reported.as_ref() != Some(&text) {
            let error = read_error(error.clone());
            progress.suspend(|| {
                note::warning(&Warning::retry(format!("{}; retrying", error.to_string().trim_end_matches('.'))));

                // A bounded read prints the hint when it fails.
                if self.timeout.is_none() {
                    for line in error.lines().iter().skip(1) {
                        note!("{line}");
                    }
                }
            });
            self.reported = Some(text);
        }
        Ok(())
    }
}
