//! The steps of opening a connection, and the time that each took.

use std::fmt;
use std::time::{Duration, Instant};

use crate::ClientError;

/// A step of opening a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SetupStep {
    /// Resolving the host name.
    #[default]
    Dns,
    /// Opening the socket, directly or through a tunnel.
    Tcp,
    /// The TLS handshake.
    Tls,
    /// The first request.
    ApiVersions,
    /// Authentication, including the time to get a token or a ticket.
    Sasl,
}

impl fmt::Display for SetupStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SetupStep::Dns => "DNS",
            SetupStep::Tcp => "TCP",
            SetupStep::Tls => "TLS",
            SetupStep::ApiVersions => "ApiVersions",
            SetupStep::Sasl => "SASL",
        })
    }
}

/// A stopwatch for the steps of one attempt to connect.
#[derive(Debug, Default)]
pub struct SetupSteps {
    latest: SetupStep,
    /// The start of the latest step, while it is running.
    started: Option<Instant>,
    times: Vec<(SetupStep, Duration)>,
}

impl SetupSteps {
    pub(super) fn start(&mut self, step: SetupStep) {
        self.stop();
        self.latest = step;
        self.started = Some(Instant::now());
    }

    pub(super) fn stop(&mut self) {
        if let Some(started) = self.started.take() {
            self.times.push((self.latest, started.elapsed()));
        }
    }

    /// Returns the time that a step took, which is zero if it did not run.
    pub fn time_of(&self, step: SetupStep) -> Duration {
        self.times.iter().filter(|(other, _)| *other == step).map(|(_, time)| *time).sum()
    }

    /// Returns the time of all steps together.
    pub(crate) fn total_time(&self) -> Duration {
        self.times.iter().map(|(_, time)| *time).sum()
    }

    /// Returns the step that caused the attempt's error.
    pub const fn failed_step(&self, error: &ClientError) -> SetupStep {
        match error {
            // A rejected client certificate shows only in the response to the first request.
            ClientError::Tls { .. } => SetupStep::Tls,
            _ => self.latest,
        }
    }
}
