//! The configs in effect for one consumer, share or streams group.

use super::broker::BrokerConfig;
use super::setting::Scope;
use super::table;
use super::value::Value;

/// A group's overrides on top of the broker's values.
///
/// The getters take the name of a group config, such as `consumer.session.timeout.ms`, or of a broker config.
#[derive(Debug)]
pub struct EffectiveGroupConfig<'a> {
    broker: &'a BrokerConfig,
    overrides: Vec<(&'static str, Value)>,
}

impl<'a> EffectiveGroupConfig<'a> {
    /// Applies a group's overrides. Invalid ones are ignored, because only a later release can have stored them.
    pub fn new<'b>(
        broker: &'a BrokerConfig,
        overrides: impl IntoIterator<Item = (&'b str, &'b str)>,
    ) -> EffectiveGroupConfig<'a> {
        let parse = |(name, text)| {
            let setting = table::find(Scope::Group, name)?;
            Some((setting.name, Value::parse(setting, text).ok()?))
        };
        EffectiveGroupConfig { broker, overrides: overrides.into_iter().filter_map(parse).collect() }
    }

    fn value(&self, name: &str) -> Option<Value> {
        if let Some((_, value)) = self.overrides.iter().find(|(overridden, _)| *overridden == name) {
            return Some(value.clone());
        }
        let Some(setting) = table::find(Scope::Group, name) else {
            debug_assert!(table::find(Scope::Broker, name).is_some(), "{name} is not a config");
            return self.broker.value(name).cloned();
        };
        match setting.synonym {
            Some(synonym) => self.broker.value(synonym).cloned(),
            None => setting.default.and_then(|text| Value::parse(setting, text).ok()),
        }
    }

    /// Returns an int or short config. It is clamped to the broker's limits, which may have changed since it was set.
    pub fn int(&self, name: &str) -> i32 {
        let value = i32::try_from(self.long(name)).unwrap_or(i32::MAX);
        let limit = |which: &str| {
            let (protocol, suffix) = name.split_once('.')?;
            match self.broker.value(&format!("group.{protocol}.{which}.{}", suffix.trim_start_matches("num."))) {
                Some(Value::Int(limit)) => Some(*limit),
                _ => None,
            }
        };
        value.max(limit("min").unwrap_or(i32::MIN)).min(limit("max").unwrap_or(i32::MAX))
    }

    /// Returns a long config.
    pub fn long(&self, name: &str) -> i64 {
        match self.value(name) {
            Some(Value::Long(n)) => n,
            Some(Value::Int(n)) => i64::from(n),
            Some(Value::Short(n)) => i64::from(n),
            _ => 0,
        }
    }

    /// Returns a boolean config.
    pub fn boolean(&self, name: &str) -> bool {
        self.value(name) == Some(Value::Boolean(true))
    }

    /// Returns a string config, or `None` if it is not set.
    pub fn text(&self, name: &str) -> Option<String> {
        match self.value(name) {
            Some(Value::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns a list config.
    pub fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Some(Value::List(items)) => items,
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_wins_within_the_limits_of_the_broker() {
        let broker = BrokerConfig::standalone();
        let timeout = |text| {
            EffectiveGroupConfig::new(&broker, [("consumer.session.timeout.ms", text)])
                .int("consumer.session.timeout.ms")
        };
        assert_eq!(["50000", "1", "900000", "soon"].map(timeout), [50_000, 45_000, 60_000, 45_000]);
        let standbys = EffectiveGroupConfig::new(&broker, [("streams.num.standby.replicas", "9")]);
        assert_eq!(standbys.int("streams.num.standby.replicas"), 2);
    }

    #[test]
    fn falls_back_to_the_broker_and_to_defaults() {
        let broker = BrokerConfig::standalone();
        let config = EffectiveGroupConfig::new(&broker, []);
        assert_eq!(config.int("share.delivery.count.limit"), 5);
        assert_eq!(config.text("share.auto.offset.reset").as_deref(), Some("latest"));
        assert_eq!(config.list("group.consumer.assignors"), ["uniform", "range"]);
        assert!(config.boolean("share.renew.acknowledge.enable"));
    }
}
