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
    /// Whether the group rebalances, and its history has commits only for other topics.
    pub(crate) is_dormant: bool,
}

/// How a group's members subscribe to a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Subscription {
    /// No member is known to subscribe to it.
    #[default]
    None,
    /// A member does. Older recordings have a second name for this.
    #[serde(alias = "dedicated")]
    Shared,
    /// No member does, and the offsets topic shows that its consumer left without a replacement.
    Abandoned,
}

impl Subscription {
    /// Classifies a topic by the topics of each member.
    pub fn of<'a>(topic: &str, members: impl IntoIterator<Item = &'a [String]>) -> Subscription {
        let is_read = members.into_iter().flatten().any(|name| name == topic);
        if is_read { Subscription::Shared } else { Subscription::None }
    }

    /// Returns whether a member subscribes to the topic.
    pub(crate) const fn is_current(self) -> bool {
        matches!(self, Subscription::Shared)
    }
}

/// What has become of a topic's consumers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Readers {
    #[default]
    Unseen,
    Present {
        usual_members: usize,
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
            // Kafka hides the subscriptions during a rebalance, so the commits have to do.
            (None, Readers::Unseen) if group.is_dormant && subscription == Subscription::None => {
                Readers::Unsubscribed { is_final: false }
            }
            (None, _) => self,
            (Some(true), _) => Readers::Present { usual_members: group.usual_members },
            (_, Readers::Unseen | Readers::Unsubscribed { is_final: false }) => match subscription {
                Subscription::Abandoned => Readers::Abandoned,
                _ => Readers::Unsubscribed { is_final: has_history },
            },
            (_, Readers::Missing { since, .. }) if at - since > DEPLOYMENT_MS => Readers::Abandoned,
            (_, Readers::Present { usual_members } | Readers::Missing { usual_members, .. })
                if group.members >= usual_members =>
            {
                Readers::Unsubscribed { is_final: true }
            }
            (_, Readers::Present { usual_members }) => Readers::Missing { usual_members, since: at },
            (_, Readers::Missing { .. } | Readers::Abandoned | Readers::Unsubscribed { .. }) => self,
        }
    }

    pub(crate) const fn have_stopped(self) -> bool {
        matches!(self, Readers::Missing { .. } | Readers::Abandoned)
    }
}
