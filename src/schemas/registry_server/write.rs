//! The steps of a request that may write, without I/O.
//!
//! All nodes append as one idempotent producer, with the sequence number that follows the log as they have read it. The
//! broker thus stores only one of the batches that were decided on the same state. It may report success for the others
//! too, as duplicates, so only reading the log back shows who won.

use bytes::Bytes;

use crate::Response;
use crate::api::Decision;
use crate::replica::{Receipt, Replica};
use logbus_model::TimestampMs;

/// The next thing to do for a request.
#[derive(Debug)]
pub(crate) enum Step {
    Respond(Response),
    /// Append this batch, catch up with the log whatever the outcome, and take the next step.
    Append(Bytes),
}

/// The appends that a request has tried, each with the response that it would justify.
#[derive(Debug, Default)]
pub(crate) struct Attempts(Vec<(Receipt, Response)>);

impl Attempts {
    /// Returns the response of an attempt that is in the log. Otherwise decides the request on the replica's state.
    pub fn step(&mut self, replica: &Replica, now: TimestampMs, decide: impl FnOnce() -> Decision) -> Step {
        if let Some((_, response)) = self.0.iter().find(|(receipt, _)| replica.contains(*receipt)) {
            return Step::Respond(response.clone());
        }
        let Decision { response, changes } = decide();
        if changes.is_empty() {
            return Step::Respond(response);
        }
        match replica.prepare(&changes, now) {
            Ok((batch, receipt)) => {
                self.0.push((receipt, response));
                Step::Append(batch)
            }
            Err(error) => Step::Respond(error.into()),
        }
    }
}
