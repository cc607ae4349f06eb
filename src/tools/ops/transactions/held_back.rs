//! Finds what blocks `read_committed` consumers: the oldest open transaction of each partition, and its producer.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;

use serde::Serialize;

use super::owners::{MAX_TIMEOUT_MS, Owner, owners};
use super::{Described, Producer, describe_producers};
use crate::batching::batches;
use crate::{Refusal, Result};
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_client::{At, Cluster, Isolation, OffsetAt};
use logbus_model::{ErrorCode, SuggestedCommand};

/// A partition in which `read_committed` consumers cannot reach the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HeldBack {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The last stable offset, up to which `read_committed` consumers can read.
    pub stable_offset: i64,
    /// The high watermark, up to which other consumers can read.
    pub end_offset: i64,
    /// The transaction's producer. `None` if the transaction ended during the lookup.
    pub producer: Option<Producer>,
    /// The transaction as its coordinator describes it. `None` if no coordinator tracks it, so that it is hanging.
    pub transaction: Option<Described>,
}

impl HeldBack {
    /// Returns whether the transaction is still open, and no coordinator tracks it.
    pub const fn is_hanging(&self) -> bool {
        self.producer.is_some() && self.transaction.is_none()
    }

    /// Describes the transaction, or returns `None` if it has ended.
    pub fn whose(&self) -> Option<String> {
        let producer = self.producer.as_ref()?.producer_id;
        Some(match &self.transaction {
            Some(transaction) => format!("transaction {}", transaction.transactional_id),
            None => format!("a hanging transaction of producer {producer}"),
        })
    }

    /// Returns the transaction's start time, in milliseconds since the Unix epoch.
    pub fn began_ms(&self) -> Option<i64> {
        let started = self.transaction.as_ref().and_then(|transaction| transaction.started_ms);
        started.or_else(|| Some(self.producer.as_ref()?.last_timestamp_ms))
    }
}

/// Finds the transaction that blocks `read_committed` consumers in each of `partitions`. Each partition that could not
/// be checked is a shortfall.
pub async fn held_back(cluster: &Cluster, partitions: &[At]) -> Result<Partial<Vec<HeldBack>>> {
    let (mut found, shortfalls) = held_back_by_anyone(cluster, partitions).await?.into_parts();

    // Without a transaction, an entry would look like a hanging one.
    let unknown: HashSet<&At> = shortfalls.iter().filter_map(|shortfall| shortfall.partition.as_ref()).collect();
    found.retain(|held| !unknown.contains(&(held.topic.clone(), held.partition)));
    Ok(Partial::new(found, shortfalls))
}

/// Like [`held_back`], but a partition whose transaction no coordinator confirms or denies has an entry too.
pub async fn held_back_by_anyone(cluster: &Cluster, partitions: &[At]) -> Result<Partial<Vec<HeldBack>>> {
    let StableOffsets { unstable, unavailable } = stable_offsets(cluster, partitions).await?;
    let mut shortfalls = Vec::from_iter(unavailable.into_iter().map(|(at, refusal)| unchecked(at, refusal)));
    let found = identify_transactions(cluster, unstable).await?.report_to(&mut shortfalls);
    Ok(Partial::new(found, shortfalls))
}

fn unchecked((topic, partition): At, refusal: Refusal) -> Shortfall {
    let hint = format!("`{}` shows its producers", SuggestedCommand::new("producers list").arg(&topic));
    let shortfall = refusal.about(format!("{topic}-{partition}")).into_shortfall(Part::Partitions).or_hint(hint);
    Shortfall { partition: Some((topic, partition)), ..shortfall }
}

/// What the partitions' leaders alone say about open transactions.
#[derive(Default)]
pub(crate) struct StableOffsets {
    /// The offsets from the last stable offset to the high watermark, for each partition in which the two differ.
    pub(crate) unstable: BTreeMap<At, Range<i64>>,
    /// The partitions whose leader did not return both offsets.
    pub(crate) unavailable: Vec<(At, Refusal)>,
}

/// Compares the last stable offset of each partition with its high watermark.
pub(crate) async fn stable_offsets(cluster: &Cluster, partitions: &[At]) -> Result<StableOffsets> {
    let mut found = StableOffsets::default();
    for batch in batches(partitions, partitions.len()) {
        let latest = || batch.iter().map(|at| (at.clone(), OffsetAt::Latest)).collect::<Vec<_>>();
        let (ends, mut stable) = tokio::try_join!(
            cluster.list_offsets(latest(), Isolation::ReadUncommitted),
            cluster.list_offsets(latest(), Isolation::ReadCommitted)
        )?;

        // Records that were appended between the two requests look blocked, unless the stable offset is the later one.
        let is_short = |at: &At| match (stable.get(at), ends.get(at)) {
            (Some(Ok(stable)), Some(Ok(end))) => stable.offset < end.offset,
            _ => false,
        };
        let again = Vec::from_iter(latest().into_iter().filter(|(at, _)| is_short(at)));
        stable.extend(cluster.list_offsets(again, Isolation::ReadCommitted).await?);

        for (at, end) in ends {
            let stable = stable.remove(&at).unwrap_or(Err(ErrorCode::UnknownServerError));
            match end.and_then(|end| Ok((stable?.offset, end.offset))) {
                Ok((stable, end)) if stable < end => drop(found.unstable.insert(at, stable..end)),
                Ok(_) => {}
                Err(code) => found.unavailable.push((at, Refusal { code, message: None })),
            }
        }
    }
    Ok(found)
}

/// Looks up the producer and the coordinator of the oldest open transaction in each partition.
pub(crate) async fn identify_transactions(
    cluster: &Cluster,
    mut unstable: BTreeMap<At, Range<i64>>,
) -> Result<Partial<Vec<HeldBack>>> {
    if unstable.is_empty() {
        return Ok(Partial::default());
    }

    let mut found = Vec::new();
    let mut shortfalls = Vec::new();
    let blocked: Vec<At> = unstable.keys().cloned().collect();
    for (at, producers) in describe_producers(cluster, &blocked, None).await? {
        let Some(Range { start: stable_offset, end: end_offset }) = unstable.remove(&at) else { continue };
        let producer = match producers {
            Ok(all) => all.into_iter().filter(|p| p.transaction_start.is_some()).min_by_key(|p| p.transaction_start),
            Err(refusal) => {
                shortfalls.push(unchecked(at, refusal));
                continue;
            }
        };
        let (topic, partition) = at;
        found.push(HeldBack { topic, partition, stable_offset, end_offset, producer, transaction: None });
    }

    let open = |held: &HeldBack| Some(((held.topic.clone(), held.partition), held.producer.clone()?));
    let open: Vec<(At, Producer)> = found.iter().filter_map(open).collect();
    let owners = owners(cluster, &open, None, MAX_TIMEOUT_MS).await?;
    let mut owners: HashMap<At, Owner> = open.into_iter().map(|(at, _)| at).zip(owners).collect();
    for held in &mut found {
        match owners.remove_entry(&(held.topic.clone(), held.partition)) {
            Some((_, Owner::Coordinator(described))) => held.transaction = Some(described),
            Some((_, Owner::Ended)) => held.producer = None,
            Some((at, Owner::Unknown(refusal))) => shortfalls.push(unchecked(at, refusal)),
            Some((_, Owner::Hanging)) | None => {}
        }
    }
    Ok(Partial::new(found, shortfalls))
}
