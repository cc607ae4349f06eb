//! Decides which nodes to restart, and in which order.

use super::{Cause, Failure, State, Step};
use crate::hook::Hook;
use logbus_model::{SortRows as _, Warning};

/// A broker or a dedicated controller, as the cluster reports it.
#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub id: i32,
    /// Empty if the cluster does not report it.
    pub host: String,
    pub port: i32,
    pub is_dedicated_controller: bool,
    pub is_active_controller: bool,
    pub is_down: bool,
    pub is_demoted: bool,
    pub has_replicas: bool,
}

impl Node {
    pub(crate) fn address(&self) -> Option<String> {
        (!self.host.is_empty()).then(|| logbus_model::address(&self.host, self.port))
    }
}

pub(super) fn find(nodes: &[Node], id: i32) -> Result<&Node, Failure> {
    nodes.iter().find(|node| node.id == id).ok_or_else(|| {
        let message = format!("broker {id} is not registered");
        Failure::new(Cause::InvalidNode, message, "`logbus brokers list` shows the brokers")
    })
}

/// Returns a step for each of `ids`, or for all nodes. Adds a warning for each node that "all" leaves out.
pub(super) fn select(nodes: &[Node], ids: &[i32], warnings: &mut Vec<Warning>) -> Result<Vec<Step>, Failure> {
    let mut selected = Vec::new();
    for id in ids {
        if !selected.contains(id) {
            selected.push(find(nodes, *id)?.id);
        }
    }
    for node in nodes.iter().filter(|_| ids.is_empty()) {
        // A decommissioned broker stays registered.
        if node.is_down && !node.has_replicas && !node.is_dedicated_controller {
            let fact = format!("node {} is down and has no replicas: name its ID to restart it", node.id);
            warnings.push(Warning::observation(fact));
        } else {
            selected.push(node.id);
        }
    }
    if selected.is_empty() {
        return Err(Failure::new(Cause::InvalidNode, "the cluster lists no live broker", "name the brokers by ID"));
    }
    Ok(selected.into_iter().map(|id| Step { id, port: -1, ..Step::default() }).collect())
}

/// Updates the remaining steps and sorts them. Nodes that are down or demoted go first, because they block the others.
/// Dedicated controllers follow the brokers. The active controller goes last, so that it moves only once.
pub(super) fn order(steps: &mut [Step], nodes: &[Node]) {
    for step in steps.iter_mut().filter(|step| step.state != State::Restarted) {
        let Ok(node) = find(nodes, step.id) else { continue };
        (step.down, step.active_controller) = (node.is_down, node.is_active_controller);
        if !node.host.is_empty() {
            (step.host, step.port) = (node.host.clone(), node.port);
        }
    }

    let is_dedicated = |step: &Step| find(nodes, step.id).is_ok_and(|node| node.is_dedicated_controller);
    let is_demoted = |step: &Step| find(nodes, step.id).is_ok_and(|node| node.is_demoted);
    steps.sort_rows_by_key(|step| match step.state {
        State::Restarted => 0,
        State::Unfinished => 1,
        State::Pending if step.down => 2,
        State::Pending if is_demoted(step) => 3,
        State::Pending if step.active_controller => 6,
        State::Pending if is_dedicated(step) => 5,
        State::Pending => 4,
    });
}

/// Validates `$HOST`. It comes from the cluster, and commands such as ssh pass their arguments to another shell.
pub(super) fn check_host(step: &Step, hook: &Hook) -> Result<(), Failure> {
    let Step { id, host, .. } = step;
    if host.starts_with('-') || !host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:%".contains(c)) {
        let message = format!("broker {id} advertises {host:?}, which is not a host name");
        return Err(Failure::new(Cause::InvalidNode, message, "correct its advertised.listeners"));
    }
    if host.is_empty() && (hook.uses("HOST") || hook.uses("PORT")) {
        let message = format!("the cluster does not report the address of node {id}, which the command needs");
        return Err(Failure::new(Cause::InvalidNode, message, "use $ID in the command instead of $HOST and $PORT"));
    }
    Ok(())
}

pub(super) fn blocked(step: &Step) -> Failure {
    let message = format!("broker {} cannot be restarted safely", step.id);
    Failure::new(Cause::Blocked, message, "`logbus health` shows what to fix first").with_details(step.blockers.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> Vec<Node> {
        (1..=4).map(|id| Node { id, has_replicas: true, ..Node::default() }).collect()
    }

    fn ids(steps: &[Step]) -> Vec<i32> {
        steps.iter().map(|step| step.id).collect()
    }

    #[test]
    fn a_demoted_broker_goes_before_those_that_it_blocks() {
        let mut nodes = nodes();
        nodes[2].is_demoted = true;
        let mut steps = select(&nodes, &[], &mut Vec::new()).unwrap();

        order(&mut steps, &nodes);
        assert_eq!(ids(&steps), [3, 1, 2, 4]);
    }

    #[test]
    fn a_down_broker_goes_first_and_the_controller_last_even_if_it_moves() {
        let mut nodes = nodes();
        (nodes[0].is_active_controller, nodes[3].is_down) = (true, true);
        let mut steps = select(&nodes, &[], &mut Vec::new()).unwrap();
        order(&mut steps, &nodes);
        assert_eq!(ids(&steps), [4, 2, 3, 1]);
        steps[0].state = State::Restarted;
        (nodes[0].is_active_controller, nodes[1].is_active_controller) = (false, true);
        order(&mut steps, &nodes);
        assert_eq!(ids(&steps), [4, 3, 1, 2]);
    }

    #[test]
    fn all_nodes_are_the_brokers_and_then_the_controllers_but_no_decommissioned_broker() {
        let mut nodes = nodes();
        let mut warnings = Vec::new();
        (nodes[0].is_dedicated_controller, nodes[1].is_down, nodes[1].has_replicas) = (true, true, false);
        let mut steps = select(&nodes, &[], &mut warnings).unwrap();
        order(&mut steps, &nodes);
        assert_eq!(ids(&steps), [3, 4, 1]);
        assert_eq!(ids(&select(&nodes, &[2, 1, 2], &mut warnings).unwrap()), [2, 1]);
        assert_eq!(warnings.len(), 1);
    }

    #[test]
    fn only_host_names_reach_the_command() {
        let is_valid =
            |host: &str| check_host(&Step { host: host.into(), ..Step::default() }, &Hook::new("ssh $HOST")).is_ok();
        assert!(["kafka-1.example.org", "10.0.0.1", "fe80::1%eth0"].into_iter().all(is_valid));
        assert!(!["a;b", "$(a)", "a b", "-v", "*", "a\nb", ""].into_iter().any(is_valid));
    }
}
