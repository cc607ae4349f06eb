//! The lag that could not be measured.

use std::collections::BTreeSet;

use super::Facts;
use logbus_client::Visibility;

/// The groups that the measured lags do not fully cover.
#[derive(Clone, Debug, Default)]
pub(super) struct LagGaps {
    /// Groups whose offsets, or the log end of one of whose partitions, could not be fetched.
    pub(super) incomplete: BTreeSet<String>,
    /// Whether there may be groups that no broker listed.
    pub(super) has_unlisted: bool,
}

/// How much of the cluster the measured lags cover.
#[derive(Clone, Debug, Default)]
pub struct LagCoverage {
    gaps: LagGaps,
    /// Whether some node, or the listing of the groups, has failed.
    pub has_outage: bool,
    /// Whether ACLs hide groups or topics.
    pub is_partial_view: bool,
}

impl LagCoverage {
    pub(super) fn of(facts: &Facts, gaps: LagGaps, visibility: Visibility) -> LagCoverage {
        let has_outage = facts.lags.is_none() || !facts.evidence.is_complete();
        LagCoverage { gaps, has_outage, is_partial_view: !visibility.all_groups || !visibility.all_topics }
    }

    /// Returns whether the lag of every group is known.
    pub fn is_complete(&self) -> bool {
        !self.has_outage && !self.is_partial_view && !self.gaps.has_unlisted && self.gaps.incomplete.is_empty()
    }

    /// Names the groups whose lag could not be measured, if there are any.
    pub fn unmeasured_groups(&self) -> Option<String> {
        if self.gaps.has_unlisted {
            return Some("some groups".to_owned());
        }

        let first = self.gaps.incomplete.first()?;
        Some(match self.gaps.incomplete.len() - 1 {
            0 => first.clone(),
            more => format!("{first} and {more} more"),
        })
    }
}
