//! The demo on a terminal: sets up the cluster, and hands the terminal to a session.

use super::sandbox::{Echo, Sandbox, Stop};
use super::traffic::TOPICS;
use super::{billing, consumers};

/// With three replicas of each partition, a broker can be drained only if there is a fourth.
const BROKERS: u16 = 4;

const BROKER_CONFIGS: [&str; 4] = [
    // The consumers would otherwise wait for seconds at the start, and after a skip.
    "group.initial.rebalance.delay.ms=0",
    // With the default of five minutes, a leader imbalance would long outlast the restart of a broker.
    "leader.imbalance.check.interval.seconds=1",
    // With 50 partitions each, the internal topics would slow down the start, and crowd out the demo's own topics.
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
];

pub(super) fn run(sandbox: &mut Sandbox) -> Result<(), Stop> {
    note!("Starting {BROKERS} brokers…");
    sandbox.start_cluster(Some(BROKERS), &BROKER_CONFIGS, Echo::Hidden)?;

    for topic in TOPICS {
        set_up(sandbox, &format!("topics create {} --partitions {}", topic.name, topic.partitions))?;
    }

    // With the default limit of 15 minutes, nobody would wait for an incident to show.
    declare_service(sandbox, billing::GROUP, billing::LIMIT)?;
    for group in consumers::GROUPS {
        declare_service(sandbox, group.id, group.limit)?;
    }

    // Only a new process can have the sandbox's environment, which hides the user's profiles from `top`.
    sandbox.run_on_terminal(&["demo".to_owned(), format!("--session={}", std::process::id())])
}

fn declare_service(sandbox: &Sandbox, group: &str, limit: &str) -> Result<(), Stop> {
    set_up(sandbox, &format!("groups declare {group} --service --limit {limit}"))
}

/// Runs a command with a state directory of its own, so that `top` does not offer to undo it.
fn set_up(sandbox: &Sandbox, args: &str) -> Result<(), Stop> {
    sandbox.run(&format!("XDG_STATE_HOME=\"$PWD/setup\" logbus {args}"), Echo::Hidden)
}
