//! The startup check of the address that serves only the Schema Registry.

use logbus_config::BrokerConfig;

/// Checks `logbus.schema.registry.listener`.
///
/// # Errors
/// Returns the problem and a hint.
pub fn check_registry_listener(config: &BrokerConfig) -> Result<(), (String, &'static str)> {
    let Some(address) = config.schema_registry_listener() else { return Ok(()) };
    let line = format!("logbus.schema.registry.listener={address}");

    if config.admin_listener().is_none() || !config.schema_registry_enable() {
        let hint = "set logbus.admin.listener and logbus.schema.registry.enable=true";
        return Err((format!("{line} needs the admin daemon and its registry"), hint));
    }

    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if !has_port || address.contains('/') {
        return Err((format!("{line} is invalid"), "write it as HOST:PORT, such as 127.0.0.1:8081"));
    }
    Ok(())
}
