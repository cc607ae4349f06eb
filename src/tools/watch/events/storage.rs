//! Events for the start and the end of findings about disks, retention and uploads.

use std::collections::BTreeMap;

use super::debounce::{Debounced, Hold};
use super::{Batch, PROBLEM_HOLD_MS, RECOVERY_HOLD_MS};
use logbus_findings::{Evaluation, FindingId, Kind};
use logbus_model::CollectRows as _;

/// Time after which a finding that has ended is forgotten.
const FORGET_AFTER_MS: i64 = 3_600_000;

/// Whether each finding is reported, and when it was last seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Storage(BTreeMap<FindingId, (Debounced<bool>, i64)>);

impl Storage {
    pub(super) fn update(&mut self, evaluation: &Evaluation, batch: &mut Batch) {
        let current = evaluation.findings.iter().filter(|finding| finding.is_current);
        let current: BTreeMap<_, _> = current.map(|finding| (&finding.id, finding)).to_map();
        for id in current.keys().filter(|id| end_of(id).is_some()) {
            self.0.entry((*id).clone()).or_default().1 = batch.at;
        }

        let mut started = Vec::new();
        let mut ended = Vec::new();
        for (id, (state, _)) in &mut self.0 {
            let of_subject = |kind| current.get(&FindingId { kind, subject: id.subject.clone() });
            // A full disk stops growing, and lost records no longer expire. Neither is good news.
            let has_filled = id.kind == Kind::DiskFilling && of_subject(Kind::DiskFull).is_some();
            let loss = if id.kind == Kind::UnreadExpiring { of_subject(Kind::UnreadDeleted) } else { None };

            if let Some(finding) = of_subject(id.kind) {
                let change = state.observe(true, batch.at, Hold::Worse(PROBLEM_HOLD_MS));
                started.extend(change.map(|_| (id.to_string(), finding.to_string())));
            } else if let Some(loss) = loss {
                let change = state.observe(false, batch.at, Hold::Other(PROBLEM_HOLD_MS));
                started.extend(change.map(|_| (id.to_string(), loss.cause.clone())));
            } else if evaluation.clears(id) && !has_filled {
                let change = state.observe(false, batch.at, Hold::Other(RECOVERY_HOLD_MS));
                ended.extend(change.zip(end_of(id)).map(|(change, text)| (id.to_string(), change.dated(text))));
            } else {
                state.interrupt();
            }
        }

        let known = std::mem::take(&mut self.0).into_iter();
        self.0 = known.filter(|(_, (_, seen_at))| batch.at - *seen_at < FORGET_AFTER_MS).to_map();
        batch.push_many(true, "problems began", started);
        batch.push_many(false, "problems ended", ended);
    }
}

/// Describes the end of a finding, or returns `None` for the kinds that other modules report.
fn end_of(FindingId { kind, subject }: &FindingId) -> Option<String> {
    Some(match kind {
        Kind::LogDirOffline => format!("all log directories of broker {subject} are online"),
        Kind::RecordsLost => format!("the loss in {subject} is no longer reported"),
        Kind::RecordsSetAside => format!("broker {subject} no longer reports records that were set aside"),
        Kind::SegmentCorrupt => format!("no replica of {subject} is reported as corrupt any more"),
        Kind::BucketNotShared => "all brokers find the cluster's segments in the bucket".to_owned(),
        Kind::BucketUnreachable => "all brokers reach the bucket".to_owned(),
        Kind::RemoteSegmentUnreadable => "no remote segment is reported as unreadable any more".to_owned(),
        Kind::RemoteDeletionOverdue => "no deletion of remote segments is overdue any more".to_owned(),
        Kind::RemoteSegmentsOrphaned => "no orphaned remote segments are reported any more".to_owned(),
        Kind::DiskFull => format!("the disk usage of broker {subject} is below the limit"),
        Kind::DiskFilling => format!("no disk of broker {subject} is forecast to fill up any more"),
        Kind::UnreadExpiring => format!("group {subject} is no longer forecast to lose records"),
        Kind::UploadsFailing => "uploads to remote storage no longer fail".to_owned(),
        Kind::UploadsNotStarting => "uploads to remote storage no longer wait for their start".to_owned(),
        Kind::UploadsSlow => "uploads to remote storage are no longer too slow".to_owned(),
        Kind::UploadsHeldBack => "no transaction holds back uploads any more".to_owned(),
        Kind::RemoteMetadataMissing => "no remote records lack their metadata any more".to_owned(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_findings::{Finding, Severity, Snapshot, Subject};

    /// Returns the events of the minute after a reported finding has gone, or given way to another kind.
    fn after(kind: Kind, subject: Subject, successor: Option<Kind>) -> Vec<(bool, String)> {
        let mut input = Snapshot::default();
        input.groups.followed.is_listing_complete = true;
        let mut evaluation = input.evaluate();
        let finding = |kind| Finding::new(kind, subject.clone(), Severity::Fail, "it came true".to_owned(), "");
        evaluation.findings.extend(successor.map(finding));

        let mut storage = Storage([(FindingId { kind, subject }, (Debounced::new(true), 0))].into());
        let mut batch = Batch { at: 0, events: Vec::new() };
        while batch.at < 60_000 {
            storage.update(&evaluation, &mut batch);
            batch.at += 5_000;
        }
        batch.events
    }

    #[test]
    fn a_forecast_that_comes_true_is_not_a_recovery() {
        let expiring = |successor| after(Kind::UnreadExpiring, Subject::Group("g".into()), successor);
        assert_eq!(expiring(Some(Kind::UnreadDeleted)), [(true, "it came true".to_owned())]);
        assert!(matches!(expiring(None)[..], [(false, _)]));
        assert!(matches!(after(Kind::DiskFilling, Subject::Broker(1), Some(Kind::DiskFull))[..], [(true, _)]));
    }
}
