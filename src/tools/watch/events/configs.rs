//! Events of configs and ACLs. Only resources that are in both inventories are compared.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::topics::is_other_topic;
use super::{Batch, MAX_ALIKE, some_of};
use crate::inventory::{Configs, Inventory, Origin, Value};
use logbus_connect::MASK;
use logbus_model::CollectRows as _;
use logbus_ops::acls::Acl;
use logbus_ops::configs::Resource;
use logbus_ops::reassign::throttle::{FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS};

/// Longer values are shortened.
const MAX_VALUE_CHARS: usize = 80;
/// A reassignment changes these with every batch, so only the start and the end of its throttle are events.
const THROTTLE_CONFIGS: [&str; 4] = [LEADER_RATE, FOLLOWER_RATE, LEADER_REPLICAS, FOLLOWER_REPLICAS];

pub(super) fn report(old: &Inventory, new: &Inventory, batch: &mut Batch) {
    let mut events = Vec::new();
    for (id, after) in &new.brokers {
        let Some(before) = old.brokers.get(id) else { continue };
        let resource = Resource::broker(*id);
        events.extend(
            changes(before, after).iter().map(|change| (resource.to_string(), format!("{resource}: {change}"))),
        );
    }
    batch.push_many(false, "broker configs changed", events);
    report_throttle(old, new, batch);
    if !Arc::ptr_eq(&old.topics, &new.topics) {
        report_topics(old, new, batch);
    }
    if let Some((before, after)) = old.acls.as_ref().zip(new.acls.as_ref()).filter(|(a, b)| !Arc::ptr_eq(a, b)) {
        report_acls("removed", before.difference(after), batch);
        report_acls("added", after.difference(before), batch);
    }
}

fn report_throttle(old: &Inventory, new: &Inventory, batch: &mut Batch) {
    let has_rate = |configs: &Configs| {
        let mut rates = [LEADER_RATE, FOLLOWER_RATE].into_iter().filter_map(|name| configs.get(name));
        rates.any(|rate| rate.origin == Origin::Override)
    };
    let in_both = || old.brokers.iter().filter_map(|(id, before)| Some((before, new.brokers.get(id)?)));

    let was_throttled = in_both().any(|(before, _)| has_rate(before));
    let is_throttled = in_both().any(|(_, after)| has_rate(after));
    if was_throttled != is_throttled {
        batch.push(false, format!("replication throttle {}", if is_throttled { "set" } else { "removed" }));
    }
}

fn report_topics(old: &Inventory, new: &Inventory, batch: &mut Batch) {
    let mut topics_by_change: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, (id, after)) in new.topics.iter() {
        let Some((_, before)) = old.topics.get(name).filter(|(was, _)| !is_other_topic(*was, *id)) else { continue };
        changes(before, after).into_iter().for_each(|change| topics_by_change.entry(change).or_default().push(name));
    }
    let mut events = Vec::new();
    for (change, topics) in topics_by_change {
        match topics.len() {
            count if count > MAX_ALIKE => batch.push(false, format!("{count} topics: {change} ({})", some_of(topics))),
            _ => events.extend(topics.iter().map(|name| ((*name).to_owned(), format!("topic {name}: {change}")))),
        }
    }
    batch.push_many(false, "topic configs changed", events);
}

/// Describes each config that changed on the resource itself. An inherited change is reported where it was made.
fn changes(before: &Arc<Configs>, after: &Arc<Configs>) -> Vec<String> {
    if Arc::ptr_eq(before, after) {
        return Vec::new();
    }
    let change = |key: &Arc<str>| {
        let old = before.get(key);
        let new = after.get(key);
        let has = |origin| old.iter().chain(&new).any(|value| value.origin == origin);
        let is_own = has(Origin::Override) || has(Origin::File) && !has(Origin::ClusterDefault);
        (old != new && is_own).then(|| format!("{key} {} → {}", describe(old), describe(new)))
    };
    let keys = before.keys().chain(after.keys()).filter(|key| !THROTTLE_CONFIGS.contains(&&***key));
    keys.to_set().into_iter().filter_map(change).collect()
}

fn describe(value: Option<&Value>) -> String {
    let Some(value) = value else { return "not set".to_owned() };
    let text = match value.text.as_deref() {
        None => MASK.to_owned(),
        Some("") => "\"\"".to_owned(),
        Some(text) if text.chars().count() > MAX_VALUE_CHARS => {
            text.chars().take(MAX_VALUE_CHARS).chain(['…']).collect()
        }
        Some(text) => text.to_owned(),
    };
    match value.origin {
        Origin::Override => text,
        Origin::File => format!("{text} (file)"),
        Origin::ClusterDefault | Origin::Default => format!("{text} (default)"),
    }
}

fn report_acls<'a>(verb: &str, acls: impl Iterator<Item = &'a Acl>, batch: &mut Batch) {
    let mut operations: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for Acl { pattern, entry } in acls {
        let key = (&entry.principal, pattern, entry.permission, &entry.host);
        operations.entry(key).or_default().push(entry.operation.word());
    }
    let events = operations.into_iter().map(|((principal, pattern, permission, host), operations)| {
        let permission = permission.word().to_lowercase();
        let operations = operations.join(", ");
        let host = if host == "*" { String::new() } else { format!(" from {host}") };
        (principal.clone(), format!("ACL {verb}: {permission} {principal} {operations} on {pattern}{host}"))
    });
    batch.push_many(false, &format!("ACLs {verb}"), events.collect());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns an inventory of brokers with these throttle rates.
    fn with_rates(rates: [Option<&str>; 2]) -> Inventory {
        let configs = |rate: Option<&str>| {
            let value = rate.map(|rate| Value { text: Some(rate.into()), origin: Origin::Override });
            Arc::new(Configs::from_iter(value.map(|value| (LEADER_RATE.into(), value))))
        };
        Inventory { brokers: [Some(1), Some(2)].into_iter().zip(rates.map(configs)).collect(), ..Inventory::default() }
    }

    #[test]
    fn a_throttle_has_two_events_however_often_it_changes() {
        let polls = [[None, None], [Some("10"), None], [Some("20"), Some("10")], [None, Some("30")], [None, None]];
        let mut batch = Batch { at: 0, events: Vec::new() };
        for [old, new] in polls.map(with_rates).array_windows() {
            report(old, new, &mut batch);
        }

        let texts = Vec::from_iter(batch.events.iter().map(|(_, text)| text));
        assert_eq!(texts, ["replication throttle set", "replication throttle removed"]);
    }
}
