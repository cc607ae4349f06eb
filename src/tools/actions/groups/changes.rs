//! What a change of committed offsets means for a group. Resets and restores share it.

use std::ops::RangeInclusive;

use crate::{ActionError, Context, Report, Resources, Result, Risk, list};
use logbus_client::{At, Cluster, Isolation, OffsetAt};
use logbus_model::acl::Operation;
use logbus_model::{Warning, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::reset::check_inactive;
use logbus_ops::groups::saved::{self, Restored};
use logbus_ops::usage::Committing;
use logbus_text::{display, style::Style, table::Table};

/// The longest time between the commits of a consumer that runs without a pause. A job that commits less often is
/// stopped between its runs.
const MAX_RUNNING_INTERVAL_MS: i64 = 600_000;

/// The change of one committed offset.
#[derive(Clone)]
pub struct OffsetChange {
    /// The partition, with its offsets before and after.
    pub offsets: Restored,
    /// The log start and end offsets, if the leader reported them.
    pub log: Option<RangeInclusive<i64>>,
    /// The number of skipped offsets that are known to be transaction markers or aborted records.
    pub undelivered: i64,
}

impl OffsetChange {
    /// Returns the number of existing records that the group skips or, if it is negative, reads again.
    pub fn records(&self) -> Option<i64> {
        // An offset outside the log belongs to deleted records or to an earlier topic, so the whole log is unread.
        let position =
            |offset| self.log.as_ref().filter(|_| self.is_outside(offset)).map(|log| *log.start()).or(offset);
        let distance = position(self.offsets.new)?.saturating_sub(position(self.offsets.committed)?);
        Some(distance - self.undelivered)
    }

    /// Returns whether an offset is known to be outside the log.
    pub(crate) fn is_outside(&self, offset: Option<i64>) -> bool {
        self.log.as_ref().zip(offset).is_some_and(|(log, offset)| !log.contains(&offset))
    }

    fn at(&self) -> At {
        (self.offsets.topic.clone(), self.offsets.partition)
    }

    fn name(&self) -> String {
        format!("{}-{}", self.offsets.topic, self.offsets.partition)
    }

    pub(super) fn cells(&self, style: Style) -> [String; 5] {
        let Restored { topic, partition, committed, new } = &self.offsets;
        let change = match (self.records(), committed, new) {
            (Some(0), ..) => "0".to_owned(),
            (Some(n @ 1..), ..) => format!("+{} skipped", style.grouped(n)),
            (Some(n), ..) => format!("{} replayed", style.grouped(n)),
            (None, Some(_), _) => "commit deleted".to_owned(),
            (None, None, Some(_)) => "first commit".to_owned(),
            (None, None, None) => String::new(),
        };
        let [committed, new] = [committed, new].map(|offset| display::or_empty(*offset, |n| style.grouped(n)));
        [topic.clone(), partition.to_string(), committed, new, change]
    }
}

/// The changes to a group's offsets.
#[derive(Clone, Default)]
pub struct OffsetChanges {
    /// The group.
    pub group: String,
    /// The selected partitions, including those whose offset stays.
    pub partitions: Vec<OffsetChange>,
    /// Doubts about the source of the new offsets.
    pub(super) warnings: Vec<Warning>,
    /// Whether to change them although a consumer that is not a member seems to commit them.
    pub(super) is_forced: bool,
    /// Whether the group's members are removed first.
    pub(super) evicts: bool,
}

impl OffsetChanges {
    pub(super) async fn read(cluster: &Cluster, group: &str, offsets: Vec<Restored>) -> OffsetChanges {
        let mut partitions: Vec<_> =
            offsets.into_iter().map(|offsets| OffsetChange { offsets, log: None, undelivered: 0 }).collect();
        let list = |at| {
            cluster
                .list_offsets(partitions.iter().map(|p| (p.at(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
        };
        // A restore needs only the coordinator, so it must work while a leader is down.
        if let (Ok(starts), Ok(ends)) = tokio::join!(list(OffsetAt::Earliest), list(OffsetAt::Latest)) {
            for change in &mut partitions {
                let [start, end] = [&starts, &ends].map(|found| Some(found.get(&change.at())?.ok()?.offset));
                change.log = start.zip(end).map(|(start, end)| start..=end);
            }
        }
        OffsetChanges { group: group.to_owned(), partitions, ..OffsetChanges::default() }
    }

    /// Returns the partitions whose offset changes.
    pub fn changed(&self) -> impl Iterator<Item = &OffsetChange> {
        self.partitions.iter().filter(|change| change.offsets.committed != change.offsets.new)
    }

    /// Returns the numbers of records that are skipped, and that are read again.
    pub fn skipped_and_replayed(&self) -> (i64, i64) {
        let sum = |sign: i64| {
            self.changed()
                .filter_map(OffsetChange::records)
                .map(|n| n.saturating_mul(sign).max(0))
                .fold(0, i64::saturating_add)
        };
        (sum(1), sum(-1))
    }

    /// Describes the effect, as a phrase that follows "would".
    pub fn effect(&self) -> String {
        let records = |n| plural(display::grouped(n), "record");
        let count = self.changed().count();
        let effect = match self.skipped_and_replayed() {
            _ if count == 0 => return "change nothing".to_owned(),
            (0, 0) => return format!("set {}", plural(count, "offset")),
            (skipped, 0) => format!("skip {}", records(skipped)),
            (0, replayed) => format!("replay {}", records(replayed)),
            (skipped, replayed) => format!("skip {} and replay {}", records(skipped), records(replayed)),
        };
        format!("{effect} in {}", plural(count, "partition"))
    }

    /// Returns a table with one row per partition.
    pub fn table(&self, style: Style) -> Table {
        let mut table = Table::new(&["TOPIC", ">P", ">COMMITTED", ">NEW", ">CHANGE"]);
        self.partitions.iter().for_each(|change| table.row(change.cells(style)));
        table
    }

    pub(super) fn resources(&self) -> Resources {
        let topics = Resources::topics(self.partitions.iter().map(|change| &change.offsets.topic));
        Resources { at_risk: vec![("group", self.group.clone())], topic_operation: Some(Operation::Read), ..topics }
            .at_risk()
    }

    pub(super) fn audit_details(&self) -> Option<String> {
        let text = |offset: Option<i64>| offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
        Some(list(
            self.changed()
                .map(|c| format!("{} from {} to {}", c.name(), text(c.offsets.committed), text(c.offsets.new))),
        ))
    }

    pub(super) fn report(&self, summary: String) -> Report {
        let mut report = Report { has_changes: self.changed().next().is_some(), ..Report::new(summary) };
        report.warnings.clone_from(&self.warnings);
        let mut warn = |applies: fn(&&OffsetChange) -> bool, text: &str| {
            let names: Vec<String> = self.changed().filter(applies).map(OffsetChange::name).collect();
            report
                .warnings
                .extend((!names.is_empty()).then(|| format!("{text}: {}", list(names))).map(Warning::observation));
        };
        warn(
            |c| c.is_outside(c.offsets.committed),
            "the committed offset is outside the log, so all records count as unread",
        );
        warn(
            |c| c.is_outside(c.offsets.new),
            "the new offset is outside the log, so auto.offset.reset decides where to start",
        );
        warn(|c| c.log.is_none(), "no leader reported the log's offsets, so the counts may be wrong");
        report
    }

    /// Completes a preview. It is shown even if the group is active, so that the consumers can be stopped afterwards.
    pub(super) async fn preview(&self, context: &Context, mut report: Report, table: Table) -> Result<Report> {
        let (inactive, not_committing) =
            tokio::join!(check_inactive(&context.cluster, &self.group), self.check_not_committing(context));
        match inactive {
            Err(OpsError::Blocked { details: members, .. }) if self.evicts => {
                let members = plural(members.len(), "member");
                report.lines.push(format!("would first remove {members}; running consumers rejoin at their next poll"));
            }
            Err(error @ OpsError::Blocked { .. }) => report.blocked = Some(error.into()),
            other => other?,
        }
        match not_committing {
            Ok(doubt) => report.warnings.extend(doubt.map(Warning::observation)),
            Err(error) => report.blocked = report.blocked.or(Some(error)),
        }
        if self.skipped_and_replayed().0 > 0 {
            report.risk = Risk::Destructive;
            report.warnings.push(Warning::effect("the group's consumers will not process the skipped records"));
        }
        Ok(Report { table: Some(table), ..report })
    }

    /// Returns whether a consumer that is not a member commits the offsets that change.
    pub async fn committing(&self, context: &Context) -> Committing {
        let committed = self.changed().filter(|change| change.offsets.committed.is_some());
        let offsets = Vec::from_iter(committed.map(|change| (change.at(), change.offsets.committed)));
        super::committing(context, &self.group, &offsets).await
    }

    /// Fails if a consumer would overwrite the change. Returns a warning if one may.
    pub(super) async fn check_not_committing(&self, context: &Context) -> Result<Option<String>> {
        if self.is_forced {
            return Ok(None);
        }

        let committing = self.committing(context).await;
        let Some(consumer) = committing.describe(&self.group) else { return Ok(None) };
        let text = format!("{consumer}; its next commit would overwrite the new offsets");

        let hint = match committing {
            Committing::Yes => {
                "stop that consumer first; a Flink or Spark job may also keep its own offsets in a checkpoint"
                    .to_owned()
            }
            Committing::Probably(schedule) if schedule.interval_ms <= MAX_RUNNING_INTERVAL_MS => {
                let wait_ms = (schedule.overdue_ms - logbus_model::TimestampMs::now().0).max(0) / 1000 * 1000 + 1000;
                format!("stop it first; if it has stopped, try again in {}, or add --force", display::millis(wait_ms))
            }
            _ => return Ok(Some(text)),
        };
        Err(ActionError::blocked(text, hint))
    }

    pub(super) fn difference(&self, current: &OffsetChanges) -> Option<String> {
        let committed = |change: &OffsetChange| (change.at(), change.offsets.committed);
        if self.partitions.iter().map(committed).ne(current.partitions.iter().map(committed)) {
            return Some(format!("the offsets of group {} changed", self.group));
        }
        let mut pairs = self.partitions.iter().zip(&current.partitions);
        let trimmed =
            pairs.find(|(shown, now)| now.is_outside(shown.offsets.new) && !shown.is_outside(shown.offsets.new));
        trimmed.map(|(shown, _)| format!("the record at the new offset of {} was deleted", shown.name()))
    }

    pub(super) async fn verify(&self, cluster: &Cluster) -> Result<bool> {
        let partitions: Vec<At> = self.changed().map(OffsetChange::at).collect();
        let now = saved::save(cluster, &self.group, Some(&partitions)).await?.offsets;
        // A consumer that has joined since may have moved on from the new offset.
        Ok(self.changed().zip(now).all(|(change, now)| now.offset == change.offsets.new)
            || matches!(check_inactive(cluster, &self.group).await, Err(OpsError::Blocked { .. })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_that_exist_are_counted() {
        let effect = |offsets: &[(Option<i64>, i64)]| {
            let change = |&(committed, new): &(Option<i64>, i64)| OffsetChange {
                offsets: Restored { topic: "t".into(), partition: 0, committed, new: Some(new) },
                log: Some(10..=120),
                undelivered: 0,
            };
            OffsetChanges { partitions: offsets.iter().map(change).collect(), ..OffsetChanges::default() }.effect()
        };
        assert_eq!(effect(&[(Some(20), 120), (Some(19), 12)]), "skip 100 records and replay 7 records in 2 partitions");
        assert_eq!(effect(&[(Some(500), 120)]), "skip 110 records in 1 partition");
        assert_eq!(effect(&[(Some(500), 10), (Some(3), 10), (None, 50)]), "set 3 offsets");
        assert_eq!(effect(&[(Some(50), 50)]), "change nothing");
    }
}
