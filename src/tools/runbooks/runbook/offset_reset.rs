//! Resets a group's offsets between a stop and a start of its consumers.

use std::fs::{self, File};
use std::path::PathBuf;

use super::{Conclusion, LineKind, Outcome, Result, Run, Runbook};
use crate::hook::Hook;
use logbus_actions::groups::{Reset, ResetOffsets, Selection};
use logbus_actions::{ActionError, Context, Preview};
use logbus_client::Cluster;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::groups::reset::{ClampReason, ResetTo, Scope};
use logbus_ops::groups::saved;
use logbus_ops::undo;
use logbus_ops::usage::Committing;
use logbus_watch::wait::{self, Condition};

/// Resets a group's offsets.
pub struct OffsetReset {
    /// The group.
    pub group: String,
    /// The partitions.
    pub scope: Scope,
    /// The target. Without one, only offsets below the log start offset move, which neither skips nor repeats a record.
    pub to: Option<ResetTo>,
    /// The command that stops the consumers of `$GROUP`.
    pub stop_with: Option<Hook>,
    /// The command that starts them.
    pub start_with: Option<Hook>,
    /// The undo file. The default is a new file in the undo directory.
    pub undo_file: Option<PathBuf>,
    /// Whether the group may be a new one.
    pub creates: bool,
}

struct Plan {
    /// The reset, if any offset has to move.
    reset: Option<Preview<ResetOffsets>>,
    /// The partitions that need a target from the user.
    past_end: Vec<Selection>,
}

impl Runbook for OffsetReset {
    const NAME: &str = "offset-reset";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let (group, Plan { reset, past_end }) = (&self.group, self.plan(run).await?);
        for (topic, partitions) in &past_end {
            run.found(format!("{group} has committed an offset past the end of {topic}"));
            let (text, command) = read_from_start(group, topic, partitions.iter().flatten().copied());
            run.suggest(&text, &command);
        }
        let conclusion = match reset {
            Some(reset) => Outcome::Fixed.because(self.reset(run, reset).await?),
            None => {
                let is_empty = wait::holds(&run.cluster(), &Condition::GroupEmpty(vec![group.clone()])).await?.is_ok();
                if self.start_with.is_some() && is_empty {
                    run.next(format!("{group} has no members, and --start-with runs only after a reset: start them"));
                }
                Outcome::Healthy.because(format!("no offset of {group} needs to change"))
            }
        };
        run.end_preview()?;
        Ok(if past_end.is_empty() {
            conclusion
        } else {
            Outcome::Unresolved.because("an offset past the end needs a target")
        })
    }
}

impl OffsetReset {
    async fn plan(&self, run: &Run<'_>) -> Result<Plan> {
        let preview = |scope| {
            let reset = ResetOffsets::new(self.group.clone(), scope, self.to.clone().unwrap_or(ResetTo::Current));
            run.preview(ResetOffsets { undo_file: self.undo_file.clone(), creates: self.creates, ..reset })
        };
        let all = preview(self.scope.clone()).await?;
        if !all.output.plan.moves.iter().any(|m| m.committed.is_some() || self.to.is_some()) {
            let no_offsets = format!("group {} has no committed offsets here: pass --topic and a target", self.group);
            return Err(Outcome::Unresolved.because(no_offsets));
        }
        if self.to.is_some() {
            let has_changes = all.output.changes.changed().next().is_some();
            return Ok(Plan { reset: has_changes.then_some(all), past_end: Vec::new() });
        }
        // `ResetTo::Current` would move offsets that are missing or past the end to the end, and so skip records.
        let expired = clamped(&all.output, ClampReason::BeforeStart);
        let past_end = clamped(&all.output, ClampReason::PastEnd);
        let reset = if expired.is_empty() { None } else { Some(preview(Scope::Topics(expired)).await?) };
        Ok(Plan { reset, past_end })
    }

    /// Stops the consumers, resets the offsets and starts the consumers. Returns the summary.
    async fn reset(&self, run: &mut Run<'_>, preview: Preview<ResetOffsets>) -> Result<String> {
        let group = &self.group;
        for change in preview.output.plan.moves.iter().filter(|m| m.committed != Some(m.new)) {
            let committed =
                change.committed.map_or_else(|| "no offset".to_owned(), |offset| format!("offset {offset}"));
            run.found(format!(
                "{}-{} has {committed}, and its target is {}",
                change.topic, change.partition, change.new
            ));
        }
        // Consumers must not be stopped for a reset that will be refused.
        run.check_allowed(preview.report.denied.clone())?;
        if run.execute {
            self.check_undo_file()?;
        }
        // A consumer that uses `assign()` is not a member, but its next commit would overwrite the reset too.
        let changes = &preview.output.changes;
        let committing = changes.committing(&run.context).await;
        let may_commit = matches!(committing, Committing::Yes | Committing::Probably(_));
        // One that only may be running blocks the reset until it has missed a commit.
        let is_running = preview.report.blocked.is_some() && !matches!(committing, Committing::Probably(_));
        let preview = if is_running || self.stop_with.is_some() || may_commit {
            if is_running || self.stop_with.is_some() {
                self.stop_consumers(run, committing).await?;
            }
            if may_commit {
                let obstacle = async |cluster: &Cluster| {
                    Ok(changes.committing(&Context::new(cluster.clone())).await.describe(group))
                };
                run.wait(&format!("{group} has missed a commit"), obstacle).await?;
            }
            // The consumers commit until they stop.
            self.plan(run).await?.reset
        } else {
            Some(preview)
        };
        let mut summary = format!("no offset of {group} needs to change any more");
        if let Some(preview) = preview {
            let Reset { changes, plan, .. } = &preview.output;
            let offsets = plural(changes.changed().count(), "offset");
            summary = if plan.is_for_new_group() {
                format!("created the new group {group} with {offsets}")
            } else {
                format!("reset {offsets} of {group}")
            };
            if preview.output.lacks_history {
                summary += ", but the log does not reach back to that time";
            }
            let applied = run.apply(format!("reset {group}: {}", changes.effect()), preview).await?;
            if applied.is_some() && matches!(committing, Committing::Unknown | Committing::Possibly) {
                self.check_offsets_stay(run).await?;
            }
        }
        if let Some(hook) = &self.start_with {
            self.start_consumers(run, hook).await?;
        }
        Ok(summary)
    }

    fn check_undo_file(&self) -> Result<()> {
        let path = self.undo_file.clone().unwrap_or_else(|| undo::file("check"));
        let written = File::create_new(&path).and_then(|_| fs::remove_file(&path));
        Ok(written.map_err(|error| ActionError::file("write the undo file", &path, &error))?)
    }

    /// Without the commit history, only time shows that no consumer overwrites the reset.
    async fn check_offsets_stay(&self, run: &Run<'_>) -> Result<()> {
        let before = self.committed(&run.cluster()).await?;
        tokio::time::sleep(logbus_watch::lag::MAX_SAMPLE).await;
        if self.committed(&run.cluster()).await? == before {
            return Ok(());
        }
        Err(Outcome::Unresolved
            .because(format!("a consumer has overwritten the reset of {}: stop it first", self.group)))
    }

    async fn stop_consumers(&self, run: &mut Run<'_>, committing: Committing) -> Result<()> {
        let group = &self.group;
        let Some(hook) = &self.stop_with else {
            run.next("stop its consumers (--stop-with does it)");
            let consumers = committing.describe(group).unwrap_or_else(|| format!("{group} has members"));
            return Err(Outcome::Unresolved.because(format!("{consumers}, which would overwrite the reset")));
        };
        run.hook(&format!("stop the consumers of {group}"), hook, &[("GROUP", group)]).await?;
        run.unfinished = Some((LineKind::Next, format!("start the consumers of {group} again")));
        run.wait_for(&format!("{group} has no members"), Condition::GroupEmpty(vec![group.clone()])).await
    }

    async fn start_consumers(&self, run: &mut Run<'_>, hook: &Hook) -> Result<()> {
        let group = &self.group;
        let before = self.committed(&run.cluster()).await?;
        if run.execute {
            // Repeating a relative reset would move the offsets twice.
            run.unfinished =
                Some((LineKind::Next, format!("the reset is done, so only start the consumers of {group}")));
        }
        run.hook(&format!("start the consumers of {group}"), hook, &[("GROUP", group)]).await?;
        let stable = Condition::GroupStable(vec![group.clone()]);
        run.wait(&format!("{group} is consuming"), async |cluster| {
            // A consumer that uses `assign()` commits without joining the group.
            let has_committed = self.committed(cluster).await? != before;
            Ok(wait::holds(cluster, &stable).await?.err().filter(|_| !has_committed))
        })
        .await?;
        run.unfinished = None;
        Ok(())
    }

    async fn committed(&self, cluster: &Cluster) -> Result<Vec<Option<i64>>> {
        Ok(saved::save(cluster, &self.group, None).await?.offsets.iter().map(|saved| saved.offset).collect())
    }
}

/// Returns the partitions whose committed offset is out of range on one side.
fn clamped(reset: &Reset, side: ClampReason) -> Vec<Selection> {
    let moves: Vec<_> = reset.plan.moves.iter().filter(|m| m.committed.is_some() && m.note == Some(side)).collect();
    let by_topic = moves.chunk_by(|a, b| a.topic == b.topic);
    by_topic.map(|moves| (moves[0].topic.clone(), Some(moves.iter().map(|m| m.partition).collect()))).collect()
}

/// Returns the advice for offsets that are past the log end offset.
pub(super) fn read_from_start(
    group: &str,
    topic: &str,
    partitions: impl Iterator<Item = i32>,
) -> (String, SuggestedCommand) {
    let selection = format!("{topic}:{}", partitions.map(|index| index.to_string()).collect::<Vec<_>>().join(","));
    let command = SuggestedCommand::new("runbook offset-reset").arg(group).option("--topic", selection);
    ("if the topic was recreated, read it from the start".to_owned(), command.flag("--to-earliest"))
}
