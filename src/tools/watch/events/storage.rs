//! Events for the start and the end of findings about disks, retention and uploads.

use std::collections::BTreeMap;

use super::debounce::{Debounced, Hold};
use super::{Batch, PROBLEM_HOLD_MS, RECOVERY_HOLD_MS};
use crate::findings::of_cluster;
use crate::merge::find_group;
use crate::parts::Part;
use crate::snapshot::ClusterSnapshot;
use logbus_findings::{FindingId, Kind, Subject};
use logbus_model::{CollectRows as _, format::grouped, plural};
use logbus_ops::health::Level;

/// Time after which a finding that has ended is forgotten.
const FORGET_AFTER_MS: i64 = 3_600_000;

/// Whether each finding is reported, and when it was last seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Storage(BTreeMap<FindingId, (Debounced<bool>, i64)>);

impl Storage {
    pub(super) fn update(&mut self, cluster: &ClusterSnapshot, batch: &mut Batch) {
        let found = of_cluster(cluster).into_iter().filter(|finding| end_of(&finding.id).is_some());
        let found: BTreeMap<_, _> = found.map(|finding| (finding.id.clone(), finding)).to_map();
        found.keys().for_each(|id| self.0.entry(id.clone()).or_default().1 = batch.at);
        // A full disk stops growing, which is no good news.
        let has_filled = |id: &FindingId| {
            id.kind == Kind::DiskFilling && found.contains_key(&FindingId { kind: Kind::DiskFull, ..id.clone() })
        };
        let mut started = Vec::new();
        let mut ended = Vec::new();
        for (id, (state, _)) in &mut self.0 {
            if let Some(finding) = found.get(id) {
                let change = state.observe(true, batch.at, Hold::Worse(PROBLEM_HOLD_MS));
                started.extend(change.map(|_| (id.to_string(), finding.to_string())));
            } else if let Some(loss) = loss_of(cluster, id) {
                let change = state.observe(false, batch.at, Hold::Other(PROBLEM_HOLD_MS));
                started.extend(change.map(|_| (id.to_string(), loss)));
            } else if is_measured(cluster, id) && !has_filled(id) {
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

/// Describes the loss, if a group's forecast has ended because it came true.
fn loss_of(cluster: &ClusterSnapshot, id: &FindingId) -> Option<String> {
    let Subject::Group(group) = &id.subject else { return None };
    let offsets = &find_group(&cluster.snapshot.groups, group)?.offsets;
    let lost: i64 = offsets.iter().filter_map(|offset| Some((offset.start? - offset.committed?).max(0))).sum();
    (lost > 0).then(|| format!("group {group} lost {}", plural(grouped(lost), "unread record")))
}

/// Returns whether the absence of the finding is evidence.
fn is_measured(cluster: &ClusterSnapshot, id: &FindingId) -> bool {
    match &id.subject {
        _ if id.kind.is_from_notices() => cluster.are_notices_known(),
        Subject::Cluster => cluster.are_uploads_known(),
        Subject::Broker(id) => {
            let mut brokers = cluster.snapshot.brokers.iter();
            cluster.is_fresh(Part::Sizes) && brokers.any(|b| b.id == *id && b.out.is_none() && b.log_bytes.is_some())
        }
        Subject::Group(id) => find_group(&cluster.snapshot.groups, id).is_some_and(|group| {
            cluster.is_fresh(Part::Groups)
                && group.offsets.iter().all(|offset| offset.untold.is_none())
                && cluster.group_verdict(group).level() != Level::Unknown
        }),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parts::{PartData, Poll, Sizes};
    use crate::samples::{BrokerSample, GroupOffset, GroupSample};

    /// Returns the events of the minute after a reported finding has gone.
    fn after(kind: Kind, subject: Subject, full_disk: Option<u8>) -> Vec<(bool, String)> {
        let mut cluster = ClusterSnapshot::default();
        cluster.apply(Poll::new(Part::Sizes, 0, 0, Ok(PartData::Sizes(Sizes::default()))));
        cluster.snapshot.brokers = vec![BrokerSample { id: 1, log_bytes: Some(1), full_disk, ..Default::default() }];
        let offsets = vec![GroupOffset { committed: Some(1), start: Some(100), ..Default::default() }];
        cluster.snapshot.groups = vec![GroupSample { id: "g".into(), offsets, ..Default::default() }];
        let mut storage = Storage([(FindingId { kind, subject }, (Debounced::new(true), 0))].into());
        let mut batch = Batch { at: 0, events: Vec::new() };
        while batch.at < 60_000 {
            storage.update(&cluster, &mut batch);
            batch.at += 5_000;
        }
        batch.events
    }

    #[test]
    fn a_forecast_that_comes_true_is_not_a_recovery() {
        let lost = after(Kind::UnreadExpiring, Subject::Group("g".into()), None);
        assert_eq!(lost, [(true, "group g lost 99 unread records".to_owned())]);
        assert!(matches!(after(Kind::DiskFilling, Subject::Broker(1), Some(100))[..], [(true, _)]));
        assert!(matches!(after(Kind::DiskFilling, Subject::Broker(1), None)[..], [(false, _)]));
    }
}
