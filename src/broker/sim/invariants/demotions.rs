//! A demotion makes nothing worse: it applies to one broker at a time, and never takes an ISR below its minimum.

use super::super::controller::TOPIC;
use super::super::message::PartIndex;
use super::{Violation, Violations};
use logbus_state::metadata::MetadataImage;

/// Checks and counts demotions.
#[derive(Debug, Default)]
pub struct Demotions {
    /// The number of demotions.
    pub demoted: u64,
    /// The number of ISRs that leaders have proposed without a demoted follower.
    pub shrunk: u64,
    /// The number of demotions that ended after a probation.
    pub restored: u64,
    pub(super) found: Violations,
}

impl Demotions {
    /// Checks one review, given the images before and after it.
    pub(crate) fn reviewed(&mut self, before: &MetadataImage, after: &MetadataImage) {
        for (old, new) in before.brokers().zip(after.brokers()) {
            self.demoted += u64::from(old.demotion.is_none() && new.demotion.is_some());
            self.restored += u64::from(old.demotion.is_some() && new.demotion.is_none());
        }

        let demoted = after.brokers().filter(|broker| broker.is_active() && broker.demotion.is_some());
        let ids = Vec::from_iter(demoted.map(|broker| broker.id.get()));
        if ids.len() > 1 {
            let what = format!("brokers {ids:?} are demoted");
            self.found.push(Violation { rule: "at most one broker is demoted", what });
        }

        // Only leaders shrink an ISR for a demotion.
        let (Some(old), Some(new)) = (before.topic(TOPIC), after.topic(TOPIC)) else { return };
        for ((part, old), (_, new)) in old.iter().zip(new.iter()) {
            self.check_isr(part as PartIndex, new.isr.len(), old.isr.len());
        }
    }

    /// Checks the size of an ISR that a leader proposes without its demoted followers.
    pub(crate) fn proposed(&mut self, part: PartIndex, size: usize, min_isr: usize) {
        self.shrunk += 1;
        self.check_isr(part, size, min_isr);
    }

    fn check_isr(&mut self, part: PartIndex, size: usize, min: usize) {
        if size < min {
            let what = format!("the ISR of partition {part} shrinks to {size} replicas, and must keep {min}");
            self.found.push(Violation { rule: "a demotion keeps the minimum ISR", what });
        }
    }
}
