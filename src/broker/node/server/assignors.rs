//! Validation of the configs that name server-side assignors.

use super::StartError;
use logbus_config::{BrokerConfig, EffectiveGroupConfig};
use logbus_state::groups::consumer::Assignor;

/// Rejects custom assignors, so that no group silently gets another assignment than the operator chose.
pub(super) fn validate_assignors(config: &BrokerConfig) -> Result<(), StartError> {
    let config = EffectiveGroupConfig::new(config, []);
    let check = |setting: &str, built_in: &str, is_built_in: &dyn Fn(&str) -> bool| {
        let Some(custom) = config.list(setting).into_iter().find(|name| !is_built_in(name)) else { return Ok(()) };
        Err(StartError::Unsupported(format!(
            "{setting} names {custom}, which is not supported, because custom assignors need a JVM; use {built_in}"
        )))
    };
    let is_class = |name: &str, class: &str| name.strip_prefix("org.apache.kafka.coordinator.group.") == Some(class);
    check("group.consumer.assignors", "uniform or range", &|name| Assignor::named(name).is_some())?;
    check("group.share.assignors", "simple", &|name| name == "simple" || is_class(name, "assignor.SimpleAssignor"))?;
    check("group.streams.assignors", "sticky", &|name| {
        name == "sticky" || is_class(name, "streams.assignor.StickyTaskAssignor")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_built_in_assignors() {
        let validate = |line: &str| {
            let text = format!(
                "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                 controller.quorum.voters=1@127.0.0.1:9093\n\
                 listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n{line}"
            );
            let (config, _) = BrokerConfig::from_properties(&logbus_model::Properties::parse_str(&text)).unwrap();
            validate_assignors(&config).map_err(|error| error.to_string())
        };
        assert_eq!(validate(""), Ok(()));
        assert_eq!(
            validate("group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor"),
            Ok(())
        );
        for group_type in ["consumer", "share", "streams"] {
            let error = validate(&format!("group.{group_type}.assignors=com.example.Mine")).unwrap_err();
            assert!(error.contains("names com.example.Mine"), "{error}");
        }
    }
}
