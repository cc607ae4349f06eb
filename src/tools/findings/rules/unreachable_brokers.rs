//! Finds the brokers that the cluster lists as live, but that do not respond.

use crate::cluster::{Causes, DownBroker, outage};
use crate::rule::{Input, Outcome};
use crate::{Evidence, Finding, Fix, Impact, Kind, Next, Severity, Subject};
use logbus_client::Liveness;
use logbus_model::SuggestedCommand;
use logbus_ops::evidence::UNREACHABLE_CAUSES;
use logbus_ops::health::addresses::{BrokenAddress, Obstacle};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let snapshot = input.snapshot;
    let address = |broker: &DownBroker| snapshot.investigation().address_of(broker.cause.broker);
    // A wrong address has its own finding and check.
    let has_wrong_address =
        |broker: &DownBroker| broker.is_live() && address(broker).is_some_and(BrokenAddress::is_wrong);
    let silent =
        Vec::from_iter(snapshot.nodes.down.iter().filter(|each| !each.is_fenced() && !has_wrong_address(each)));

    let causes = Causes::of(snapshot);
    let finding = |broker: &&DownBroker| {
        if !broker.is_live() {
            return outage::finding(broker, snapshot, &causes);
        }
        let is_in_sync = snapshot.nodes.partitions.iter().all(|each| !each.out.contains(&broker.cause.broker));
        unreachable_but_live(broker, is_in_sync, address(broker))
    };
    Outcome::of(silent.iter().map(finding)).with_reading(outage::reading(&silent))
}

/// Returns the finding for a broker that the cluster counts on. Its replicas are as the metadata lists them.
fn unreachable_but_live(broker: &DownBroker, is_in_sync: bool, address: Option<&BrokenAddress>) -> Finding {
    let id = broker.cause.broker;
    let status = if is_in_sync { "in sync" } else { "live" };
    let is_running = broker.cause.liveness == Some(Liveness::Running);

    let (cause, effect, next) = match address {
        // A forwarded port without a target behaves in the same way, but then no other broker responds either.
        Some(full) if full.obstacle.connection_limit().is_some() && full.has_reachable_peer && is_running => {
            full_listener(full, status)
        }
        _ if is_running => (
            format!("broker {id} is {status}, but unreachable from this machine"),
            address.map_or_else(|| format!("either {UNREACHABLE_CAUSES}"), observation),
            address.map_or_else(|| SuggestedCommand::new("doctor").into(), |broken| access_advice(broken).into()),
        ),
        _ => (
            format!("broker {id} is unreachable, but still listed as {status}"),
            format!("it has just stopped, or {UNREACHABLE_CAUSES}"),
            Next::from(format!("start broker {id} if it has stopped; otherwise "))
                .then(SuggestedCommand::new("doctor"))
                .then(" shows where the connection fails"),
        ),
    };
    Finding {
        effects: vec![effect],
        since: broker.since,
        evidence: Evidence::Broker {
            state: broker.state,
            impact: Impact::default(),
            offline_partitions: Vec::new(),
            topics_without_spare_replica: Vec::new(),
        },
        ..Finding::new(Kind::BrokerDown, Subject::Broker(id), Severity::Fail, cause, next)
    }
}

/// Returns the cause, the effect and the next step for a broker that behaves as it does at a connection limit.
fn full_listener(full: &BrokenAddress, status: &str) -> (String, String, Next) {
    let id = full.broker;
    let limit = full.obstacle.connection_limit().unwrap_or_default();
    let cause = format!("broker {id} is {status}, but accepts no new connections, as when it has reached {limit}");

    let Some(value) = full.shared_limit else {
        let next = format!(
            "restart the client that leaks connections, which `ss -tn` on the machine of broker {id} shows; \
             otherwise raise max.connections or max.connections.per.ip of that broker"
        );
        return (cause, observation(full), next.into());
    };

    // The broker itself cannot be reached, so the change goes to the cluster-wide default.
    let raise = Fix::SetClusterConfig { name: limit.to_owned(), value: (value.max(1) * 2).to_string() };
    let effect = format!(
        "{}; the other brokers have {limit}={value}, and a client that leaks connections will also reach a higher limit",
        observation(full)
    );
    (cause, effect, raise.into())
}

fn observation(broken: &BrokenAddress) -> String {
    let address = &broken.address;
    match broken.obstacle {
        Obstacle::OtherBroker(_) => format!("its advertised address {address} leads to another broker"),
        Obstacle::OtherCluster => format!("its advertised address {address} leads to another cluster"),
        Obstacle::Unresolved => format!("its advertised address {address} does not resolve"),
        Obstacle::Refused => format!("its advertised address {address} refuses connections"),
        // Once the backlog of a full listener has filled up, the kernel drops new connections.
        Obstacle::NoConnection if broken.has_reachable_peer => format!(
            "connections to its advertised address {address} time out or have no route, as with a firewall, a wrong \
             address, or a listener that has long been at max.connections"
        ),
        Obstacle::NoConnection => format!("connections to its advertised address {address} time out or have no route"),
        Obstacle::NoResponse => format!("{address} completes TCP connections, but does not respond on them"),
        Obstacle::Closed => format!("{address} closes new connections"),
    }
}

fn access_advice(broken: &BrokenAddress) -> String {
    let id = broken.broker;
    if broken.has_reachable_peer {
        return format!(
            "open the firewall for {}, or correct advertised.listeners of broker {id}; if both are right, look \
             for a client that leaks connections with `ss -tn` on that broker's machine",
            broken.address
        );
    }
    format!(
        "connect to the brokers' network, or pass --ssh, --proxy or --map-address; if no client can connect, correct \
         advertised.listeners of broker {id}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Outage;
    use crate::cluster::Investigation;
    use crate::cluster::fixtures::{investigated, lines, partition, snapshot};
    use crate::snapshot::NodeFacts;
    use logbus_ops::causes::Cause;

    fn with_silent_broker(liveness: Liveness) -> NodeFacts {
        let cause = Cause { broker: 3, what: "is unreachable".into(), liveness: Some(liveness), ..Cause::default() };
        let state = if liveness == Liveness::Running { Outage::UnreachableFromHere } else { Outage::Unreachable };
        NodeFacts { down: vec![DownBroker { cause, state, since: None }], ..NodeFacts::default() }
    }

    fn address(obstacle: Obstacle) -> BrokenAddress {
        let address = "c:9092".to_owned();
        BrokenAddress { broker: 3, address, obstacle, has_reachable_peer: true, is_running: true, shared_limit: None }
    }

    fn findings_with(address: BrokenAddress) -> Vec<Finding> {
        let investigation = Investigation { addresses: vec![address], ..Investigation::default() };
        investigated(with_silent_broker(Liveness::Running), investigation).evaluate().findings
    }

    #[test]
    fn an_unreachable_live_broker_has_only_the_effects_that_the_metadata_shows() {
        let line = |text: &str| format!("broker-down:3 broker 3 is {text} {UNREACHABLE_CAUSES}");
        let mut running = snapshot(with_silent_broker(Liveness::Running));
        assert_eq!(lines(&running), [line("in sync, but unreachable from this machine: either")]);

        running.nodes.partitions.push(partition(&[3], false, false));
        assert_eq!(lines(&running)[0], line("live, but unreachable from this machine: either"));
        assert!(lines(&running)[1].starts_with("replicas-lagging:3"));

        let listed = snapshot(with_silent_broker(Liveness::Listed));
        assert_eq!(lines(&listed), [line("unreachable, but still listed as in sync: it has just stopped, or")]);
    }

    #[test]
    fn a_port_that_accepts_connections_without_serving_them_names_the_limit() {
        let silent = findings_with(address(Obstacle::NoResponse)).remove(0);
        assert!(
            silent.cause.ends_with("accepts no new connections, as when it has reached max.connections"),
            "{silent}"
        );
        assert!(silent.next.to_string().starts_with("restart the client"), "{}", silent.next);

        let shared_limit = Some(200);
        let closing = findings_with(BrokenAddress { shared_limit, ..address(Obstacle::Closed) }).remove(0);
        assert_eq!(closing.next.to_string(), "logbus configs set --all-brokers max.connections.per.ip=400 --dry-run");
    }

    #[test]
    fn a_wrong_address_replaces_the_unreachable_broker_but_a_missing_network_does_not() {
        assert_eq!(findings_with(address(Obstacle::Unresolved)), []);

        let found =
            findings_with(BrokenAddress { has_reachable_peer: false, ..address(Obstacle::Unresolved) }).remove(0);
        assert_eq!(found.effects, ["its advertised address c:9092 does not resolve"]);
        assert!(found.next.to_string().contains("--ssh"), "{}", found.next);
    }
}
