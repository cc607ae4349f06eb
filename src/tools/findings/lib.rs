//! The diagnosis of a cluster. `health`, `lag`, `top`, the console, REST, metrics and runbooks all get it here.
//!
//! `watch` collects a [`Snapshot`], and [`Snapshot::evaluate`] applies the table in `rules` to it. A rule is a pure
//! function in its own file. It returns its [`Finding`]s, the subjects that it has cleared, and what it could not see.
//! The checks, the [`Overall`] level and the end of an alert follow from that. [`collect`] fetches the costly evidence
//! that rules need, and a [`Fix`] is the change that ends a problem.

mod check;
pub mod cluster;
pub mod collect;
pub mod connectors;
pub mod declarations;
mod evaluation;
mod finding;
mod fix;
pub mod followed;
pub mod forecasts;
pub mod group;
mod id;
pub mod influences;
mod next;
pub mod notices;
mod overall;
pub mod probe;
mod reading;
mod rule;
mod rules;
mod scope;
pub mod snapshot;
pub mod survey;
mod thresholds;
mod unknown;
mod unseen;

pub use check::Check;
pub use collect::DiskContent;
pub use evaluation::Evaluation;
pub use finding::{Evidence, Finding, Impact, Outage, Severity, Since};
pub use fix::Fix;
pub use group::{Condition, GroupVerdict};
pub use id::{FindingId, Subject};
pub use next::{Next, Piece};
pub use overall::Overall;
pub use rule::Need;
pub use rules::{BlockedProducer, CheckId, Kind, SlowBroker, TopicStorage};
pub use rules::{Rewind, UploadBacklog, degraded_quorum};
pub use scope::Scope;
pub use snapshot::Snapshot;
pub use thresholds::{LatencyLimit, Reach, Thresholds};
pub use unknown::{Gap, Unknown, UnknownKind};
