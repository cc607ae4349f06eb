//! The rules for group configs that the config table cannot express. The messages are Kafka's.

use std::collections::BTreeMap;

use crate::runtime::coordinators::share_fetch::OffsetReset;
use logbus_config::{BrokerConfig, EffectiveGroupConfig};
use logbus_state::groups::streams::ASSIGNOR_NAME;

/// Checks a group's overrides, each of which is valid by itself.
pub(super) fn check(broker: &BrokerConfig, values: &BTreeMap<String, String>) -> Result<(), String> {
    let config = EffectiveGroupConfig::new(broker, values.iter().map(|(name, value)| (&**name, &**value)));
    let value = |name: &str| values.get(name).map(|value| value.trim());

    let name = "streams.task.offset.interval.ms";
    let min = config.long("group.streams.min.task.offset.interval.ms");
    if values.contains_key(name) && config.long(name) < min {
        return Err(format!("{name} must be greater than or equal to {min}"));
    }
    if let Some(assignor) = value("streams.assignor.name").filter(|assignor| *assignor != ASSIGNOR_NAME) {
        return Err(format!(
            "streams.assignor.name '{assignor}' is not a registered task assignor. Registered assignors are: \
             [{ASSIGNOR_NAME}]."
        ));
    }
    for group_type in ["consumer", "share", "streams"] {
        let [session, heartbeat] =
            ["session.timeout.ms", "heartbeat.interval.ms"].map(|end| format!("{group_type}.{end}"));
        if config.long(&session) <= config.long(&heartbeat) {
            return Err(format!("{session} must be greater than {heartbeat}"));
        }
    }
    let name = "share.auto.offset.reset";
    if let Some(reset) = value(name).filter(|reset| OffsetReset::parse(reset) == OffsetReset::Invalid) {
        return Err(format!(
            "Invalid value {reset} for configuration {name}: The value must be 'earliest', 'latest' or of the format \
             'by_duration:<PnDTnHnMn.nS.>'."
        ));
    }
    let name = "errors.deadletterqueue.topic.name";
    if value(name).is_some_and(|topic| topic.starts_with("__")) {
        return Err(format!("{name}: DLQ topic name must not start with '__'"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_values_that_a_group_could_not_use() {
        let check = |name: &str, value: &str| check(&BrokerConfig::standalone(), &[(name.into(), value.into())].into());
        for (name, valid, invalid) in [
            ("streams.task.offset.interval.ms", "15000", "14999"),
            ("streams.assignor.name", "sticky", "mine"),
            ("consumer.heartbeat.interval.ms", "44999", "45000"),
            ("share.auto.offset.reset", "by_duration:PT1M", "by_duration:P1M"),
            ("errors.deadletterqueue.topic.name", "dlq.g", "__dlq"),
        ] {
            assert_eq!(check(name, valid), Ok(()));
            assert!(check(name, invalid).unwrap_err().contains(name));
        }
    }
}
