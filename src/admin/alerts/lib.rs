//! Alerts: one message when a finding has lasted for the delay, and one when it has ended.
//!
//! The admin daemon passes its findings to one [`Alerter`] per cluster. This crate has no rules about a cluster's
//! health. Only `alerter` and `receiver` do I/O or read the clock.
//!
//! | Module | Decides |
//! |---|---|
//! | `evidence` | Which findings are current, and whether a missing one has really ended |
//! | `cause` | Which findings are stages of one incident |
//! | `tracker` | When an alert fires and resolves |
//! | `route`, `mute` | Which receivers get it, and when |
//! | `outbox` | The order of deliveries, their retries and their limits |
//! | `state` | All of these together, and the file that keeps them |
//! | `format` | The body of each request |

mod alerter;
mod cause;
mod evidence;
mod format;
mod held_back;
mod mute;
mod outbox;
mod problem;
mod receiver;
mod report;
mod route;
#[cfg(test)]
mod simulation;
mod state;
mod tracker;

pub use alerter::{Alerter, Config};
pub use format::Format;
pub use mute::{Mute, MutedSubject};
pub use outbox::Counts;
pub use receiver::{Pace, Receiver};
pub use report::{AlertRow, DeliveryRow, Phase, ReceiverRow, Report};
pub use route::{FindingPattern, Route};
