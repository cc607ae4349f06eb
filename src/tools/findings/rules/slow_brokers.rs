//! Finds the brokers that producers wait for.
//!
//! A logbus broker measures its own writes. For any other broker, and for a delay that no disk explains, the end
//! offsets of the replicas show who stores records late. A leader whose producers wait is reported without a cause too.

mod waiting;

use std::collections::BTreeSet;

use serde::Serialize;

use crate::cluster::demotion;
use crate::collect::loads::{MAX_MEMORY_WAIT_MS, covers, exhausted_pool};
use crate::collect::{Collected, Unread, responding_brokers};
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Cleared, Input, Outcome};
use crate::{Evidence, Finding, Fix, Kind, Next, Severity, Subject};
use logbus_client::{Metadata, Partition};
use logbus_model::{SuggestedCommand, format};
use logbus_ops::health::Unit;
use logbus_ops::load::{DelayedDir, Demotion};
use logbus_wire::messages::describe_load::ExhaustedPool;

/// The evidence of a slow broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct SlowBroker {
    /// The slow log directory, if the broker reports one.
    pub log_dir: Option<String>,
    /// Whether writes to it wait and none completes.
    pub is_stalled: bool,
    /// The age of the oldest waiting write if so. Otherwise the mean time of a slow write, the longest time that the
    /// broker was seen to lack a record, or the median time of its produce requests.
    pub delay_ms: i64,
    /// The highest median time of a produce request on any broker, if the brokers measure it.
    pub produce_p50_ms: Option<i64>,
}

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    let loads = &collected.loads;
    let responding = responding_brokers(facts);

    let mut outcome = Outcome::of(causes(collected));
    let undecided = waiting::add_to(&mut outcome, collected);
    let brokers = outcome.findings.iter().map(|finding| format!("broker {}", finding.id.subject));
    let mut reading = Reading::count(outcome.findings.len(), 0, abbreviated_list(brokers));

    // Once a demoted broker has left an ISR, the finding about its replicas names the cause.
    let is_explained = |slow: &mut Finding| {
        input.earlier.iter().any(|earlier| earlier.is_demotion() && earlier.id.subject == slow.id.subject)
    };
    outcome.effects.extend(outcome.findings.extract_if(.., is_explained));

    match &loads.late_followers {
        Some(Err(Unread::Failed(unknown))) => return outcome.with_reading(reading).lacking([unknown.clone()]),
        Some(Err(Unread::NotOffered(why))) if outcome.findings.is_empty() && !covers(&loads.measured, &responding) => {
            reading = Reading::absent(0.0, Unit::Count, why);
        }
        _ => {}
    }

    let down = facts.evidence.silent().chain(facts.fenced.iter().flatten().copied());
    let unchecked = down.chain(loads.measured.errors.keys().copied()).chain(undecided);
    outcome.with_reading(reading).with_cleared(Cleared::AllBut(unchecked.map(Subject::Broker).collect()))
}

/// Returns at most one finding for each broker that delays writes for a known reason.
fn causes(collected: &Collected) -> Vec<Finding> {
    let metadata = &collected.inspection.metadata;
    let measured = &collected.loads.measured;
    let began = |age_ms: i64| Some(collected.inspection.facts.now_ms - age_ms);
    let medians = measured.loads.values().map(|load| load.produce_p50_us);
    let produce_p50_ms = medians.filter(|us| *us >= 0).max().map(|us| us / 1_000);

    let mut slow = Vec::new();
    for &broker in measured.loads.keys() {
        if let Some(DelayedDir { path, is_stalled, delay_ms, age_ms }) =
            measured.delayed_dirs(broker).into_iter().next()
        {
            slow.push((
                broker,
                SlowBroker { log_dir: Some(path), is_stalled, delay_ms, produce_p50_ms },
                began(age_ms),
            ));
        }
    }
    for &(broker, delay_ms) in collected.loads.late_followers.iter().flatten().flatten() {
        slow.push((broker, SlowBroker { delay_ms, produce_p50_ms, ..SlowBroker::default() }, None));
    }

    let all_slow = BTreeSet::from_iter(slow.iter().map(|(broker, ..)| *broker));
    let mut found = Vec::new();
    for (broker, evidence, since) in slow {
        found.push(slow_broker(broker, evidence, &all_slow, metadata).began_at(since));
    }

    // A demoted broker that has left an ISR is reported as the cause of that.
    let has_left_isr = |broker: i32| replicas_on(metadata, broker).any(|partition| !partition.isr.contains(&broker));
    let demotions = measured.demotions().into_iter().filter(|demoted| !has_left_isr(demoted.broker));
    let pools = measured.loads.iter().filter_map(|(broker, load)| Some(out_of_memory(*broker, exhausted_pool(load)?)));

    // A slow disk also explains that requests keep their memory.
    for other in demotions.map(|demoted| in_sync_demotion(&demoted)).chain(pools) {
        if found.iter().all(|known| known.id.subject != other.id.subject) {
            found.push(other);
        }
    }
    found
}

fn replicas_on(metadata: &Metadata, broker: i32) -> impl Iterator<Item = &Partition> {
    let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    partitions.filter(move |partition| partition.replicas.contains(&broker))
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

fn out_of_memory(broker: i32, pool: &ExhaustedPool) -> Finding {
    let size = format::size(pool.limit_bytes);
    let cause = format!("broker {broker} has exhausted its {size} of request memory for {}", pool.name);
    let next = Next::from("look for slow or very large producers in ")
        .then(SuggestedCommand::new("clients list"))
        .then(format!(", or raise queued.max.request.bytes of broker {broker}"));

    Finding {
        effects: vec![format!("a request has been waiting for {}", format::millis(pool.wait_ms))],
        evidence: Evidence::Limit {
            value: Some(pool.wait_ms as f64),
            limit: MAX_MEMORY_WAIT_MS as f64,
            unit: Unit::Ms,
        },
        ..Finding::new(Kind::RequestMemoryExhausted, Subject::Broker(broker), Severity::Warn, cause, next)
    }
}

fn slow_broker(broker: i32, evidence: SlowBroker, all_slow: &BTreeSet<i32>, metadata: &Metadata) -> Finding {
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
    let max_replicas = replicas_on(metadata, broker).map(|partition| partition.replicas.len()).max().unwrap_or(1);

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
    let healthy_brokers = metadata.brokers.keys().filter(|id| !all_slow.contains(id)).count();
    let next = if evidence.is_stalled {
        Next::from(repair)
    } else if healthy_brokers >= max_replicas {
        Fix::DrainBroker { broker }.into()
    } else if all_slow.len() > 1 {
        let all = abbreviated_list(all_slow);
        format!("brokers {all} are all slow, so check the storage or the host that they share, or reduce the load")
            .into()
    } else if max_replicas > 1 {
        let can_restart = SuggestedCommand::new("brokers can-restart").arg(broker);
        Next::from(repair).then("; until then, stop the broker if ").then(can_restart).then(" allows it")
    } else {
        repair.into()
    };

    let severity = if evidence.is_stalled { Severity::Fail } else { Severity::Warn };
    let finding = Finding::new(Kind::SlowBroker, Subject::Broker(broker), severity, cause, next);
    Finding { effects, evidence: Evidence::SlowBroker(evidence), ..finding }
}

#[cfg(test)]
mod tests;
