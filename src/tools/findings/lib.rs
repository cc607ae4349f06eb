//! The verdicts on a cluster. `health`, `lag`, `top`, the console, REST, metrics and runbooks all get them here.
//!
//! `ops` measures, and this crate turns the measurements into [`Finding`]s: one for each cause, with a stable ID. The
//! rules are pure, and [`Snapshot::findings`] applies all of them. [`inspect`] fills that [`Snapshot`] from one sample,
//! and `watch` from its polls. [`checks`] derives the health checks from the findings, [`Overall`] gives every exit
//! code and status, and [`wait`] has the conditions that scripts wait for.
//!
//! | Module | Rules for |
//! |---|---|
//! | [`cluster`] | The controller, brokers, disks and partitions |
//! | [`group`] | Groups, from the assessments of their partitions, and the reason why one is behind |
//! | [`group_lag`] | The limits in records |
//! | [`explanation`] | One group in detail: its rebalances and its stuck partitions |
//! | [`connectors`] | Kafka Connect |
//! | [`forecasts`] | Disks that will be full, and unread records that retention will delete |
//! | `overtaking` | Consumers that a short retention keeps overtaking |
//! | [`uploads`] | Tiered topics whose uploads are behind |
//! | [`remote_metadata`] | Remote records that the metadata topic does not locate |
//! | `corrupt_segments` | Replicas in which a logbus broker has detected corruption |
//! | `remote_objects` | Objects that a logbus broker cannot read or delete, or that belong to no log |
//! | [`notices`] | Records that a logbus broker has lost or set aside |
//! | [`rewinds`] | End offsets that went backward |
//! | [`survey`] | The costly facts, such as latency and transactions |
//! | [`probe`] | The test records of `--probe` |
//! | [`diagnosis`] | What clients feel: wrong addresses, slow brokers, blocked producers, retention and compaction |

mod check;
pub mod checks;
pub mod cluster;
pub mod connectors;
mod corrupt_segments;
mod coverage;
pub mod declarations;
pub mod diagnosis;
mod evaluation;
pub mod explanation;
mod finding;
pub mod forecasts;
pub mod group;
pub mod group_check;
pub mod group_lag;
mod group_loss;
mod id;
mod inspect;
pub mod notices;
mod overall;
mod overtaking;
pub mod probe;
mod reading;
pub mod remote_metadata;
mod remote_objects;
mod report;
pub mod rewinds;
pub mod snapshot;
pub mod survey;
pub mod uploads;
pub mod wait;

pub use check::{Check, Completeness};
pub use evaluation::Evaluation;
pub use finding::{Evidence, Finding, Impact, Outage, Severity, is_command};
pub use group::{Condition, GroupVerdict};
pub use id::{CheckId, FindingId, Kind, Subject};
pub use inspect::{
    GROUP_SAMPLE, GroupEvidence, Groups, Options, Sample, Suspect, fetch_influences, fetch_notices, inspect,
    take_survey,
};
pub use overall::{Overall, Unknown, UnknownKind};
pub use report::Report;
pub use snapshot::Snapshot;
pub use wait::HealthPoller;
