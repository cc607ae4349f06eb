//! The reasons why a partition's offsets are unavailable.

use logbus_lag::Outage;
use logbus_model::ErrorCode;

/// A reason that verdicts depend on. JSON output and recordings store it as [`Unavailable::name`], so the names are a
/// data format and never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    Deleted,
    NoLeader,
    LeaderUnreachable,
    /// The leader does not respond to this client, but is not down.
    LeaderUnreachableFromHere,
    Denied,
}

impl Unavailable {
    pub(super) const fn of(code: ErrorCode) -> Option<Unavailable> {
        Some(match code {
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => Unavailable::Deleted,
            ErrorCode::LeaderNotAvailable => Unavailable::NoLeader,
            ErrorCode::BrokerNotAvailable => Unavailable::LeaderUnreachable,
            ErrorCode::TopicAuthorizationFailed => Unavailable::Denied,
            _ => return None,
        })
    }

    /// Returns the reason as the lag rules know it.
    pub const fn outage(self) -> Outage {
        match self {
            Unavailable::Deleted => Outage::Deleted,
            Unavailable::NoLeader => Outage::NoLeader,
            Unavailable::LeaderUnreachable => Outage::LeaderUnreachable,
            Unavailable::LeaderUnreachableFromHere | Unavailable::Denied => Outage::Other,
        }
    }

    /// Returns the stored form.
    pub const fn name(self) -> &'static str {
        match self {
            Unavailable::Deleted => "deleted",
            Unavailable::NoLeader => "no leader",
            Unavailable::LeaderUnreachable => "leader does not answer",
            Unavailable::LeaderUnreachableFromHere => "leader is unreachable from this machine",
            Unavailable::Denied => "not allowed",
        }
    }

    /// Decodes the stored form.
    pub fn parse(name: &str) -> Option<Unavailable> {
        let all = [
            Unavailable::Deleted,
            Unavailable::NoLeader,
            Unavailable::LeaderUnreachable,
            Unavailable::LeaderUnreachableFromHere,
            Unavailable::Denied,
        ];
        all.into_iter().find(|reason| reason.name() == name)
    }
}
