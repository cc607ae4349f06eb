//! Alerts: one message when a finding has lasted for the delay, and one when it has ended.
//!
//! The admin daemon passes its snapshot to one [`Alerter`] per cluster. This crate has no rules about a cluster's
//! health: an alert ends when the rule of its finding has cleared its subject.
//! Only `alerter` and `receiver` do I/O or read the clock.
//!
//! | Module | Decides |
//! |---|---|
//! | `sorted` | Which findings of an evaluation start an alert, and which are effects of an outage |
//! | `cause` | Which findings are stages of one incident |
//! | `tracker` | When an alert fires and resolves |
//! | `route`, `mute` | Which receivers get it, and when |
//! | `outbox` | The order of deliveries, their retries and their limits |
//! | `state` | All of these together, and the file that keeps them |
//! | `format` | The body of each request |

mod alerter;
mod cause;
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
mod sorted;
mod state;
mod tracker;

pub use alerter::{Alerter, Config};
pub use format::Format;
pub use mute::{Mute, MutedSubject};
pub use outbox::Counts;
pub use receiver::{Pace, Receiver};
pub use report::{AlertRow, DeliveryRow, Phase, ReceiverRow, Report};
pub use route::{FindingPattern, Route};
