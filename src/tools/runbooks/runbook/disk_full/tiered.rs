//! Tiered topics on a full disk. Their oldest records are in the bucket, so deleting those frees no disk space.

use std::collections::BTreeSet;

use super::disks::Disks;
use crate::runbook::{Result, Run};
use logbus_client::{At, Cluster};
use logbus_model::SuggestedCommand;
use logbus_ops::tiering::{TieredTopic, discover};
use logbus_ops::topics::log_size;

/// Number of tiered topics that get advice.
const MAX_ADVISED: usize = 3;

/// Returns whether the runbook must not trim these partitions, and prints what to do instead.
pub(super) async fn skips_trim(run: &mut Run<'_>, topic: &str, partitions: &[i32]) -> Result<bool> {
    let cluster = run.cluster();
    let found = discover(&cluster, &[topic]).await?;
    if let Some(tiered) = found.topics.first() {
        run.note(format!(
            "no records are deleted, because topic {topic} is tiered: a trim deletes its remote records first, which \
             frees no disk space"
        ));
        advise(run, tiered);
        return Ok(true);
    }
    if found.is_incomplete && !is_all_local(&cluster, topic, partitions).await? {
        run.note(format!("no records are deleted, because topic {topic} may be tiered and its configs cannot be read"));
        return Ok(true);
    }
    Ok(false)
}

/// Prints how to shrink the largest tiered topics on the full disks.
pub(super) async fn advise_on_full_disks(run: &mut Run<'_>, disks: &Disks) -> Result<()> {
    let names: BTreeSet<&str> = disks.full().flat_map(|dir| dir.topics_by_size()).map(|(topic, _)| topic).collect();
    let mut tiered = discover(&run.cluster(), &Vec::from_iter(names)).await?.topics;
    let mut advised = 0;
    for (name, _) in disks.full().flat_map(|dir| dir.topics_by_size()) {
        if let Some(index) = tiered.iter().position(|topic| topic.name == name).filter(|_| advised < MAX_ADVISED) {
            advise(run, &tiered.swap_remove(index));
            advised += 1;
        }
    }
    Ok(())
}

fn advise(run: &mut Run<'_>, topic: &TieredTopic) {
    let mut command = SuggestedCommand::new("configs set").option("--topic", &topic.name);
    if !topic.copies() {
        // Local retention applies only while segments are uploaded.
        command = command.arg("remote.log.copy.disable=false");
    }
    let text = format!("lower the local retention of tiered topic {}, which deletes no records", topic.name);
    run.suggest(&text, &command.arg("local.retention.bytes=BYTES"));
}

async fn is_all_local(cluster: &Cluster, topic: &str, partitions: &[i32]) -> Result<bool> {
    let partitions: Vec<At> = partitions.iter().map(|index| (topic.to_owned(), *index)).collect();
    let logs = log_size::measure(cluster, &partitions, &[]).await?;
    Ok(logs.partitions.values().all(|log| log.start.is_some() && log.start == log.local_start))
}
