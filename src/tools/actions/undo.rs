//! `logbus undo`: the journal of the changes that were made from this machine, and the actions that revert them.

mod journal;
mod revert;
mod step;

pub use journal::{ClusterIdentity, Entry, Journal};
pub use revert::{Reversal, plan};
pub use step::Step;

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::resources::TopicIds;
use crate::{Context, Report, Resources};

const NEW_TOPIC_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Records a change in the context's journal, if it has one. A failure becomes a warning, because the change was made.
pub async fn record(context: &Context, title: String, report: &mut Report) {
    let Some(journal) = context.journal.as_ref().filter(|_| report.has_changes && !report.skips_journal) else {
        return;
    };
    let mut steps = std::mem::take(&mut report.steps);
    steps.extend(report.undo.as_ref().and_then(Step::of_file));
    let add = async {
        let mut cluster = ClusterIdentity::of(&context.cluster).await?;
        let topics = Resources::topics(steps.iter().filter_map(Step::topic)).topics;
        cluster.topic_ids = TopicIds::read(&context.cluster, &topics).await?.into_text();
        // A broker learns of a new topic after the controller has created it.
        let deadline = Instant::now() + NEW_TOPIC_TIMEOUT;
        let is_unknown = |step: &Step, ids: &BTreeMap<String, String>| matches!(step, Step::NewTopic { name } if !ids.contains_key(name));
        while steps.iter().any(|step| is_unknown(step, &cluster.topic_ids)) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            cluster.topic_ids = TopicIds::read(&context.cluster, &topics).await?.into_text();
        }
        journal.add(cluster, title, steps)
    };
    match add.await {
        Ok(entry) => report.journal_id = entry.is_revertible().then_some(entry.id),
        Err(error) => report.warnings.push(format!("`logbus undo` will not list this change: {}", error.message)),
    }
}
