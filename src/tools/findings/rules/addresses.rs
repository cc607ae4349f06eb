//! Finds the brokers that are not at their advertised address.

use serde::Serialize;

use crate::collect::Collected;
use crate::reading::Reading;
use crate::rule::{Cleared, Input, Outcome};
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::plural;
use logbus_ops::health::addresses::{BrokenAddress, Obstacle};

/// The evidence of a wrong address.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct WrongAddress {
    /// The advertised address.
    pub address: String,
    /// The broker of the same cluster that responds there, if one does and its ID is known.
    pub responding_broker: Option<i32>,
}

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let inspection = &collected.inspection;
    let led_by = |broker: i32| {
        let partitions = inspection.metadata.topics.values().flat_map(|topic| &topic.partitions);
        partitions.filter(|partition| partition.leader == broker).count()
    };
    let wrong = inspection.broken_addresses.iter().filter(|broken| broken.is_wrong());
    let findings = Vec::from_iter(wrong.map(|broken| finding(broken, led_by(broken.broker))));

    // A broker that does not respond may still have a wrong address.
    let silent = inspection.facts.evidence.silent().map(Subject::Broker).collect();
    let reading = Reading::of_findings(&findings);
    Outcome::of(findings).with_reading(reading).with_cleared(Cleared::AllBut(silent))
}

fn finding(broken: &BrokenAddress, leads: usize) -> Finding {
    let BrokenAddress { broker, address, obstacle, .. } = broken;
    let mut responding_broker = None;
    let mut next = format!("set advertised.listeners of broker {broker} to its own address, and restart it");
    let observation = match obstacle {
        Obstacle::OtherBroker(Some(other)) => {
            responding_broker = Some(*other);
            format!("where broker {other} responds")
        }
        Obstacle::OtherBroker(None) => "where another broker responds".to_owned(),
        Obstacle::OtherCluster => "where another cluster responds".to_owned(),
        Obstacle::Unresolved => {
            next += "; if the name is right, add it to DNS";
            "which does not resolve from this machine".to_owned()
        }
        _ => {
            next += "; if the address is right, check the listener's bind address and the firewall";
            "which refuses connections".to_owned()
        }
    };

    let cause = format!("broker {broker} is running, but advertises {address}, {observation}");
    let mut found = Finding::new(Kind::WrongAddress, Subject::Broker(*broker), Severity::Fail, cause, next);
    if leads > 0 {
        found.effects.push(format!("clients cannot reach the leader of {}", plural(leads, "partition")));
    }
    found.evidence = Evidence::Address(WrongAddress { address: address.clone(), responding_broker });
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_broker_that_responds_instead() {
        let broken = BrokenAddress {
            broker: 3,
            address: "a:9092".to_owned(),
            obstacle: Obstacle::OtherBroker(Some(1)),
            has_reachable_peer: true,
            is_running: true,
            shared_limit: None,
        };

        assert_eq!(
            finding(&broken, 2).to_string(),
            "broker 3 is running, but advertises a:9092, where broker 1 responds: clients cannot reach the leader of 2 \
             partitions"
        );
    }
}
