//! rpk's `rpk.yaml`, one profile from `rpk profile print`, and the `rpk` section of `redpanda.yaml`.

use super::{
    Cluster, Section, Tool, named_items, set_brokers, set_password, set_protocol, set_registry, set_registry_user,
    set_tls, unknown_mechanism, unsupported_login,
};
use crate::librdkafka::{REGISTRY, with_ports};
use crate::yaml::Node;
use crate::{Draft, Problem};

pub(crate) const TOOL: Tool = Tool { name: "rpk", root_keys: &["profiles", "rpk", "kafka_api"], clusters, read };

const REGISTRY_PORT: u16 = 8081;

fn clusters(root: &Node) -> Vec<Cluster<'_>> {
    match (root.get("profiles"), root.get("rpk")) {
        (Some(profiles), _) => named_items(Some(profiles)),
        (None, Some(section)) => vec![(None, section)],
        (None, None) => named_items(Some(root)),
    }
}

/// The other keys of a profile are not checked, because `redpanda.yaml` has dozens for tuning the machine.
fn read(profile: &Section<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let api = profile.section("kafka_api")?;
    if let Some(api) = &api {
        api.warn_about_others(&["brokers", "tls", "sasl"], draft)?;
        set_brokers(api, draft)?;
    }
    // Old files have these sections next to `kafka_api`.
    let section = |key: &str| match api.filter(|api| api.has(key)) {
        Some(api) => api.section(key),
        None => profile.section(key),
    };
    let tls = section("tls")?;
    let sasl = section("sasl")?;
    set_protocol(draft, tls.is_some(), sasl.is_some());
    if let Some(tls) = &tls {
        read_tls(tls, draft, "")?;
    }
    match &sasl {
        Some(sasl) => read_sasl(sasl, draft)?,
        None if profile.flag("from_cloud")? => return Err(cloud_login()),
        None => {}
    }
    let Some(registry) = profile.section("schema_registry")? else { return Ok(()) };
    registry.warn_about_others(&["addresses", "tls"], draft)?;
    let addresses =
        with_ports(registry.words("addresses")?.into_iter().map(|url| url.trim_end_matches('/')), REGISTRY_PORT);
    if addresses.is_empty() {
        return Ok(());
    }
    set_registry(draft, &addresses.iter().map(String::as_str).collect::<Vec<_>>(), registry.has("tls"));
    if let Some(tls) = registry.section("tls")? {
        read_tls(&tls, draft, REGISTRY)?;
    }
    // rpk has one user for all APIs.
    sasl.map_or(Ok(()), |sasl| set_registry_user(&sasl, draft, "user"))
}

fn read_tls(tls: &Section<'_>, draft: &mut Draft, prefix: &str) -> Result<(), Problem> {
    tls.allow_only(&["ca_file", "truststore_file", "cert_file", "key_file", "insecure_skip_verify", "enabled"])?;
    if tls.has("enabled") && !tls.flag("enabled")? {
        let message = "a `tls` section turns TLS on in rpk, but this one has `enabled: false`";
        return Err(Problem::new(message, "remove the section, or `enabled`"));
    }
    let ca = if tls.has("ca_file") { "ca_file" } else { "truststore_file" };
    set_tls(tls, draft, prefix, [ca, "cert_file", "key_file", "insecure_skip_verify"])
}

fn read_sasl(sasl: &Section<'_>, draft: &mut Draft) -> Result<(), Problem> {
    sasl.allow_only(&["user", "password", "mechanism", "type"])?;
    let mechanism = sasl.text("mechanism")?.or(sasl.text("type")?).unwrap_or("SCRAM-SHA-256").to_ascii_uppercase();
    match mechanism.as_str() {
        "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" => draft.set("sasl.mechanism", &mechanism),
        "CLOUD-OIDC" => return Err(cloud_login()),
        "OAUTHBEARER" => return Err(unsupported_login("the profile has a fixed OAuth token")),
        _ => return Err(unknown_mechanism("PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")),
    }
    set_password(sasl, draft, "user")
}

fn cloud_login() -> Problem {
    let hint = "add the `sasl` user and password of the cluster to the profile";
    Problem::new("the profile authenticates with `rpk cloud login`, which logbus cannot use", hint)
}
