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
use crate::cluster::demotion;
use crate::reading::{Reading, abbreviated_list};
use crate::{CheckId, Evidence, Finding, Kind, Severity, Subject};
use logbus_client::Metadata;
use logbus_model::{SuggestedCommand, format};
use logbus_ops::health::Unit;
use logbus_ops::load::{Demotion, Measurements};

const CHECK: CheckId = CheckId::SlowBrokers;

/// The evidence of a slow broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct SlowBroker {
    /// The slow log directory, if the broker reports one.
    pub log_dir: Option<String>,
    /// Whether writes to it wait and none completes.
    pub is_stalled: bool,
    /// The age of the oldest waiting write if so. Otherwise the mean time of a slow write, or the longest time that the
    /// broker was seen to lack a record.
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
            let found = findings(slow, measured, &inspection.metadata);
            let detail = abbreviated_list(found.iter().map(|finding| format!("broker {}", finding.id.subject)));
            let reading = Reading::count(CHECK, found.len(), 0, detail);
            diagnosis.findings.extend(found);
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
    if !slow_disks.is_empty() || !measured.demotions().is_empty() || !measured::exhausted_pools(measured).is_empty() {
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

/// Returns at most one finding for each broker.
fn findings(slow: Vec<(i32, SlowBroker)>, measured: &Measurements, metadata: &Metadata) -> Vec<Finding> {
    let produce_p50_ms = measured::produce_p50_ms(measured);
    let mut found = Vec::new();
    for (broker, evidence) in slow {
        found.push(finding(broker, SlowBroker { produce_p50_ms, ..evidence }, metadata));
    }

    // A demoted broker that has left an ISR is reported as the cause of that.
    let partitions = || metadata.topics.values().flat_map(|topic| &topic.partitions);
    let has_left_isr = |broker: i32| partitions().any(|p| p.replicas.contains(&broker) && !p.isr.contains(&broker));
    let demotions = measured.demotions().into_iter().filter(|demoted| !has_left_isr(demoted.broker));

    // A slow disk also explains that requests keep their memory.
    for other in demotions.map(|demoted| in_sync_demotion(&demoted)).chain(measured::exhausted_pools(measured)) {
        if found.iter().all(|known| known.id.subject != other.id.subject) {
            found.push(other);
        }
    }
    found
}

fn in_sync_demotion(demoted: &Demotion) -> Finding {
    let subject = Subject::Broker(demoted.broker);
    let evidence = SlowBroker { log_dir: demoted.log_dir.clone(), delay_ms: demoted.delay_ms, ..SlowBroker::default() };
    Finding {
        effects: vec!["it stays in the ISRs that need it for min.insync.replicas".to_owned()],
        evidence: Evidence::SlowBroker(evidence),
        ..Finding::new(Kind::SlowBroker, subject, Severity::Warn, demotion::cause(demoted), demotion::next(demoted))
    }
}

fn finding(broker: i32, evidence: SlowBroker, metadata: &Metadata) -> Finding {
    let delay = format::millis(evidence.delay_ms);
    let (cause, repair) = match &evidence.log_dir {
        Some(dir) if evidence.is_stalled => (
            format!("broker {broker} has a stalled disk: a write to {dir} has been waiting for {delay}"),
            format!("check the disk of {dir} and the kernel log of broker {broker}"),
        ),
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
    // Requests that never complete are missing from the median.
    if evidence.is_stalled {
        effects.insert(0, "its writes are not acknowledged".to_owned());
    } else if let Some(ms) = evidence.produce_p50_ms {
        effects.push(format!("the median produce request takes up to {}", format::millis(ms)));
    }

    // Moving only its leaders would leave it in the ISRs. A stall may end before any replica has moved.
    let next = if evidence.is_stalled {
        repair
    } else if metadata.brokers.len() > max_replicas {
        SuggestedCommand::new("brokers drain").arg(broker).into()
    } else if max_replicas > 1 {
        format!("{repair}; until then, stop the broker if `logbus brokers can-restart {broker}` allows it")
    } else {
        repair
    };

    let severity = if evidence.is_stalled { Severity::Fail } else { Severity::Warn };
    let finding = Finding::new(Kind::SlowBroker, Subject::Broker(broker), severity, cause, next);
    Finding { effects, evidence: Evidence::SlowBroker(evidence), ..finding }
}
