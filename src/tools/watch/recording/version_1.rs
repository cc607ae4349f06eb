//! Upgrades the lines of version 1, which has the cause of an outage only in the sentence that describes it.

use serde_json::{Map, Value, json};

use crate::samples::OutageCause;

const ENDINGS: [(&str, OutageCause); 4] = [
    ("; the cluster is up, but this address does not work from this machine", OutageCause::UnreachableFromHere),
    ("; the cluster still lists it as live", OutageCause::StillListed),
    ("not listed", OutageCause::NotRegistered),
    ("ZooKeeper does not respond to the brokers", OutageCause::ZookeeperDown),
];

/// Adds the cause wherever a patch sets the reason for an outage.
pub(super) fn upgrade(change: &mut Map<String, Value>) {
    change.get_mut("leaderless").into_iter().for_each(add_cause);

    if let Some(Value::Object(brokers)) = change.get_mut("brokers") {
        brokers.values_mut().filter_map(|broker| broker.get_mut("out")).for_each(add_cause);
    }
}

fn add_cause(since: &mut Value) {
    let Some(why) = since["why"].as_str() else { return };
    let cause = ENDINGS.iter().find(|(ending, _)| why.ends_with(ending)).map(|(_, cause)| cause);
    since["cause"] = json!(cause);
}
