//! The second step of a survey, which asks whether clients can write and whether storage does what its configs say.
//!
//! Each module starts from the sample, and requests costly evidence only for what already looks wrong there.

mod addresses;
mod producers;
mod slow_brokers;
mod storage;

use std::collections::BTreeSet;

pub use self::addresses::WrongAddress;
pub use self::producers::BlockedProducer;
pub use self::slow_brokers::SlowBroker;
pub use self::storage::TopicStorage;
use crate::reading::Reading;
use crate::survey::expiring_certificates;
use crate::{Finding, Options, probe};
use logbus_client::Cluster;
use logbus_ops::health::Inspection;
use logbus_ops::load::LoadSource;

/// The sample that a diagnosis starts from.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) inspection: &'a Inspection,
    pub(crate) options: &'a Options,
}

/// What a poller keeps between its surveys, so that it can see trends and rarely repeats a costly request.
#[derive(Debug, Default)]
pub struct Memory {
    slow_brokers: slow_brokers::Memory,
    producers: producers::Memory,
    storage: storage::Memory,
}

/// The readings of some checks, and the findings that are listed under them.
#[derive(Debug, Default)]
pub(crate) struct Diagnosis {
    pub(crate) readings: Vec<Reading>,
    pub(crate) findings: Vec<Finding>,
}

/// Runs all modules side by side, so that their round trips do not add up. A single run starts with an empty memory.
pub(crate) async fn diagnose(context: Context<'_>, memory: &mut Memory) -> Diagnosis {
    let parts = tokio::join!(
        Box::pin(addresses::diagnose(context)),
        Box::pin(diagnose_loads(context, &mut memory.slow_brokers)),
        Box::pin(producers::diagnose(context, &mut memory.producers)),
        Box::pin(storage::diagnose(context, &mut memory.storage)),
        Box::pin(probe::diagnose(context)),
    );

    let mut all = Diagnosis::default();
    for part in <[Diagnosis; 5]>::from(parts) {
        all.readings.extend(part.readings);
        all.findings.extend(part.findings);
    }
    all
}

/// Runs the checks that share one request for each broker's load.
async fn diagnose_loads(context: Context<'_>, memory: &mut slow_brokers::Memory) -> Diagnosis {
    let facts = &context.inspection.facts;
    let silent = BTreeSet::from_iter(facts.evidence.silent());
    let brokers = Vec::from_iter(facts.live.iter().copied().filter(|id| !silent.contains(id)));
    let measured = LoadSource::for_polling(context.cluster).measurements(&brokers, false).await;

    let mut diagnosis = slow_brokers::diagnose(context, &brokers, &measured, memory).await;
    if let Some(certificates) = expiring_certificates(facts, &measured, &context.options.limits) {
        diagnosis.readings.push(certificates.reading);
        diagnosis.findings.extend(certificates.finding);
    }
    diagnosis
}
