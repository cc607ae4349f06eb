//! Distinguishes a topic that a group has left from one whose consumer has stopped. In both, no member reads it any more.

/// A member that joins within this time of another's departure may be its replacement.
pub(crate) const DEPLOYMENT_MS: i64 = 10 * 60_000;

/// What a poll shows of a topic's consumers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Membership {
    pub(crate) members: usize,
    /// The number of members outside of deployments.
    pub(crate) usual_members: usize,
    /// Whether the topic has a member. `None` while the assignment is not final or not known.
    pub(crate) reads_topic: Option<bool>,
}

/// How a group's members subscribe to a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Subscription {
    /// No member is known to subscribe to it.
    #[default]
    None,
    /// A member does.
    Shared,
    /// A member subscribes to nothing else, and another does not subscribe to it. So that one cannot replace the first.
    Dedicated,
    /// No member does, and the offsets topic shows that its consumer left without a replacement.
    Abandoned,
}

impl Subscription {
    /// Classifies a topic by the topics of each member.
    pub fn of<'a>(topic: &str, members: impl IntoIterator<Item = &'a [String]>) -> Subscription {
        let mut is_read = false;
        let mut has_own = false;
        let mut has_other = false;
        for topics in members {
            let reads = topics.iter().any(|name| name == topic);
            is_read |= reads;
            has_own |= reads && topics.len() == 1;
            has_other |= !reads && !topics.is_empty();
        }
        match (is_read, has_own && has_other) {
            (false, _) => Subscription::None,
            (true, false) => Subscription::Shared,
            (true, true) => Subscription::Dedicated,
        }
    }

    /// Returns whether a member subscribes to the topic.
    pub const fn is_current(self) -> bool {
        matches!(self, Subscription::Shared | Subscription::Dedicated)
    }
}

/// What has become of a topic's consumers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Readers {
    #[default]
    Unseen,
    Present {
        usual_members: usize,
        is_dedicated: bool,
    },
    /// They are gone, and the group has fewer members than before.
    Missing {
        usual_members: usize,
        since: i64,
    },
    /// They are gone, and nothing has replaced them.
    Abandoned,
    /// The group runs without the topic. If that was so at the first poll, the first scan of the offsets topic may yet
    /// show why. Later scans know less, because they begin later.
    Unsubscribed {
        is_final: bool,
    },
}

impl Readers {
    pub(crate) fn after(self, group: Membership, subscription: Subscription, has_history: bool, at: i64) -> Readers {
        match (group.reads_topic, self) {
            (None, _) => self,
            (Some(true), _) => {
                // Subscriptions are polled less often than assignments.
                let was_dedicated = matches!(self, Readers::Present { is_dedicated: true, .. });
                let is_dedicated =
                    if subscription.is_current() { subscription == Subscription::Dedicated } else { was_dedicated };
                Readers::Present { usual_members: group.usual_members, is_dedicated }
            }
            (_, Readers::Unseen | Readers::Unsubscribed { is_final: false }) => match subscription {
                Subscription::Abandoned => Readers::Abandoned,
                _ => Readers::Unsubscribed { is_final: has_history },
            },
            (_, Readers::Present { is_dedicated: true, .. }) => Readers::Abandoned,
            (_, Readers::Missing { since, .. }) if at - since > DEPLOYMENT_MS => Readers::Abandoned,
            (_, Readers::Present { usual_members, .. } | Readers::Missing { usual_members, .. })
                if group.members >= usual_members =>
            {
                Readers::Unsubscribed { is_final: true }
            }
            (_, Readers::Present { usual_members, .. }) => Readers::Missing { usual_members, since: at },
            (_, Readers::Missing { .. } | Readers::Abandoned | Readers::Unsubscribed { .. }) => self,
        }
    }

    pub(crate) const fn have_stopped(self) -> bool {
        matches!(self, Readers::Missing { .. } | Readers::Abandoned)
    }
}
