//! Finds the brokers that producers wait for.
//!
//! A logbus broker measures its own writes. For any other broker, and for a delay that no disk explains, the end
//! offsets of the replicas show who stores records late.

mod end_offsets;
mod lateness;
mod measured;

use std::collections::BTreeSet;

use serde::Serialize;

use super::{Context, Diagnosis};
use crate::reading::{Reading, abbreviated_list};
use crate::{CheckId, Evidence, Finding, Kind, Severity, Subject};
use logbus_client::Metadata;
use logbus_model::{SuggestedCommand, format};
use logbus_ops::health::Unit;
use logbus_ops::load::Measurements;

const CHECK: CheckId = CheckId::SlowBrokers;

/// The evidence of a slow broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct SlowBroker {
    /// The slow log directory, if the broker reports one.
    pub log_dir: Option<String>,
    /// The mean time of a slow write to it, or else the longest time that the broker was seen to lack a record.
    pub delay_ms: i64,
    /// The highest median time of a produce request on any broker, if the brokers measure it.
    pub produce_p50_ms: Option<i64>,
}

/// The brokers that the last survey found from their end offsets. One quick sample does not clear them.
#[derive(Debug, Default)]
pub(super) struct Memory {
    late: BTreeSet<i32>,
}

/// The reason why it is not known whether a broker is slow.
#[derive(Debug)]
enum Unchecked {
    NotApplicable(&'static str),
    Failed(String),
}

/// Evaluates the responding `brokers`, of which some may have `measured` their own load.
pub(super) async fn diagnose(
    context: Context<'_>,
    brokers: &[i32],
    measured: &Measurements,
    memory: &mut Memory,
) -> Diagnosis {
    let Context { inspection, options, .. } = context;

    let mut diagnosis = Diagnosis::default();
    if let Some(latency) = measured::latency(measured, &inspection.facts, options) {
        diagnosis.readings.push(latency.reading);
        diagnosis.findings.extend(latency.finding);
    }

    let reading = match find(context, brokers, measured, memory).await {
        Ok(slow) => {
            let detail = abbreviated_list(slow.iter().map(|(broker, _)| format!("broker {broker}")));
            let reading = Reading::count(CHECK, slow.len(), 0, detail);
            let produce_p50_ms = measured::produce_p50_ms(measured);
            for (broker, evidence) in slow {
                let evidence = SlowBroker { produce_p50_ms, ..evidence };
                diagnosis.findings.push(finding(broker, evidence, &inspection.metadata));
            }
            reading
        }
        Err(Unchecked::NotApplicable(why)) => Reading::not_applicable(CHECK, 0.0, Unit::Count, why),
        Err(Unchecked::Failed(why)) => Reading::unanswered(CHECK, 0.0, Unit::Count, why),
    };
    diagnosis.readings.push(reading);
    diagnosis
}

async fn find(
    context: Context<'_>,
    brokers: &[i32],
    measured: &Measurements,
    memory: &mut Memory,
) -> Result<Vec<(i32, SlowBroker)>, Unchecked> {
    let was_late = std::mem::take(&mut memory.late);
    let slow_disks = measured::slow_disks(measured);
    if !slow_disks.is_empty() {
        return Ok(slow_disks);
    }

    let is_measured = measured::covers(measured, brokers);
    if is_measured && !measured::do_producers_wait(measured) {
        return Ok(Vec::new());
    }

    let late = match end_offsets::late_brokers(context, brokers, !was_late.is_empty()).await {
        Err(Unchecked::NotApplicable(_)) if is_measured => Vec::new(),
        late => late?,
    };
    memory.late = late.iter().map(|(broker, _)| *broker).collect();
    Ok(late.into_iter().map(|(broker, delay_ms)| (broker, SlowBroker { delay_ms, ..SlowBroker::default() })).collect())
}

fn finding(broker: i32, evidence: SlowBroker, metadata: &Metadata) -> Finding {
    let delay = format::millis(evidence.delay_ms);
    let (cause, repair) = match &evidence.log_dir {
        Some(dir) => (
            format!("broker {broker} has a slow disk: writes to {dir} take {delay}"),
            format!("repair or replace the disk of {dir}, or reduce its load"),
        ),
        None => (
            format!("broker {broker} is slow: it keeps storing records up to {delay} later than other brokers"),
            format!("check the disks, the network and the CPU of broker {broker}"),
        ),
    };

    let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    let own = partitions.filter(|partition| partition.replicas.contains(&broker));
    let replication_factors = BTreeSet::from_iter(own.map(|partition| partition.replicas.len()));
    let max_replicas = replication_factors.last().copied().unwrap_or(1);

    let mut effects = Vec::new();
    if max_replicas > 1 {
        effects.push("producers with acks=all wait for it even as a follower".to_owned());
    }
    if let Some(ms) = evidence.produce_p50_ms {
        effects.push(format!("the median produce request takes up to {}", format::millis(ms)));
    }

    // Moving only its leaders would leave it in the ISRs.
    let next = if metadata.brokers.len() > max_replicas {
        SuggestedCommand::new("brokers drain").arg(broker).into()
    } else if max_replicas > 1 {
        format!("{repair}; until then, stop the broker if `logbus brokers can-restart {broker}` allows it")
    } else {
        repair
    };

    let finding = Finding::new(Kind::SlowBroker, Subject::Broker(broker), Severity::Warn, cause, next);
    Finding { effects, evidence: Evidence::SlowBroker(evidence), ..finding }
}
