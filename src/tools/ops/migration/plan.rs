//! The order in which nodes are switched.

use logbus_model::SortRows;
use serde::Serialize;

use super::{Node, Software, Status};

/// The remaining steps of a migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The software that all nodes run at the end.
    pub to: Software,
    /// One step per node that does not run it yet.
    pub steps: Vec<Step>,
}

/// Stopping one node, and starting the other software on its directories.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// `node.id`.
    pub node: i32,
    /// `process.roles`.
    pub roles: &'static str,
    /// The effect on the metadata quorum, if the node is a voter.
    pub quorum: Option<QuorumEffect>,
}

/// What switching a voter does to the metadata quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum QuorumEffect {
    /// The old software keeps the majority. The voter follows its leader without voting.
    Follows,
    /// The new software gets the majority. There is no active controller until the node has started.
    Handover,
    /// The new software already has the majority, and the node votes again.
    Joins,
}

/// Returns the steps that are left. Brokers go to logbus before the voters, because their steps do not touch the
/// quorum. A migration to Kafka has the opposite order.
pub fn plan(status: &Status, to: Software) -> Plan {
    let mut pending: Vec<&Node> = status.nodes.iter().filter(|node| node.software != Some(to)).collect();
    pending.sort_rows_by_key(|node| (node.controller, node.id));
    if to == Software::Kafka {
        pending.reverse();
    }
    let majority = status.voters().count() / 2 + 1;
    let mut switched = status.voters().filter(|node| node.software == Some(to)).count();
    let step = |node: &Node| {
        let quorum = node.controller.then(|| {
            switched += 1;
            match switched.cmp(&majority) {
                std::cmp::Ordering::Less => QuorumEffect::Follows,
                std::cmp::Ordering::Equal => QuorumEffect::Handover,
                std::cmp::Ordering::Greater => QuorumEffect::Joins,
            }
        });
        Step { node: node.id, roles: node.roles(), quorum }
    };
    Plan { to, steps: pending.into_iter().map(step).collect() }
}

#[cfg(test)]
mod tests {
    use super::QuorumEffect::{Follows, Handover, Joins};
    use super::*;

    /// Returns the steps for voters 1 to 3 and brokers 4 and 5, of which `migrated` run logbus.
    fn steps(migrated: &[i32], to: Software) -> Vec<(i32, Option<QuorumEffect>)> {
        let node = |id| {
            let software = Some(if migrated.contains(&id) { Software::Logbus } else { Software::Kafka });
            Node { id, broker: id > 3, controller: id <= 3, software, problems: Vec::new() }
        };
        let status = Status { stable: true, active_controller: 1, nodes: (1..=5).map(node).collect() };
        plan(&status, to).steps.iter().map(|step| (step.node, step.quorum)).collect()
    }

    #[test]
    fn brokers_go_first_and_the_second_of_three_voters_hands_the_quorum_over() {
        let expected = [(4, None), (5, None), (1, Some(Follows)), (2, Some(Handover)), (3, Some(Joins))];
        assert_eq!(steps(&[], Software::Logbus), expected);
    }

    #[test]
    fn an_interrupted_migration_continues_or_rolls_back_from_where_it_is() {
        assert_eq!(steps(&[1, 4, 5], Software::Logbus), [(2, Some(Handover)), (3, Some(Joins))]);
        assert_eq!(steps(&[1, 2, 4], Software::Kafka), [(2, Some(Handover)), (1, Some(Joins)), (4, None)]);
        assert_eq!(steps(&[], Software::Kafka), []);
    }
}
