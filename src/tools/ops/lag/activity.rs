//! The evidence about a group that its offsets do not give, in the form that pollers pass on and recordings store.

use serde::{Deserialize, Serialize};

use crate::groups::{Deliveries, DescribedGroup};
use logbus_lag::{Commits, Jump, LastRun, Logged, ReadError, RebalanceLoop, Subscription, is_rebalancing};

/// Evidence about a group on one partition that its offsets do not give. The default is no evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Activity {
    /// Whether the group has no protocol type. Its consumers use `assign()`, so they never appear as members.
    pub is_standalone: bool,
    /// Whether the last member has left and no consumer has committed since. An offset reset does not count.
    pub members_left: bool,
    /// Whether the group is rebalancing right now.
    pub is_rebalancing: bool,
    /// The rebalance loop that the group is in.
    pub rebalance_loop: Option<RebalanceLoop>,
    /// The recent commits for the partition, if the offsets topic could be read.
    pub commits: Option<Commits>,
    /// The deliveries of a share group, if the partition's leader reports them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deliveries: Option<Deliveries>,
    /// The records produced per second before the first poll, according to their timestamps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_rate: Option<f64>,
    /// A recent commit that has jumped from an offset which is now deleted. Only the first poll looks for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jump: Option<Jump>,
    /// The reason why the offsets topic could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_error: Option<ReadError>,
    /// This and the following are the fields of [`Logged`] with the same names.
    pub subscription: Subscription,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub covered_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run: Option<LastRun>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resumed_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_record_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_period_ms: Option<i64>,
}

impl Activity {
    /// Returns the same evidence, updated with the group's current state and members.
    #[must_use]
    fn in_state_of(self, group: &DescribedGroup) -> Activity {
        let is_empty = group.members.is_empty();
        let is_standalone = is_empty && group.protocol_type.is_empty();
        // Only members can consume for a share group.
        let members_left = is_empty && (group.is_share() || self.members_left && !is_standalone);
        Activity { is_standalone, members_left, is_rebalancing: is_rebalancing(&group.state), ..self }
    }

    /// Like [`Activity::in_state_of`], and also with the subscription of `topic`.
    #[must_use]
    pub fn on_topic_of(self, group: &DescribedGroup, topic: &str) -> Activity {
        let subscription = match Subscription::of(topic, group.members.iter().map(|member| &*member.subscribed)) {
            Subscription::None if self.subscription == Subscription::Abandoned => Subscription::Abandoned,
            current => current,
        };
        Activity { subscription, ..self.in_state_of(group) }
    }

    /// Returns the evidence that remains after the group has committed a new offset.
    #[must_use]
    pub fn after_commit(mut self) -> Activity {
        // One commit may be an offset reset, so it does not show that a consumer is back.
        if let Some(commits) = &mut self.commits {
            (commits.unchanged_ms, commits.silent_ms) = (0, 0);
        }
        Activity { new_record_ms: None, ..self }
    }

    /// Returns the evidence after `ms` more without a new offset.
    #[must_use]
    pub fn aged(mut self, ms: i64) -> Activity {
        let unchanged_ms = self.commits.as_mut().map(|commits| &mut commits.unchanged_ms);
        let rejoin_ms = self.rebalance_loop.as_mut().map(|found| &mut found.previous_rejoin_ms);
        let jump_ms = self.jump.as_mut().map(|jump| &mut jump.began_ms);
        let run_ms = self.last_run.iter_mut().flat_map(|run| [&mut run.started_ms, &mut run.seen_ms]);
        let others = [self.covered_ms.as_mut(), self.resumed_ms.as_mut(), self.new_record_ms.as_mut()];
        for age in [unchanged_ms, rejoin_ms, jump_ms].into_iter().chain(others).flatten().chain(run_ms) {
            *age = age.saturating_add(ms.max(0));
        }
        self
    }
}

impl From<Logged> for Activity {
    fn from(logged: Logged) -> Activity {
        Activity {
            is_standalone: logged.is_standalone,
            members_left: logged.members_left,
            rebalance_loop: logged.rebalance_loop,
            commits: logged.commits,
            subscription: logged.subscription,
            covered_ms: logged.covered_ms,
            last_run: logged.last_run,
            resumed_ms: logged.resumed_ms,
            new_record_ms: logged.new_record_ms,
            job_period_ms: logged.job_period_ms,
            ..Activity::default()
        }
    }
}

impl From<Activity> for Logged {
    fn from(activity: Activity) -> Logged {
        Logged {
            is_standalone: activity.is_standalone,
            members_left: activity.members_left,
            rebalance_loop: activity.rebalance_loop,
            commits: activity.commits,
            subscription: activity.subscription,
            covered_ms: activity.covered_ms,
            last_run: activity.last_run,
            resumed_ms: activity.resumed_ms,
            new_record_ms: activity.new_record_ms,
            job_period_ms: activity.job_period_ms,
        }
    }
}
