//! Findings about brokers that are down, or that accept no connection from this machine.

use std::collections::BTreeSet;

use super::{UnhealthyPartition, effects, with_since};
use crate::reading::abbreviated_list;
use crate::{Evidence, Finding, Impact, Kind, Outage, Severity, Subject};
use logbus_client::Liveness;
use logbus_model::SuggestedCommand;
use logbus_ops::causes::Cause;
use logbus_ops::evidence::UNREACHABLE_CAUSES;
use logbus_ops::health::addresses::{BrokenAddress, Obstacle};

/// A broker that is down for longer than this is probably not just restarting.
const MAX_RESTART_MS: i64 = 5 * 60 * 1000;

/// A broker that is down.
#[derive(Debug)]
pub struct DownBroker {
    /// The broker, and what depends on it.
    pub cause: Cause,
    /// The way in which it is down.
    pub state: Outage,
    /// A phrase such as `since 12:22:14Z`.
    pub since: Option<String>,
    /// How long it has been down at least. A cluster forgets that after a while.
    pub down_ms: Option<i64>,
}

impl DownBroker {
    /// Returns whether the cluster counts on it, although it does not respond.
    pub(super) fn is_live(&self) -> bool {
        self.cause.liveness.is_some()
    }
}

pub(super) fn down(broker: &DownBroker, attributed: Impact, partitions: &[UnhealthyPartition]) -> Finding {
    let Cause { broker: id, replicas, offline, groups, .. } = broker.cause;
    let state = broker.state;
    let impact = Impact { replicas, offline, groups, ..attributed };
    let (word, next) = match state {
        Outage::Unreachable | Outage::UnreachableFromHere => {
            ("unreachable", format!("restart broker {id}, or restore its network"))
        }
        Outage::Fenced => ("fenced", start_or_decommission(id, broker.down_ms)),
        Outage::NotRegistered => ("down", start_or_decommission(id, broker.down_ms)),
    };

    // A drained broker may be stopped on purpose.
    let severity = if replicas == 0 && state != Outage::Unreachable { Severity::Warn } else { Severity::Fail };
    let cause = with_since(&format!("broker {id} is {word}"), broker.since.as_deref());

    let mut effects = effects(impact, "unavailable");
    let topics_without_spare_replica = topics_without_spare_replica(id, partitions);
    if !topics_without_spare_replica.is_empty() {
        let topics = abbreviated_list(&topics_without_spare_replica);
        effects.push(format!("acks=all fails on {topics}, where min.insync.replicas needs every replica"));
    }
    Finding {
        effects,
        evidence: Evidence::Broker { state, impact, topics_without_spare_replica },
        ..Finding::new(Kind::BrokerDown, Subject::Broker(id), severity, cause, next)
    }
}

/// Returns the advice for a stopped broker. The command is only a preview, which names the partitions that would be lost.
fn start_or_decommission(id: i32, down_ms: Option<i64>) -> String {
    let start = format!("start broker {id}, or restart it if it hangs");
    if down_ms.is_some_and(|ms| ms < MAX_RESTART_MS) {
        return start;
    }
    format!("{start}; if it is gone for good, run `{}`", SuggestedCommand::new("brokers decommission").arg(id))
}

/// Returns the topics that are under min ISR although only this broker is missing.
fn topics_without_spare_replica(broker: i32, partitions: &[UnhealthyPartition]) -> Vec<String> {
    let refusing = partitions.iter().filter(|each| each.is_under_min_isr && !each.is_offline && each.out == [broker]);
    BTreeSet::from_iter(refusing.map(|each| &each.at.0)).into_iter().cloned().collect()
}

/// Returns the finding for a broker that the cluster counts on. Its replicas are as the metadata lists them.
pub(super) fn unreachable_but_live(broker: &DownBroker, is_in_sync: bool, address: Option<&BrokenAddress>) -> Finding {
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
            address.map_or_else(|| "logbus doctor".to_owned(), access_advice),
        ),
        _ => (
            format!("broker {id} is unreachable, but still listed as {status}"),
            format!("it has just stopped, or {UNREACHABLE_CAUSES}"),
            format!(
                "restart broker {id} if it has stopped; otherwise `logbus doctor` shows where the connection fails"
            ),
        ),
    };
    Finding {
        effects: vec![effect],
        evidence: Evidence::Broker {
            state: broker.state,
            impact: Impact::default(),
            topics_without_spare_replica: Vec::new(),
        },
        ..Finding::new(Kind::BrokerDown, Subject::Broker(id), Severity::Fail, cause, next)
    }
}

/// Returns the cause, the effect and the next step for a broker that behaves as it does at a connection limit.
fn full_listener(full: &BrokenAddress, status: &str) -> (String, String, String) {
    let id = full.broker;
    let limit = full.obstacle.connection_limit().unwrap_or_default();
    let cause = format!("broker {id} is {status}, but accepts no new connections, as when it has reached {limit}");

    let Some(value) = full.shared_limit else {
        let next = format!(
            "restart the client that leaks connections, which `ss -tn` on the machine of broker {id} shows; \
             otherwise raise max.connections or max.connections.per.ip of that broker"
        );
        return (cause, observation(full), next);
    };

    // The broker itself cannot be reached, so the change goes to the cluster-wide default.
    let raise = SuggestedCommand::new("configs set").flag("--all-brokers").arg(format!("{limit}={}", value.max(1) * 2));
    let effect = format!(
        "{}; the other brokers have {limit}={value}, and a client that leaks connections will also reach a higher limit",
        observation(full)
    );
    (cause, effect, raise.flag("--dry-run").into())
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
