//! Gets the uploads of tiered topics going again. None of its steps or suggestions deletes a record.

use tokio::sync::Mutex;

use super::{Conclusion, Outcome, Result, Run, Runbook};
use crate::hook::Hook;
use logbus_client::Cluster;
use logbus_findings::{Check, CheckId, Evidence, Snapshot, UploadBacklog};
use logbus_model::{SuggestedCommand, format, plural};
use logbus_ops::health::Level;
use logbus_ops::tiering::{Cause, METADATA_TOPIC, Poller, Tiers};

const GOAL: &str = "the waiting segments are uploaded";

/// Names the cause of delayed uploads, runs the user's repair, and waits for finished copies.
pub struct StalledUploads {
    /// The topics, or none for all.
    pub topics: Vec<String>,
    /// The command that repairs the cause.
    pub repair_with: Option<Hook>,
}

impl Runbook for StalledUploads {
    const NAME: &str = "stalled-uploads";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let poller = Mutex::new(Poller::default());
        let before = self.survey(&run.cluster(), &poller).await?;
        let findings = Vec::from_iter(Snapshot::of_tiers(&before).evaluate().of_check(CheckId::Uploads).cloned());
        if findings.is_empty() {
            return self.conclude(run, &before, Outcome::Healthy).await;
        }
        findings.iter().for_each(|finding| run.finding(finding));
        run.note(
            "the disks fill up until the segments are uploaded; deleting segment files, lowering retention.ms or \
             switching tiered storage off would lose records",
        );
        for finding in &findings {
            if let Evidence::Uploads(backlog) = &finding.evidence {
                advise(run, backlog);
            }
        }
        run.suggest("check the free space", &SuggestedCommand::new("brokers log-dirs"));
        let Some(hook) = &self.repair_with else {
            run.next("repair the cause (--repair-with does it, and waits); the brokers retry by themselves");
            let behind = before.partitions().filter(|(.., partition)| partition.uploads.delay().is_some()).count();
            return Ok(Outcome::Unresolved.because(format!("uploads are behind in {}", plural(behind, "partition"))));
        };
        run.hook("repair the uploads", hook, &[]).await?;
        run.wait(GOAL, async |cluster| Ok(obstacle(&before, &self.survey(cluster, &poller).await?))).await?;
        run.end_preview()?;
        let after = self.survey(&run.cluster(), &poller).await?;
        self.conclude(run, &after, Outcome::Fixed).await
    }
}

impl StalledUploads {
    async fn survey(&self, cluster: &Cluster, poller: &Mutex<Poller>) -> Result<Tiers> {
        let names = (!self.topics.is_empty()).then_some(self.topics.as_slice());
        Ok(Box::pin(poller.lock().await.survey(cluster, names)).await?)
    }

    async fn conclude(&self, run: &Run<'_>, tiers: &Tiers, success: Outcome) -> Result<Conclusion> {
        if self.topics.is_empty() {
            run.require_full_view().await?;
        }
        let check = check(tiers);
        Ok(match (check.level, tiers.partitions().count()) {
            (Level::Unknown, _) => Outcome::Unknown.because(check.detail),
            (Level::Fail | Level::Warn, _) => Outcome::Unresolved.because(check.detail),
            (Level::Ok, 0) => success.because("no topic is tiered"),
            (Level::Ok, n) => success.because(format!("no upload is overdue in {}", plural(n, "tiered partition"))),
        })
    }
}

fn check(tiers: &Tiers) -> Check {
    Snapshot::of_tiers(tiers).evaluate().check(CheckId::Uploads).cloned().expect("tiers that are in use have a check")
}

fn advise(run: &mut Run<'_>, backlog: &UploadBacklog) {
    let leader = run.cluster().leader(&backlog.topic, backlog.partition);
    let broker = leader.map_or_else(|| "the leader".to_owned(), |id| format!("broker {id}"));
    match (backlog.cause, leader) {
        (Cause::Hung, Some(id)) => run.suggest(
            &format!("check that {broker} reaches the bucket; a restart starts the upload again"),
            &SuggestedCommand::new("runbook broker-restart").arg(id),
        ),
        (Cause::Failing | Cause::Hung, _) => {
            run.next(format!("read the error in the log of {broker}; check the bucket, its credentials and its quota"));
        }
        (Cause::MetadataUnavailable, _) => run.suggest(
            "the metadata topic must exist, and have leaders and enough in-sync replicas",
            &SuggestedCommand::new("topics describe").arg(METADATA_TOPIC),
        ),
        (Cause::Stalled | Cause::NotStarted, _) => run.next(format!(
            "check in the log of {broker} that it can write {METADATA_TOPIC}; a topic that has just become tiered \
             starts within a minute"
        )),
        (Cause::Slow, _) => {
            run.next(format!("check remote.log.manager.copy.max.bytes.per.second and the network of {broker}"));
        }
        (Cause::OpenTransaction, _) => run.suggest(
            "a segment is uploaded once its transactions have ended",
            &SuggestedCommand::new("explain lso").arg(&backlog.topic),
        ),
    }
}

/// Returns why the uploads are not yet proven to work. A finding also ends if retention deletes the waiting segments,
/// or if copies are disabled, so each partition needs a finished copy beyond the offset that waited.
fn obstacle(before: &Tiers, now: &Tiers) -> Option<String> {
    let without_copy = before.partitions().find_map(|(topic, index, partition)| {
        let offset = partition.uploads.delay()?.offset;
        let uploaded_end = now.partition(topic, index).and_then(|partition| partition.uploaded_end);
        (uploaded_end <= partition.uploaded_end.max(Some(offset)))
            .then(|| format!("segment {} of {topic}-{index} has no finished copy", format::grouped(offset)))
    });
    let check = check(now);
    without_copy.or(matches!(check.level, Level::Fail | Level::Warn).then_some(check.detail))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_ops::tiering::{Delay, PartitionTiers, Uploads};

    fn tiers(uploads: Uploads, uploaded_end: Option<i64>) -> Tiers {
        let partition = PartitionTiers { uploads, uploaded_end, ..PartitionTiers::default() };
        Tiers { topics: [("t".to_owned(), [(0, partition)].into())].into(), is_incomplete: false }
    }

    #[test]
    fn only_a_new_finished_copy_proves_a_repair() {
        let cause = Cause::Failing;
        let waiting_bytes = None;
        let delay = Delay { cause, offset: 100, since_ms: 0, waiting_records: 9, waiting_bytes, failed_attempts: 2 };
        let before = tiers(Uploads::Behind(delay), Some(100));
        for now in [tiers(Uploads::Ok, Some(100)), tiers(Uploads::Disabled, None), Tiers::default()] {
            assert_eq!(obstacle(&before, &now).as_deref(), Some("segment 100 of t-0 has no finished copy"));
        }
        assert!(obstacle(&before, &tiers(Uploads::Behind(delay), Some(200))).is_some());
        assert_eq!(obstacle(&before, &tiers(Uploads::Ok, Some(200))), None);
    }
}
