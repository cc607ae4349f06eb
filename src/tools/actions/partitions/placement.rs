//! Checks the brokers for chosen partitions, and warns of a placement that tolerates fewer failures.

use std::collections::{BTreeMap, BTreeSet};

use crate::groups::Selection;
use crate::{ActionError, Result, list, topics};
use logbus_client::Cluster;
use logbus_model::{CollectRows as _, ErrorCode, SuggestedCommand, Warning, plural};
use logbus_ops::cluster::{Node, listed_brokers};
use logbus_ops::configs::Source;
use logbus_ops::reassign::{Layout, apply};
use logbus_planner::{Move, Plan};
use logbus_text::display;

/// The brokers that chosen partitions are reassigned to.
#[derive(Clone)]
pub enum Placement {
    /// Each partition gets exactly these replicas, the preferred leader first.
    Replicas(Vec<i32>),
    /// The replicas are spread over these brokers and their racks. Each partition keeps its replication factor.
    Onto(Vec<i32>),
}

impl Placement {
    pub(super) fn command(&self, (topic, partitions): &Selection) -> SuggestedCommand {
        let selected = partitions.as_ref().map_or(topic.clone(), |ids| format!("{topic}:{}", display::ids(ids)));
        let command = SuggestedCommand::new("partitions reassign move").arg(selected);
        match self {
            Placement::Replicas(ids) => command.option("--replicas", display::ids(ids)),
            Placement::Onto(ids) => command.option("--onto", display::ids(ids)),
        }
    }

    /// Returns the chosen partitions.
    pub(super) async fn check(&self, cluster: &Cluster, (topic, partitions): &Selection) -> Result<BTreeSet<i32>> {
        let (Placement::Replicas(ids) | Placement::Onto(ids)) = self;
        let mut brokers = BTreeSet::new();
        if let Some(id) = ids.iter().find(|id| !brokers.insert(**id)) {
            return Err(ActionError::usage(format!("broker {id} is listed twice")));
        }
        if brokers.is_empty() {
            return Err(ActionError::usage("the list of brokers is empty"));
        }
        let described = topics::fetch(cluster, topic).await?.partitions;
        let existing: BTreeSet<i32> = described.iter().map(|p| p.index).collect();
        let chosen = partitions.as_ref().map_or(existing.clone(), |ids| ids.iter().copied().collect());
        if let Some(index) = chosen.difference(&existing).next() {
            let message =
                format!("{topic}-{index} does not exist: the topic has {}", plural(existing.len(), "partition"));
            return Err(ActionError::failed(message).with_code(ErrorCode::UnknownTopicOrPartition));
        }
        let mut too_large = described.iter().filter(|p| chosen.contains(&p.index) && p.replicas.len() > brokers.len());
        if let (Placement::Onto(_), Some(partition)) = (self, too_large.next()) {
            apply::nothing_moves(cluster).await?;
            let replicas = plural(partition.replicas.len(), "replica");
            let brokers = plural(brokers.len(), "broker");
            let message = format!("{topic}-{} has {replicas}, which do not fit on {brokers}", partition.index);
            return Err(ActionError::usage(message)
                .with_hint("list more brokers, or give the exact replicas to lower the replication factor"));
        }
        Ok(chosen)
    }
}

/// Returns the warnings about the placement that a plan reaches.
pub(super) async fn warnings(cluster: &Cluster, plan: &Plan) -> Result<Vec<Warning>> {
    let nodes = listed_brokers(cluster).await?.nodes;
    let mut warnings = placement_warnings(plan, &nodes);

    let shrinking = plan.changes().filter(|m| m.to.len() < m.from.len());
    for (topic, factor) in shrinking.map(|m| (&m.topic, m.to.len())).to_set() {
        let min_isr = match topics::config(cluster, topic, "min.insync.replicas").await {
            // The default follows the replication factor, and always leaves a replica to spare.
            Ok((_, Source::Default)) => Ok("1".to_owned()),
            Ok((value, _)) => Ok(value),
            Err(error) => Err(error.message),
        };
        warnings.extend(tolerance_warning(factor, min_isr));
    }
    Ok(crate::report::without_repeats(warnings.into_iter().map(Warning::effect)))
}

fn placement_warnings(plan: &Plan, nodes: &[Node]) -> Vec<String> {
    let brokers: BTreeMap<_, _> = nodes.iter().map(|node| (node.id, node.rack.clone())).to_map();
    let layout = Layout { brokers, ..Layout::default() };
    let racks = layout.spread(&Vec::from_iter(layout.brokers.keys().copied()));
    let is_down = |id: &i32| !nodes.iter().any(|node| node.id == *id && !node.fenced);
    let is_copy = |m: &Move| m.to.len() != m.from.len() || m.adding().next().is_some();
    let warning = |text: &str, applies: &dyn Fn(&Move) -> bool| {
        let names: Vec<String> = plan.changes().filter(|m| applies(m)).map(Move::name).collect();
        (!names.is_empty()).then(|| format!("{text}: {}", list(names)))
    };
    let warnings = [
        warning("replicas would share a rack, although another rack has none", &|m| {
            is_copy(m) && layout.spread(&m.to) < racks.min(m.to.len())
        }),
        warning("a replica stays on a broker that is down, so the reassignment may wait for that broker", &|m| {
            is_copy(m) && m.to.iter().any(is_down)
        }),
    ];
    warnings.into_iter().flatten().collect()
}

/// Warns if a lower replication factor leaves no replica to spare. `shrink_warning` covers one below the min ISR.
fn tolerance_warning(factor: usize, min_isr: Result<String, String>) -> Option<String> {
    match min_isr.map(|value| value.parse::<usize>()) {
        Err(reason) => Some(format!("min.insync.replicas is unknown, and may exceed the replication factor: {reason}")),
        _ if factor == 1 => Some("with one replica, a partition is offline whenever its broker is down".to_owned()),
        Ok(min_isr) => (min_isr == Ok(factor)).then(|| {
            format!(
                "min.insync.replicas={factor} equals the new replication factor, so writes with acks=all fail while \
                 any replica is out of the ISR, for example during a restart"
            )
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings_for(to: &[i32], racks: [Option<&str>; 3], down: i32) -> String {
        let node = |(id, rack): (i32, Option<&str>)| Node {
            id,
            host: String::new(),
            port: 0,
            rack: rack.map(str::to_owned),
            fenced: id == down,
        };
        let m = Move { topic: "t".into(), partition: 0, from: vec![1], to: to.into(), log_dirs: BTreeMap::new() };
        let plan = Plan { moves: vec![(m, 0)], ..Plan::default() };
        placement_warnings(&plan, &(1..).zip(racks).map(node).collect::<Vec<_>>()).join("\n")
    }

    #[test]
    fn a_shared_rack_draws_a_warning_only_if_another_rack_is_unused() {
        let racks = [Some("a"), Some("a"), Some("b")];
        assert!(warnings_for(&[1, 2], racks, 0).starts_with("replicas would share a rack"));
        assert!(warnings_for(&[1, 2], racks, 3).starts_with("replicas would share a rack"));
        assert_eq!(warnings_for(&[1, 3], racks, 0), "");
        assert_eq!(warnings_for(&[1, 2, 3], racks, 0), "");
        assert_eq!(warnings_for(&[1, 2], [None; 3], 0), "");
        assert!(warnings_for(&[1, 3], racks, 1).contains("a broker that is down"));
    }

    #[test]
    fn an_unreadable_min_isr_is_reported_as_unknown() {
        assert!(tolerance_warning(2, Err("denied".into())).unwrap().contains("is unknown"));
        assert!(tolerance_warning(2, Ok("2".into())).unwrap().contains("equals the new replication factor"));
        assert_eq!(tolerance_warning(2, Ok("1".into())), None);
    }
}
