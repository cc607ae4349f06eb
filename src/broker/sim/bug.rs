//! Bugs that tests inject to prove that the simulator detects them.

/// An injected bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// A new follower truncates its log to its high watermark and trusts the rest (KAFKA-1211, before KIP-101).
    #[cfg(test)]
    TruncateToHighWatermark,
    /// A leader acknowledges records before they are replicated.
    #[cfg(test)]
    AnswerBeforeCommit,
    /// A leader appends a duplicate batch (Redpanda #3039).
    #[cfg(test)]
    NoDuplicateCheck,
    /// The controller responds before its records are committed.
    #[cfg(test)]
    ControllerAnswersEarly,
    /// A replica that lost its unsynced records in a crash reports a clean shutdown (KAFKA-15375).
    #[cfg(test)]
    TrustedShutdown,
    /// The controller accepts AlterPartition requests with stale partition, leader or broker epochs (before KIP-497 and
    /// KIP-903).
    #[cfg(test)]
    NoEpochCheck,
    /// A restart loses the end offset of a log that retention has emptied.
    #[cfg(test)]
    EndForgotten,
    /// A new leader reports an end offset to consumers before it knows the high watermark (before KIP-207).
    #[cfg(test)]
    EndNotKnown,
    /// The controller adds a replica to the ISR although its log directory is offline.
    #[cfg(test)]
    NoDirectoryCheck,
    /// A broker neither reports a failed log directory nor exits.
    #[cfg(test)]
    SilentDiskFailure,
    /// A replica deletes a local segment whose copy has only started.
    #[cfg(test)]
    StartedCopyTrusted,
    /// Retention by size counts the records that are in both tiers twice.
    #[cfg(test)]
    BothTiersCounted,
    /// Remote segments are used without a check of their leader epochs.
    #[cfg(test)]
    SegmentEpochsIgnored,
    /// A broker reads and applies retention before it has loaded the metadata of the remote segments.
    #[cfg(test)]
    UnloadedMetadataTrusted,
    /// A leader records the deletion of a remote segment, but leaves its objects in the bucket.
    #[cfg(test)]
    ObjectsLeft,
    /// A follower whose offset is out of range restarts at the leader's local log start offset.
    #[cfg(test)]
    StartOverAtLocalStart,
    /// A leader refers a follower to the bucket, although it has no segment that the follower can start after.
    #[cfg(test)]
    FollowerStranded,
}

impl Bug {
    pub(super) const fn admits_offline_replicas(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::NoDirectoryCheck);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn hides_disk_failures(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::SilentDiskFailure);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn truncates_to_high_watermark(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::TruncateToHighWatermark);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn acks_before_commit(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::AnswerBeforeCommit);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn appends_duplicates(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::NoDuplicateCheck);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn controller_responds_early(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::ControllerAnswersEarly);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn claims_clean_shutdown(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::TrustedShutdown);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn reports_unknown_end_offset(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::EndNotKnown);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn forgets_ends(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::EndForgotten);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn accepts_stale_isr_changes(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::NoEpochCheck);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn trusts_started_copies(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::StartedCopyTrusted);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn counts_both_tiers(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::BothTiersCounted);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn ignores_segment_epochs(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::SegmentEpochsIgnored);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn trusts_unloaded_metadata(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::UnloadedMetadataTrusted);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn strands_followers(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::FollowerStranded);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn leaves_objects(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::ObjectsLeft);
        #[cfg(not(test))]
        false
    }

    pub(super) const fn starts_over_at_local_start(self) -> bool {
        #[cfg(test)]
        return matches!(self, Bug::StartOverAtLocalStart);
        #[cfg(not(test))]
        false
    }
}
