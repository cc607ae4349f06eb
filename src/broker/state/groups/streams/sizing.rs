//! The choices that a topology leaves open when its internal topics get their partition counts.

use logbus_model::SortRows as _;
use logbus_model::java_string_hash;
use logbus_wire::records::streams_group::Subtopology;

/// The rules by which internal topics are sized. They differ only for some topologies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sizing {
    /// Kafka's rules (`RepartitionTopics`, `CopartitionedTopicsEnforcer`). It accepts no other partition counts.
    Kafka,
    /// The rules of logbus up to 0.3.0, whose topics must stay valid.
    UpstreamFirst,
}

impl Sizing {
    /// Orders subtopologies that are sorted by ID, as Kafka Streams sends them. Kafka keeps them in a `HashMap`.
    pub(super) fn order(self, subs: &[Subtopology]) -> Vec<&Subtopology> {
        let mut ordered: Vec<_> = subs.iter().collect();
        if self == Sizing::Kafka {
            // The table starts with 16 buckets, and doubles when it is more than three quarters full.
            let buckets = (subs.len() * 4).div_ceil(3).next_power_of_two().max(16);
            ordered.sort_rows_by_key(|sub| {
                let hash = java_string_hash(&sub.subtopology_id).cast_unsigned();
                (hash ^ (hash >> 16)) as usize % buckets
            });
        }
        ordered
    }

    /// Returns the pass in which `subs[at]` is visited, if the visit `after` sized its first input. A visit is a pass
    /// and an index.
    pub(super) fn pass(self, subs: &[&Subtopology], at: usize, after: (usize, usize)) -> usize {
        match self {
            Sizing::Kafka => after.0 + usize::from(at < after.1),
            // Shorter IDs come first, which gives the numeric order.
            Sizing::UpstreamFirst => subs[at].subtopology_id.len(),
        }
    }
}
