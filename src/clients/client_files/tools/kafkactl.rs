//! kafkactl's `config.yml`.

use std::path::Path;

use super::{
    Cluster, Section, Tool, set_brokers, set_password, set_protocol, set_registry, set_registry_user, set_tls,
    unknown_mechanism, unsupported_login,
};
use crate::librdkafka::REGISTRY;
use crate::yaml::{Node, shown};
use crate::{Draft, Problem, paths};
use logbus_model::shell_word;

pub(crate) const TOOL: Tool = Tool { name: "kafkactl", root_keys: &["contexts"], clusters, read };

#[rustfmt::skip]
const KEYS: [&str; 11] = [
    "brokers", "tls", "sasl", "kubernetes", "clientID", "kafkaVersion", "requestTimeout", "avro", "schemaRegistry",
    "producer", "consumer",
];

fn clusters(root: &Node) -> Vec<Cluster<'_>> {
    let contexts = root.get("contexts").map(Node::entries).unwrap_or_default();
    contexts.into_iter().map(|(name, context)| (Some(name), context)).collect()
}

fn read(context: &Section<'_>, draft: &mut Draft) -> Result<(), Problem> {
    if let Some(kubernetes) = context.section("kubernetes")?
        && kubernetes.flag("enabled")?
    {
        let hint = "forward a port to each broker, and create the profile with `logbus profiles create --map-address`";
        return Err(Problem::new("the context runs kafkactl in a Kubernetes pod, which logbus does not do", hint));
    }
    context.warn_about_others(&KEYS, draft)?;
    set_brokers(context, draft)?;
    let has_tls = read_tls(context, draft, "")?;
    let has_sasl = read_sasl(context, draft)?;
    set_protocol(draft, has_tls, has_sasl);
    context.copy("clientID", draft, "client.id")?;
    // Older versions have the registry in `avro`.
    for (key, url_key) in [("avro", "schemaRegistry"), ("schemaRegistry", "url")] {
        if let Some(registry) = context.section(key)?
            && let Some(url) = registry.text(url_key)?
        {
            let has_tls = read_tls(&registry, draft, REGISTRY)?;
            set_registry(draft, &[url], has_tls || url.trim_end_matches('/').ends_with(":443"));
            set_registry_user(&registry, draft, "username")?;
        }
    }
    if let Some(producer) = context.section("producer")? {
        if producer.text("partitioner")?.is_some_and(|name| !name.eq_ignore_ascii_case("murmur2")) {
            let message = "the context has another partitioner than murmur2, so keys would go to other partitions";
            return Err(Problem::new(message, "remove it from the file, and choose one with `--set partitioner=NAME`"));
        }
        producer.warn_about_others(&["requiredAcks", "maxMessageBytes", "partitioner"], draft)?;
        producer.copy("maxMessageBytes", draft, "max.request.size")?;
        let acks = [("NoResponse", "0"), ("WaitForLocal", "1"), ("WaitForAll", "all")];
        copy_choice(&producer, "requiredAcks", &acks, draft, "acks")?;
    }
    let Some(consumer) = context.section("consumer")? else { return Ok(()) };
    consumer.warn_about_others(&["isolationLevel"], draft)?;
    let levels = [("ReadCommitted", "read_committed"), ("ReadUncommitted", "read_uncommitted")];
    copy_choice(&consumer, "isolationLevel", &levels, draft, "isolation.level")
}

/// Copies a value that has another name in Java.
fn copy_choice(
    section: &Section<'_>,
    key: &str,
    choices: &[(&str, &str)],
    draft: &mut Draft,
    config: &str,
) -> Result<(), Problem> {
    let Some(written) = section.text(key)? else { return Ok(()) };
    let (_, value) = choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(written)).ok_or_else(|| {
        let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
        Problem::new(format!("{key} has an unknown value"), format!("use one of {}", names.join(", ")))
    })?;
    draft.set(config, value);
    Ok(())
}

/// Returns a section if it has `enabled: true`, after checking its keys.
fn enabled<'a>(
    parent: &Section<'a>,
    key: &str,
    known: &[&str],
    draft: &mut Draft,
) -> Result<Option<Section<'a>>, Problem> {
    let Some(section) = parent.section(key)? else { return Ok(None) };
    section.allow_only(known)?;
    if !section.has("enabled") {
        draft.ignore(&format!("the section `{key}`"), "as in kafkactl, it needs `enabled: true`");
    }
    Ok(section.flag("enabled")?.then_some(section))
}

/// Returns whether TLS is on.
fn read_tls(parent: &Section<'_>, draft: &mut Draft, prefix: &str) -> Result<bool, Problem> {
    let known = ["enabled", "ca", "cert", "certKey", "certKeyPassphrase", "insecure"];
    let Some(tls) = enabled(parent, "tls", &known, draft)? else { return Ok(false) };
    set_tls(&tls, draft, prefix, ["ca", "cert", "certKey", "insecure"])?;
    tls.copy("certKeyPassphrase", draft, &format!("{prefix}ssl.key.password"))?;
    Ok(true)
}

/// Returns whether SASL is on.
fn read_sasl(context: &Section<'_>, draft: &mut Draft) -> Result<bool, Problem> {
    let known = ["enabled", "username", "password", "mechanism", "version", "tokenProvider"];
    let Some(sasl) = enabled(context, "sasl", &known, draft)? else { return Ok(false) };
    let mechanism = match sasl.text("mechanism")?.unwrap_or("plaintext").to_ascii_lowercase().as_str() {
        "plaintext" => "PLAIN",
        "scram-sha256" => "SCRAM-SHA-256",
        "scram-sha512" => "SCRAM-SHA-512",
        "oauth" => "OAUTHBEARER",
        _ => return Err(unknown_mechanism("plaintext, scram-sha256, scram-sha512 or oauth")),
    };
    draft.set("sasl.mechanism", mechanism);
    if mechanism == "OAUTHBEARER" {
        let command = token_command(&sasl, draft.directory.as_deref())?;
        draft.set("logbus.oauth.token.command", &command);
    } else {
        set_password(&sasl, draft, "username")?;
    }
    Ok(true)
}

/// Returns the command line of the plugin `generic`. Other plugins are programs with a protocol of their own.
fn token_command(sasl: &Section<'_>, directory: Option<&Path>) -> Result<String, Problem> {
    let missing = |key: &str| Problem::new(format!("the mechanism oauth needs sasl.{key}"), "add it to the file");
    let provider = sasl.section("tokenProvider")?.ok_or_else(|| missing("tokenProvider"))?;
    let plugin = provider.text("plugin")?.ok_or_else(|| missing("tokenProvider.plugin"))?;
    if plugin != "generic" {
        return Err(unsupported_login(&format!(
            "the context gets its tokens from the kafkactl plugin {}",
            shown(plugin)
        )));
    }
    let options = provider.section("options")?.ok_or_else(|| missing("tokenProvider.options"))?;
    let script = options.text("script")?.ok_or_else(|| missing("tokenProvider.options.script"))?;
    let path = paths::absolute(script, directory);
    // A name that is not a file here is searched in PATH.
    let program = if script.contains('/') || Path::new(&path).is_file() { path.as_str() } else { script };
    let words = std::iter::once(program).chain(options.list("args")?);
    Ok(words.map(shell_word).collect::<Vec<_>>().join(" "))
}
