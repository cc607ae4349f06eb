//! Resets a group's offsets.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use super::{
    OffsetChange, OffsetChanges, check_group_name, check_same_origin, hidden_offsets, offsets_hint, with_topics,
};
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role, Undo, list};
use logbus_client::{At, Cluster, Isolation, OffsetAt, Topics};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs, Warning, plural};
use logbus_ops::groups::origin::Origin;
use logbus_ops::groups::reset::{ClampReason, OffsetReset, PlanWithLogs, ResetPlan, ResetTo, Scope, check_inactive};
use logbus_ops::groups::{PartitionLag, saved::Restored};
use logbus_ops::lag::discount_markers;
use logbus_ops::workflows::offset_reset::{self, ActiveMembers};
use logbus_text::{display, style::Style, table::Table, times};

/// Resets a group's offsets.
pub struct ResetOffsets {
    /// The group.
    pub group: String,
    /// The partitions.
    pub scope: Scope,
    /// The target.
    pub to: ResetTo,
    /// Whether to remove the group's members first.
    pub evict: bool,
    /// The undo file. The default is a new file in the undo directory.
    pub undo_file: Option<PathBuf>,
    /// The one record that the reset skips. The group's next record must still be this one.
    pub skipped_offset: Option<i64>,
    /// The cluster and the topics from which the new offsets were exported, if their file says so.
    pub origin: Option<Origin>,
    /// Whether the group may be a new one.
    pub creates: bool,
    /// Whether to accept offsets of another origin, and a consumer that still seems to commit.
    pub is_forced: bool,
}

impl ResetOffsets {
    /// Creates a reset that requires the group to be empty.
    pub const fn new(group: String, scope: Scope, to: ResetTo) -> ResetOffsets {
        ResetOffsets {
            group,
            scope,
            to,
            evict: false,
            undo_file: None,
            skipped_offset: None,
            origin: None,
            creates: false,
            is_forced: false,
        }
    }

    /// Creates the reset that moves a group past one record, even while its consumers are running.
    pub fn skip_record(group: String, (topic, partition): At, offset: i64) -> ResetOffsets {
        let scope = Scope::Topics(vec![(topic, Some(vec![partition]))]);
        let reset = ResetOffsets::new(group, scope, ResetTo::Offset(offset.saturating_add(1)));
        ResetOffsets { evict: true, skipped_offset: Some(offset), ..reset }
    }

    /// Fails if a skip would rewind the group, or pass over any record but its own.
    fn check_skip(&self, changes: &OffsetChanges) -> Result<()> {
        let (Some(offset), [change]) = (self.skipped_offset, &changes.partitions[..]) else { return Ok(()) };
        let Restored { topic, partition, committed, new } = &change.offsets;
        let is_in_log = change.log.as_ref().is_some_and(|log| (*log.start()..*log.end()).contains(&offset));

        let reason = match committed {
            _ if !is_in_log || *new != offset.checked_add(1) => "the log does not have that record".to_owned(),
            Some(committed) if *committed <= offset && change.records() == Some(1) => return Ok(()),
            Some(committed) => format!("group {} is now at offset {committed}", self.group),
            None => format!("group {} has no committed offset there", self.group),
        };
        let message = format!("cannot skip offset {offset} of {topic}-{partition}: {reason}");
        Err(ActionError::blocked(message, offsets_hint(&self.group)))
    }

    const fn active_members(&self) -> ActiveMembers {
        match (self.evict, self.skipped_offset) {
            (false, _) => ActiveMembers::Reject,
            (true, None) => ActiveMembers::Evict,
            (true, Some(_)) => ActiveMembers::EvictUnlessMoved,
        }
    }

    /// Fails if the offsets were exported from another cluster, or from earlier topics with the same names.
    async fn check_origin(&self, cluster: &Cluster, plan: &ResetPlan) -> Result<()> {
        let Some(exported) = self.origin.as_ref().filter(|_| !self.is_forced) else { return Ok(()) };
        let topics = Resources::topics(plan.moves.iter().map(|planned| &planned.topic)).topics;
        check_same_origin(&exported.differences(&Origin::of(cluster, &topics).await?))
    }

    /// Fails if the group does not exist, or if there is nothing to reset.
    fn check_group(&self, plan: &ResetPlan) -> Result<()> {
        let group = &self.group;
        if plan.is_for_new_group() && !self.creates {
            let hint =
                "check the name with `logbus groups list`; to create a new group, add --create (`create` in REST)";
            let error = ActionError::failed(format!("group {group} does not exist"));
            return Err(error.with_code(ErrorCode::GroupIdNotFound).with_hint(hint));
        }

        if plan.moves.is_empty() {
            let error = ActionError::failed(format!("group {group} has no committed offsets"));
            return Err(error.with_code(ErrorCode::ResourceNotFound).with_hint("select a topic"));
        }
        Ok(())
    }

    /// Plans the offsets. A topic of the group is reset whole, also where the group has not committed yet.
    async fn plan_offsets(&self, cluster: &Cluster) -> Result<PlanWithLogs> {
        let planned = offset_reset::plan(cluster, &self.group, &self.scope, &self.to).await?;
        if self.scope != Scope::Committed
            || matches!(self.to, ResetTo::Each(_) | ResetTo::Current | ResetTo::ShiftBy(_))
        {
            return Ok(planned);
        }

        let uncommitted = uncommitted_with_records(cluster, &planned.plan).await?;
        if uncommitted.is_empty() {
            return Ok(planned);
        }
        let mut topics = selections(&planned.plan);
        topics.extend(uncommitted.into_iter().map(|(topic, partition)| (topic, Some(vec![partition]))));
        Ok(offset_reset::plan(cluster, &self.group, &Scope::Topics(topics), &self.to).await?)
    }

    const fn time(&self) -> Option<i64> {
        if let ResetTo::Time(time) = self.to { Some(time.0) } else { None }
    }

    /// Returns a warning if a reset by time asks for records that may have been deleted.
    fn missing_history(&self, plan: &ResetPlan, changes: &OffsetChanges) -> Option<String> {
        let ResetTo::Time(time) = self.to else { return None };
        let is_at_start = |log: &&RangeInclusive<i64>, new: i64| *log.start() > 0 && new == *log.start();
        let gap = |(planned, change): (&OffsetReset, &OffsetChange)| {
            change.log.as_ref().filter(|log| is_at_start(log, planned.new))?;
            let name = format!("{}-{}", planned.topic, planned.partition);
            match planned.time_ms {
                Some(first) if first <= time.0 => None,
                Some(first) => Some(format!("{name} begins {} after it", display::millis(first - time.0))),
                None => (time < TimestampMs::now()).then(|| format!("{name} has no records left")),
            }
        };
        let gaps = Vec::from_iter(plan.moves.iter().zip(&changes.partitions).filter_map(gap));
        (!gaps.is_empty()).then(|| format!("{MISSING_HISTORY}: {}", list(gaps)))
    }
}

const MISSING_HISTORY: &str = "the log does not reach back to this time, and deleted records cannot be replayed";

/// Returns the partitions of the group's topics that have records, but no committed offset.
async fn uncommitted_with_records(cluster: &Cluster, plan: &ResetPlan) -> Result<Vec<At>> {
    let selected = BTreeSet::from_iter(plan.moves.iter().map(|m| (m.topic.clone(), m.partition)));
    let topics = Resources::topics(plan.moves.iter().map(|m| &m.topic)).topics;
    if topics.is_empty() {
        return Ok(Vec::new());
    }

    let metadata = cluster.metadata(Topics::Named(&topics)).await?;
    let all = metadata.topics.values().flat_map(|topic| topic.partitions.iter().map(|p| (topic.name.clone(), p.index)));
    let others = Vec::from_iter(all.filter(|at| !selected.contains(at)).map(|at| (at, OffsetAt::Latest)));
    let ends = cluster.list_offsets(others, Isolation::ReadUncommitted).await?;
    Ok(ends.into_iter().filter(|(_, end)| !end.is_ok_and(|end| end.offset == 0)).map(|(at, _)| at).collect())
}

/// Returns the number of skipped offsets before the last one, if a consumer would get no record from any of them.
///
/// A consumer that fails on the first record of a transaction has its committed offset at the previous marker.
async fn undelivered_before_last(cluster: &Cluster, change: &OffsetChange) -> Option<i64> {
    let Restored { topic, partition, committed, new } = &change.offsets;
    let last_skipped = (*new)? - 1;
    let count = last_skipped - (*committed)?;
    if count <= 0 || change.is_outside(*committed) {
        return None;
    }

    let mut skipped = [PartitionLag {
        topic: topic.clone(),
        partition: *partition,
        committed: *committed,
        leader_epoch: None,
        start: Some(*change.log.as_ref()?.start()),
        end: Some(last_skipped),
        lag: Some(count),
        member: None,
        error: None,
    }];
    discount_markers(cluster, &mut skipped).await;
    (skipped[0].lag == Some(0)).then_some(count)
}

/// A planned or completed reset.
#[derive(Clone)]
pub struct Reset {
    /// The old and new offsets.
    pub plan: ResetPlan,
    /// Their effect on the group.
    pub changes: OffsetChanges,
    /// Whether records that the reset was meant to replay may have been deleted.
    pub lacks_history: bool,
    /// Whether the group may have offsets that the caller cannot see.
    has_hidden_offsets: bool,
}

/// Returns the partitions of a plan, by topic.
fn selections(plan: &ResetPlan) -> Vec<super::Selection> {
    let by_topic = plan.moves.chunk_by(|first, second| first.topic == second.topic);
    by_topic
        .map(|moves| (moves[0].topic.clone(), Some(moves.iter().map(|planned| planned.partition).collect())))
        .collect()
}

impl Action for ResetOffsets {
    type Plan = Reset;
    type Output = Reset;

    fn title(&self) -> String {
        format!("reset the offsets of group {}", self.group)
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Group(&self.group)]
    }

    fn commands(&self, reset: Option<&Reset>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("groups reset-offsets").arg(&self.group);
        let command = match (&self.scope, reset) {
            // The command may run with wider access, and must still do only what was previewed.
            (Scope::Committed, Some(reset)) if reset.has_hidden_offsets => {
                with_topics(command, &selections(&reset.plan))
            }
            (Scope::Committed, _) => command.flag("--all-topics"),
            (Scope::Topics(topics), _) => with_topics(command, topics),
        };
        let command = match &self.to {
            ResetTo::Earliest => command.flag("--to-earliest"),
            ResetTo::Latest => command.flag("--to-latest"),
            ResetTo::Current => command.flag("--to-current"),
            ResetTo::Offset(offset) => command.option("--to-offset", offset),
            ResetTo::ShiftBy(records) => command.option("--shift-by", records),
            ResetTo::Time(time) => command.option("--to-datetime", display::rfc3339(time.0)),
            ResetTo::Each(_) => command.flag("--from-file FILE"),
        };
        let flags = [(self.creates, "--create"), (self.is_forced, "--force")].into_iter().filter(|(is_set, _)| *is_set);
        let command = flags.fold(command, |command, (_, flag)| command.flag(flag));
        vec![command.flag(if self.evict { "--evict --yes" } else { "--execute" })]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, purpose: Purpose) -> Result<Reset> {
        let group = &self.group;
        check_group_name(cluster, group).await?;
        let PlanWithLogs { plan, logs } = self.plan_offsets(cluster).await?;
        self.check_group(&plan)?;
        self.check_origin(cluster, &plan).await?;

        let offsets = |m: &OffsetReset| Restored {
            topic: m.topic.clone(),
            partition: m.partition,
            committed: m.committed,
            new: Some(m.new),
        };
        let partitions = plan.moves.iter().zip(logs).map(|(planned, log)| OffsetChange {
            offsets: offsets(planned),
            log: Some(log),
            undelivered: 0,
        });
        let mut changes = OffsetChanges {
            group: group.clone(),
            partitions: partitions.collect(),
            warnings: Vec::new(),
            is_forced: self.is_forced,
            evicts: self.evict,
        };
        if (purpose.is_detailed() || self.skipped_offset.is_some())
            && let (ResetTo::Offset(_), [change]) = (&self.to, &mut changes.partitions[..])
        {
            change.undelivered = undelivered_before_last(cluster, change).await.unwrap_or(0);
        }

        self.check_skip(&changes)?;

        let mut has_hidden_offsets = false;
        if self.scope == Scope::Committed && !matches!(self.to, ResetTo::Each(_)) {
            let hidden = hidden_offsets(cluster, &self.group, "the reset").await?;
            has_hidden_offsets = hidden.is_some();
            changes.warnings.extend(hidden.map(Warning::observation));
        }

        let missing_history = self.missing_history(&plan, &changes);
        let lacks_history = missing_history.is_some();
        changes.warnings.extend(missing_history.map(Warning::observation));
        changes.warnings.extend(
            self.time().and_then(|ms| times::future_warning(ms, TimestampMs::now().0)).map(Warning::observation),
        );
        Ok(Reset { plan, changes, lacks_history, has_hidden_offsets })
    }

    fn resources(&self, reset: &Reset) -> Resources {
        reset.changes.resources()
    }

    fn audit_details(&self, reset: &Reset) -> Option<String> {
        reset.changes.audit_details()
    }

    async fn preview(&self, context: &Context, reset: &Reset) -> Result<(Report, Reset)> {
        let mut report = reset.changes.preview(context, reset.report("would"), reset.table(Style::Human)).await?;
        report.lines.extend(self.time().map(|ms| times::as_understood(ms, TimestampMs::now().0)));
        Ok((report, reset.clone()))
    }

    fn difference(&self, previewed: &Reset, current: &Reset) -> Option<String> {
        previewed.changes.difference(&current.changes)
    }

    async fn run(&self, context: &Context, reset: &Reset) -> Result<(Report, Reset)> {
        let mut report = reset.report(&format!("reset group {}:", self.group));

        // A member may have read past its commits, so equal offsets do not mean that the group is reset.
        if report.has_changes || check_inactive(&context.cluster, &self.group).await.is_err() {
            reset.changes.check_not_committing(context).await?;
            let members = self.active_members();
            let changed =
                offset_reset::apply(&context.cluster, &reset.plan, members, self.undo_file.as_deref()).await?;
            report.lines.extend(self.evict.then(|| match &changed.evicted[..] {
                [] => "the group had no members to remove".to_owned(),
                evicted => format!("removed members: {}", evicted.join(", ")),
            }));
            report.undo = Some(Undo::Offsets(changed.undo_file));
        }
        Ok((report, reset.clone()))
    }

    async fn verify(&self, context: &Context, reset: &Reset, _: &Reset) -> Result<bool> {
        // Evicted consumers come back at once, and may already have moved on and left again.
        Ok(self.evict || reset.changes.verify(&context.cluster).await?)
    }
}

impl Reset {
    fn report(&self, prefix: &str) -> Report {
        let mut report = self.changes.report(format!("{prefix} {}", self.changes.effect()));
        if self.plan.is_for_new_group() {
            report.lines.push(format!("group {} is new", self.plan.group));
        }

        let undelivered: i64 = self.changes.partitions.iter().map(|change| change.undelivered).sum();
        if undelivered > 0 {
            let offsets = plural(undelivered, "offset");
            report.lines.push(format!("the count leaves out {offsets} of transaction markers or aborted records"));
        }
        report
    }

    /// The columns of [`Reset::table`].
    pub const COLUMNS: [&str; 6] = ["TOPIC", ">P", ">COMMITTED", ">NEW", ">CHANGE", "TIME OF NEW OFFSET"];

    /// Returns a table of old and new offsets, with one row per partition.
    pub fn table(&self, style: Style) -> Table {
        let mut table = Table::new(&Reset::COLUMNS);
        for (change, planned) in self.changes.partitions.iter().zip(&self.plan.moves) {
            table.row(change.cells(style).into_iter().chain([note(planned, style)]));
        }
        table
    }
}

fn note(m: &OffsetReset, style: Style) -> String {
    match (m.note, m.time_ms) {
        (Some(ClampReason::PastEnd), _) => "clamped to the log end offset".into(),
        (Some(ClampReason::BeforeStart), _) => "clamped to the log start offset".into(),
        (Some(ClampReason::NothingThatLate), _) => "log end offset (no later record)".into(),
        (None, Some(ms)) if ms >= 0 => style.time_millis(ms),
        _ => display::EMPTY.into(),
    }
}
