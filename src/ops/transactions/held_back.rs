//! What holds readers of committed records back: the oldest open transaction of a partition, and whose it is.

use std::collections::BTreeMap;

use serde::Serialize;

use super::owners::{MAX_TIMEOUT_MS, Owner, owners};
use super::{Described, Producer, describe_producers};
use crate::{Refusal, Result};
use logbus_client::{At, Cluster, Isolation, OffsetAt};
use logbus_model::ErrorCode;

/// A partition whose readers of committed records cannot reach the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HeldBack {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The last stable offset: up to there they see.
    pub stable_offset: i64,
    /// Where the others see to.
    pub end_offset: i64,
    /// Who began the transaction; `None` if it ended while this was asked.
    pub producer: Option<Producer>,
    /// The transaction as its coordinator knows it; `None` if it does not: nobody will end it.
    pub transaction: Option<Described>,
}

impl HeldBack {
    /// Whose transaction it is; `None` if it has ended.
    pub fn whose(&self) -> Option<String> {
        let producer = self.producer.as_ref()?.producer_id;
        Some(match &self.transaction {
            Some(transaction) => format!("transaction {}", transaction.transactional_id),
            None => format!("a transaction of producer {producer} that hangs"),
        })
    }

    /// Since when it is open, in milliseconds since 1970.
    pub fn began_ms(&self) -> Option<i64> {
        let told = self.transaction.as_ref().and_then(|transaction| transaction.started_ms);
        told.or_else(|| Some(self.producer.as_ref()?.last_timestamp_ms))
    }
}

/// What holds readers back, and what does not tell.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    /// Partitions whose readers are held back.
    pub held_back: Vec<HeldBack>,
    /// Partitions that do not tell, and why.
    pub untold: Vec<(At, Refusal)>,
}

/// Finds out what holds readers of committed records back in each of `partitions`.
pub async fn held_back(cluster: &Cluster, partitions: &[At]) -> Result<Answer> {
    let latest = || partitions.iter().map(|at| (at.clone(), OffsetAt::Latest)).collect::<Vec<_>>();
    // In this order: what is appended between the two must not look held back.
    let ends = cluster.list_offsets(latest(), Isolation::ReadUncommitted).await?;
    let mut stable = cluster.list_offsets(latest(), Isolation::ReadCommitted).await?;
    let mut answer = Answer::default();
    let mut held = BTreeMap::new();
    for (at, end) in ends {
        let stable = stable.remove(&at).unwrap_or(Err(ErrorCode::UnknownServerError));
        match end.and_then(|end| Ok((stable?.offset, end.offset))) {
            Ok((stable, end)) if stable < end => drop(held.insert(at, (stable, end))),
            Ok(_) => {}
            Err(code) => answer.untold.push((at, Refusal { code, message: None })),
        }
    }
    if held.is_empty() {
        return Ok(answer);
    }
    let asked: Vec<At> = held.keys().cloned().collect();
    for (at, producers) in describe_producers(cluster, &asked, None).await? {
        let Some((stable_offset, end_offset)) = held.remove(&at) else { continue };
        let producer = match producers {
            Ok(all) => all.into_iter().filter(|p| p.transaction_start.is_some()).min_by_key(|p| p.transaction_start),
            Err(refusal) => {
                answer.untold.push((at, refusal));
                continue;
            }
        };
        let (topic, partition) = at;
        answer.held_back.push(HeldBack { topic, partition, stable_offset, end_offset, producer, transaction: None });
    }
    let open = |held: &HeldBack| Some(((held.topic.clone(), held.partition), held.producer.clone()?));
    let open: Vec<(At, Producer)> = answer.held_back.iter().filter_map(open).collect();
    let owners = owners(cluster, &open, None, MAX_TIMEOUT_MS).await?;
    let mut owners: BTreeMap<At, Owner> = open.into_iter().map(|(at, _)| at).zip(owners).collect();
    answer.held_back.retain_mut(|held| {
        match owners.remove_entry(&(held.topic.clone(), held.partition)) {
            Some((_, Owner::Coordinator(described))) => held.transaction = Some(described),
            Some((_, Owner::Ended)) => held.producer = None,
            Some((at, Owner::Unknown(refusal))) => {
                answer.untold.push((at, refusal));
                return false;
            }
            Some((_, Owner::Hanging)) | None => {}
        }
        true
    });
    Ok(answer)
}
