//! The check that Kafka starts with the brokers' tiered storage settings, and finds the remote segments.

use super::{NodeStorage, Running, VISIBLE, common_location, compare_with_file, failed, value};
use crate::migration::Finding;
use logbus_bucket::BucketUrl;
use logbus_config::Value;

const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";
const URL: &str = "logbus.remote.storage.url";
const MANAGER: &str = VISIBLE[0];
const PLUGIN_HINT: &str =
    "configure Aiven's plugin for the same bucket; \"Migrate back\" in docs/broker/migration.md lists the settings";
const FILES_HINT: &str = "pass the server.properties of every node";

/// Checks a cluster that has the topics `tiered`.
pub(super) fn check_brokers(tiered: &str, brokers: &[Running], files: &[NodeStorage]) -> Vec<Finding> {
    let checked = brokers.iter().map(|broker| (broker.0, check_broker(tiered, broker, files))).collect();
    let hint = "make sure that the plugin is installed on its class path, and has credentials. After the first broker \
                has moved, consume a tiered partition that it leads from the beginning";
    common_location(checked, hint, &|location| {
        format!("according to the files, Kafka can read {tiered} from {location}. No object was read")
    })
}

/// Returns the location from which Kafka would read on this broker.
fn check_broker<'a>(tiered: &str, (id, running): &Running, files: &'a [NodeStorage]) -> Result<&'a str, Finding> {
    let Some(NodeStorage { config, location }) = NodeStorage::of(files, *id) else {
        return Err(failed(format!("cannot check that Kafka has a plugin for {tiered}"), FILES_HINT));
    };
    let location = location
        .as_deref()
        .map_err(|why| failed(format!("Kafka cannot read the remote segments of {tiered}: {why}"), PLUGIN_HINT))?;
    // A broker with its own URL ignores the plugin's settings, so they may have been added since it started.
    let url = running.as_ref().ok().and_then(|running| value(running, URL)?.parse::<BucketUrl>().ok());
    match url.map(|url| url.to_string()) {
        Some(url) if location.strip_suffix('/') == Some(url.trim_end_matches('/')) => Ok(location),
        Some(url) => {
            let detail = format!("the broker runs with {URL}={url}, but the plugin's settings name {location}");
            Err(failed(detail, PLUGIN_HINT))
        }
        None => compare_with_file(running, config).map(|()| location),
    }
}

/// Checks a cluster without tiered topics. Kafka does not start if tiered storage is enabled without a plugin.
pub(super) fn check_startup(brokers: &[Running], files: &[NodeStorage]) -> Vec<Finding> {
    let check = |(id, running): &Running| {
        let ([enable, manager], hint) = match (NodeStorage::of(files, *id), running) {
            (Some(file), _) => (
                [SYSTEM_ENABLE, MANAGER].map(|name| file.config.value(name).map(Value::to_java)),
                "remove the first setting from the file, or configure a plugin",
            ),
            (None, Ok(running)) => (
                [SYSTEM_ENABLE, MANAGER].map(|name| value(running, name).map(str::to_owned)),
                "remove the first setting from the file or configure a plugin, and pass the file to this command",
            ),
            (None, Err(why)) => {
                return Some(failed(format!("cannot read the broker's configs: {why}"), FILES_HINT).about(*id));
            }
        };
        let is_enabled = enable.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let detail = format!("Kafka does not start with {SYSTEM_ENABLE}=true unless {MANAGER} is set");
        (is_enabled && manager.is_none_or(|class| class.is_empty())).then(|| failed(detail, hint).about(*id))
    };
    brokers.iter().filter_map(check).collect()
}
