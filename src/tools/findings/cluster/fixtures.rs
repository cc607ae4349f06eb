//! The inputs for the tests of the rules about brokers and partitions.

use std::sync::Arc;

use super::{DownBroker, Investigation, Storage, UnhealthyPartition};
use crate::snapshot::NodeFacts;
use crate::survey::Survey;
use crate::{Outage, Snapshot};
use logbus_ops::causes::Cause;

/// Returns `t-0`, which broker 1 leads unless it is offline.
pub(crate) fn partition(out: &[i32], is_offline: bool, is_under_min_isr: bool) -> UnhealthyPartition {
    let at = ("t".to_owned(), 0);
    let leader = (!is_offline).then_some(1);
    UnhealthyPartition {
        at,
        leader,
        in_sync: usize::from(!is_offline),
        out: out.to_vec(),
        is_offline,
        is_under_min_isr,
    }
}

/// Returns a broker with one replica.
pub(crate) fn stopped(broker: i32, state: Outage) -> DownBroker {
    DownBroker { cause: Cause { broker, replicas: 1, ..Cause::default() }, state, since: None }
}

pub(crate) fn storage(broker: i32, offline_dirs: usize, used_percent: f64) -> Storage {
    Storage { broker, offline_dirs, used_percent: Some(used_percent) }
}

pub(crate) fn snapshot(nodes: NodeFacts) -> Snapshot {
    Snapshot { nodes, ..Snapshot::default() }
}

pub(crate) fn investigated(nodes: NodeFacts, investigation: Investigation) -> Snapshot {
    let mut survey = Survey::default();
    survey.investigation = investigation;
    Snapshot { survey: Some(Arc::new(survey)), ..snapshot(nodes) }
}

pub(crate) fn ids(snapshot: &Snapshot) -> Vec<String> {
    snapshot.evaluate().findings.iter().map(|found| found.id.to_string()).collect()
}

pub(crate) fn lines(snapshot: &Snapshot) -> Vec<String> {
    snapshot.evaluate().findings.iter().map(|found| format!("{} {found}", found.id)).collect()
}
