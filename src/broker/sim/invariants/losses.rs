//! A broker reports a loss, or keeps a replica offline, only if a fault has really destroyed its log.

use std::collections::BTreeSet;

use super::super::message::PartIndex;
use super::Oracle;
use logbus_state::lost_data::{Decision, Loss, Placement};
use logbus_state::metadata::PartitionImage;

/// The faults that have destroyed logs, and the losses that brokers have reported.
#[derive(Debug, Default)]
pub struct Losses {
    /// The brokers whose disk was replaced.
    pub replaced_disks: BTreeSet<usize>,
    /// The brokers whose logs were deleted.
    pub deleted_logs: BTreeSet<usize>,
    /// The partition and the broker of each reported loss.
    pub reported: Vec<(PartIndex, usize)>,
}

impl Oracle {
    /// Checks a broker's decision about one of its replicas.
    pub(crate) fn check_placement(
        &mut self,
        part: PartIndex,
        broker: usize,
        state: &PartitionImage,
        decision: Decision,
    ) {
        let is_placement_justified = match decision.placement {
            Placement::Normal => !decision.reports_lost_directory,
            Placement::AwaitOtherLeader => self.losses.deleted_logs.contains(&broker),
            // One update can both bring a replica back online and elect it, so this needs no fault.
            Placement::GivenUp => true,
        };
        let is_loss_real = match decision.loss {
            None => true,
            Some(Loss::DiskGone) => self.losses.replaced_disks.contains(&broker) && self.elections.unclean > 0,
            // No fault restores an older copy, or moves a log between directories.
            Some(Loss::OlderCopy | Loss::UnfinishedMove) => false,
        };

        if decision.loss.is_some() {
            self.losses.reported.push((part, broker));
        }

        if !is_placement_justified || !is_loss_real {
            let what = format!("no fault explains {decision:?} for replica {broker} of partition {part}: {state:?}");
            self.report_violation("only a destroyed log counts as lost", what);
        }
    }
}
