//! Completes the steps of a change with the state that it has left, and adds them to the journal.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::journal::step::{Commit, OffsetStep};
use crate::journal::store::NewEntry;
use crate::journal::{ClusterIdentity, Journal, Step, TopicState};
use crate::resources::TopicIds;
use crate::{ActionError, Context, Report, Resources, Result, Undo};
use logbus_client::{Cluster, read_text};
use logbus_model::Warning;
use logbus_ops::groups::saved::{self, SavedOffset, SavedOffsets};

const NEW_TOPIC_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

static RECORD_HANDLER: OnceLock<fn(u64)> = OnceLock::new();

/// Sets the function that receives the number of each change that can be undone. Only the first call has an effect.
pub fn set_record_handler(handler: fn(u64)) {
    RECORD_HANDLER.get_or_init(|| handler);
}

/// Records a change in the context's journal, if it has one.
pub async fn record(context: &Context, title: String, report: &mut Report) {
    let offset_files = match &report.undo {
        Some(Undo::Offsets(file)) => vec![file.clone()],
        _ => Vec::new(),
    };
    record_undo_files(context, title, &offset_files, report).await;
}

/// Like [`record`], for a change that has saved the offsets of any number of groups. A failure becomes a warning,
/// because the change was made.
pub async fn record_undo_files(context: &Context, title: String, offset_files: &[PathBuf], report: &mut Report) {
    let Some(journal) = context.journal.as_ref().filter(|_| report.has_changes) else { return };
    let undo_file = report.undo.as_ref().and_then(Undo::file).cloned();
    if report.is_resumed {
        report.journal_id = undo_file.and_then(|file| journal.entry_of(&file)).map(|entry| entry.id);
    } else {
        report.undo_may_delete_records = report.steps.iter().any(Step::changes_retention);
        let change = Change { title, steps: std::mem::take(&mut report.steps), offset_files, undo_file, read_by: None };
        match change.add_to(journal, &context.cluster, report.applied_file.as_deref()).await {
            Ok(id) => report.journal_id = id,
            Err(error) => report
                .warnings
                .push(Warning::convenience(format!("`logbus undo` will not list this change: {}", error.message))),
        }
    }

    if let (Some(id), Some(handler)) = (report.journal_id, RECORD_HANDLER.get()) {
        handler(id);
    }
}

/// Records the commits of a read into a pipe, whose old offsets are in `file`. Returns the number of the change.
pub async fn record_read(journal: &Journal, cluster: &Cluster, group: &str, file: &Path) -> Result<Option<u64>> {
    let change = Change {
        title: format!("read into a pipe as group {group}"),
        steps: Vec::new(),
        offset_files: &[file.to_owned()],
        undo_file: Some(file.to_owned()),
        read_by: Some(group.to_owned()),
    };
    change.add_to(journal, cluster, None).await
}

struct Change<'a> {
    title: String,
    steps: Vec<Step>,
    offset_files: &'a [PathBuf],
    undo_file: Option<PathBuf>,
    read_by: Option<String>,
}

impl Change<'_> {
    /// Returns its number, if it can be reverted. Applying the undo file of another change undoes that one.
    async fn add_to(self, journal: &Journal, cluster: &Cluster, applied_file: Option<&Path>) -> Result<Option<u64>> {
        let Change { title, mut steps, offset_files, undo_file, read_by } = self;
        for file in offset_files {
            steps.extend(offset_steps(cluster, file).await?);
        }
        add_topic_states(cluster, &mut steps).await?;
        let mut identity = ClusterIdentity::of(cluster).await?;
        let topics = Resources::topics(steps.iter().filter_map(Step::topic)).topics;
        identity.topic_ids = TopicIds::read(cluster, &topics).await?.into_text();
        let undone = applied_file.and_then(|file| journal.entry_of(file)).filter(|of| of.cluster.is_same(&identity));
        let undone = undone.filter(|entry| entry.undone_ms.is_none());
        let journal = undone.as_ref().map_or_else(|| journal.clone(), |entry| journal.undoing(entry));
        let undo_file = undo_file.map(|file| std::path::absolute(&file).unwrap_or(file));
        let entry = journal.add(NewEntry { cluster: identity, title, steps, undo_file, read_by })?;
        undone.map(|entry| journal.mark_undone(&entry, Vec::new())).transpose()?;
        Ok(entry.is_revertible().then_some(entry.id))
    }
}

/// Pairs the offsets in an undo file with those that the group has now.
async fn offset_steps(cluster: &Cluster, file: &Path) -> Result<Vec<Step>> {
    let before = SavedOffsets::parse(&read_text(file).map_err(|error| ActionError::file("read", file, &error))?)?;
    let partitions = Vec::from_iter(before.offsets.iter().map(|old| (old.topic.clone(), old.partition)));
    let after = saved::save(cluster, &before.group, Some(&partitions)).await?;
    let step = |(old, new): (SavedOffset, SavedOffset)| {
        let SavedOffset { topic, partition, offset, leader_epoch, metadata } = old;
        let old = offset.map(|offset| Commit { offset, leader_epoch, metadata });
        Step::Offset(OffsetStep { group: before.group.clone(), topic, partition, old, new: new.offset })
    };
    Ok(before.offsets.iter().cloned().zip(after.offsets).map(step).collect())
}

/// Waits for the new topics, because a broker learns of one after the controller has created it.
async fn add_topic_states(cluster: &Cluster, steps: &mut [Step]) -> Result<()> {
    let deadline = Instant::now() + NEW_TOPIC_TIMEOUT;
    loop {
        let unknown = |step: &Step| match step {
            Step::NewTopic { name, state: None } => Some(name.clone()),
            _ => None,
        };
        let names = Vec::from_iter(steps.iter().filter_map(unknown));
        let mut states = TopicState::read(cluster, &names).await?;
        let is_last = states.len() == names.len() || Instant::now() >= deadline;
        for step in &mut *steps {
            if let Step::NewTopic { name, state: state @ None } = step {
                *state = states.remove(name);
            }
        }
        if is_last {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}
