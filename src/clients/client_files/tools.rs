//! The YAML files of rpk, kaf and kafkactl. Each tool's module fills a [`Draft`] with librdkafka's configs, which
//! describe TLS and SASL as these tools do.

mod kaf;
mod kafkactl;
mod rpk;
mod section;

use std::path::Path;

use crate::dialect::Dialect;
use crate::yaml::{self, Node};
use crate::{BOOTSTRAP, Draft, Entry, Problem, format};
use section::Section;

/// A tool whose files logbus reads.
struct Tool {
    name: &'static str,
    /// The top-level keys of which its files have one.
    root_keys: &'static [&'static str],
    /// Returns the clusters of a file.
    clusters: fn(&Node) -> Vec<Cluster<'_>>,
    /// Translates one cluster.
    read: fn(&Section<'_>, &mut Draft) -> Result<(), Problem>,
}

/// The name of a cluster, and its part of the file.
type Cluster<'a> = (Option<&'a str>, &'a Node);

static TOOLS: [Tool; 3] = [rpk::TOOL, kaf::TOOL, kafkactl::TOOL];

/// Returns whether a top-level key marks the file of a tool.
pub(crate) fn is_root_key(key: &str) -> bool {
    TOOLS.iter().any(|tool| tool.root_keys.contains(&key))
}

fn tool_of(root: &Node) -> Option<&'static Tool> {
    let mut matching = TOOLS.iter().filter(|tool| tool.root_keys.iter().any(|key| root.get(key).is_some()));
    // A kubeconfig has both `clusters` and `contexts`.
    matching.next().filter(|_| matching.next().is_none())
}

/// Returns the name of the tool that a text is for, if it is valid YAML.
pub(crate) fn name_of_tool(text: &str) -> Option<&'static str> {
    tool_of(&yaml::parse(text).ok()?).map(|tool| tool.name)
}

/// Reads all clusters of a file in `directory`.
pub(crate) fn entries(text: &str, directory: &Path) -> Result<Vec<Entry>, Problem> {
    let root = yaml::parse(text)?;
    let unknown = || Problem::new("this YAML or JSON is not a config file of rpk, kaf or kafkactl", format::SUPPORTED);
    let tool = tool_of(&root).ok_or_else(unknown)?;
    let clusters = (tool.clusters)(&root);
    if clusters.is_empty() {
        let message = format!("this config file of {} has no cluster", tool.name);
        return Err(Problem::new(message, "check the path, and the indentation of the file"));
    }
    let read = |node: &Node| -> Result<Draft, Problem> {
        let mut draft =
            Draft { dialect: Dialect::Librdkafka, directory: Some(directory.to_owned()), ..Draft::default() };
        (tool.read)(&Section::new(node, "the cluster")?, &mut draft)?;
        Ok(draft)
    };
    Ok(clusters.into_iter().map(|(name, node)| Entry { name: name.map(str::to_owned), draft: read(node) }).collect())
}

/// Returns the items of a list, each with the value of its key `name`.
fn named_items(list: Option<&Node>) -> Vec<Cluster<'_>> {
    list.map_or(&[][..], Node::items).iter().map(|item| (item.get("name").and_then(Node::text), item)).collect()
}

/// Sets the bootstrap servers from the key `brokers`.
fn set_brokers(section: &Section<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let brokers = section.words("brokers")?;
    if !brokers.is_empty() {
        draft.set(BOOTSTRAP, &brokers.join(","));
    }
    Ok(())
}

fn set_protocol(draft: &mut Draft, has_tls: bool, has_sasl: bool) {
    let protocol = match (has_tls, has_sasl) {
        (false, false) => "PLAINTEXT",
        (true, false) => "SSL",
        (false, true) => "SASL_PLAINTEXT",
        (true, true) => "SASL_SSL",
    };
    draft.set("security.protocol", protocol);
}

/// Copies a TLS section, given the tool's keys for the CA, the certificate, the key and skipping verification.
fn set_tls(tls: &Section<'_>, draft: &mut Draft, prefix: &str, keys: [&str; 4]) -> Result<(), Problem> {
    let [ca, certificate, key, insecure] = keys;
    for (from, to) in [(ca, "ca"), (certificate, "certificate"), (key, "key")] {
        tls.copy(from, draft, &format!("{prefix}ssl.{to}.location"))?;
    }
    if tls.flag(insecure)? {
        draft.set(&format!("{prefix}enable.ssl.certificate.verification"), "false");
    }
    Ok(())
}

/// Copies a username and a password, which may contain anything.
fn set_password(sasl: &Section<'_>, draft: &mut Draft, user_key: &str) -> Result<(), Problem> {
    for (from, to) in [(user_key, "sasl.username"), ("password", "sasl.password")] {
        draft.set(to, sasl.text(from)?.unwrap_or_default());
    }
    Ok(())
}

/// Sets the Schema Registry. An address without a scheme gets `https` if `has_tls`.
fn set_registry(draft: &mut Draft, addresses: &[&str], has_tls: bool) {
    let scheme = if has_tls { "https" } else { "http" };
    let url =
        |address: &&str| if address.contains("://") { (*address).to_owned() } else { format!("{scheme}://{address}") };
    draft.set("schema.registry.url", &addresses.iter().map(url).collect::<Vec<_>>().join(","));
}

/// Copies the credentials for the Schema Registry.
fn set_registry_user(section: &Section<'_>, draft: &mut Draft, user_key: &str) -> Result<(), Problem> {
    match (section.text(user_key)?, section.text("password")?.filter(|text| !logbus_config::has_placeholder(text))) {
        (None, _) => {}
        (Some(user), Some(password)) => {
            draft.set("basic.auth.credentials.source", "USER_INFO");
            draft.set("basic.auth.user.info", &format!("{user}:{password}"));
        }
        (Some(_), None) => draft.ignore(
            "the Schema Registry's user",
            "its password is missing or contains `${`; set basic.auth.user.info to USER:PASSWORD",
        ),
    }
    Ok(())
}

/// Returns the error for a way to authenticate that logbus cannot take from the file.
fn unsupported_login(what: &str) -> Problem {
    let hint = "create this profile with `logbus profiles create`; logbus.oauth.token.command can supply a token";
    Problem::new(format!("{what}, which logbus cannot use"), hint)
}

/// Returns the error for a SASL mechanism that is not one of `known`.
fn unknown_mechanism(known: &str) -> Problem {
    Problem::new("the SASL mechanism is not supported", format!("use {known}"))
}
