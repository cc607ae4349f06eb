//! The lag that could not be measured.

use std::collections::BTreeSet;

use super::{Check, Facts, Level};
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
    has_outage: bool,
    /// Whether ACLs hide groups or topics.
    is_partial_view: bool,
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

    /// Returns a check of the measured lags, which passes only if they are all that there are.
    pub fn qualify(&self, mut check: Check) -> Check {
        if self.has_outage && check.level == Level::Ok {
            check.mark_incomplete();
        }
        qualify_lag(&mut check, &self.gaps);
        if self.is_partial_view && check.level == Level::Ok {
            (check.level, check.value, check.detail) = (Level::Unknown, None, "ok for the visible groups".to_owned());
        }
        check
    }
}

/// Marks the lag check as incomplete. A lower bound can prove that a limit is exceeded, but not that it is met.
fn qualify_lag(check: &mut Check, gaps: &LagGaps) {
    let unknown = match (gaps.has_unlisted, gaps.incomplete.first(), gaps.incomplete.len()) {
        (true, ..) => "some groups".to_owned(),
        (false, None, _) => return,
        (false, Some(group), 1) => group.clone(),
        (false, Some(group), n) => format!("{group} and {} more", n - 1),
    };
    if matches!(check.level, Level::Fail | Level::Warn) {
        check.detail = format!("{}; this is a lower bound, because the lag of {unknown} is unknown", check.detail);
    } else {
        (check.level, check.value, check.detail) = (Level::Unknown, None, format!("the lag of {unknown} is unknown"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::CheckId;

    #[test]
    fn an_incomplete_lag_can_fail_but_cannot_pass() {
        let qualified = |level| {
            let mut check = Check { level, value: Some(18.0), limit: 9.0, ..Check::unknown(CheckId::Lag, "g on t") };
            qualify_lag(&mut check, &LagGaps { incomplete: ["g".to_owned()].into(), ..LagGaps::default() });
            (check.level, check.value)
        };
        assert_eq!(qualified(Level::Ok), (Level::Unknown, None));
        assert_eq!(qualified(Level::Fail), (Level::Fail, Some(18.0)));
    }
}
