//! kaf's `~/.kaf/config`.

use super::{
    Cluster, Section, Tool, named_items, set_brokers, set_password, set_protocol, set_registry, set_registry_user,
    set_tls, unknown_mechanism, unsupported_login,
};
use crate::librdkafka::jaas_entry;
use crate::yaml::Node;
use crate::{Draft, Problem};

pub(crate) const TOOL: Tool = Tool { name: "kaf", root_keys: &["clusters"], clusters, read };

#[rustfmt::skip]
const KEYS: [&str; 8] = [
    "name", "version", "brokers", "SASL", "TLS", "security-protocol", "schema-registry-url", "schema-registry-credentials",
];
const SASL_KEYS: [&str; 10] = [
    "mechanism",
    "username",
    "password",
    "clientID",
    "clientSecret",
    "tokenURL",
    "scopes",
    "token",
    "version",
    "profile",
];
const TLS_KEYS: [&str; 4] = ["cafile", "clientfile", "clientkeyfile", "insecure"];

fn clusters(root: &Node) -> Vec<Cluster<'_>> {
    named_items(root.get("clusters"))
}

fn read(cluster: &Section<'_>, draft: &mut Draft) -> Result<(), Problem> {
    cluster.warn_about_others(&KEYS, draft)?;
    set_brokers(cluster, draft)?;
    let tls = cluster.section("TLS")?;
    let sasl = cluster.section("SASL")?;
    let protocol = cluster.text("security-protocol")?.unwrap_or("PLAINTEXT").to_ascii_uppercase();
    if !["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"].contains(&protocol.as_str()) {
        return Err(Problem::new("security-protocol is unknown", "use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"));
    }
    if protocol.starts_with("SASL_") && sasl.is_none() {
        let message = format!("security-protocol is {protocol}, but the cluster has no SASL section");
        return Err(Problem::new(message, "check the indentation of the file"));
    }
    // In kaf, each section takes effect whatever the protocol is.
    set_protocol(draft, tls.is_some() || protocol.ends_with("SSL"), sasl.is_some());
    if let Some(tls) = &tls {
        tls.allow_only(&TLS_KEYS)?;
        set_tls(tls, draft, "", TLS_KEYS)?;
    }
    if let Some(sasl) = &sasl {
        read_sasl(sasl, draft)?;
    }
    let Some(url) = cluster.text("schema-registry-url")? else { return Ok(()) };
    set_registry(draft, &[url], false);
    let Some(credentials) = cluster.section("schema-registry-credentials")? else { return Ok(()) };
    credentials.allow_only(&["username", "password"])?;
    set_registry_user(&credentials, draft, "username")
}

fn read_sasl(sasl: &Section<'_>, draft: &mut Draft) -> Result<(), Problem> {
    sasl.allow_only(&SASL_KEYS)?;
    let mechanism = sasl.text("mechanism")?.unwrap_or("PLAIN").to_ascii_uppercase();
    draft.set("sasl.mechanism", &mechanism);
    match mechanism.as_str() {
        "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" => set_password(sasl, draft, "username"),
        "AWS_MSK_IAM" => {
            let profile = sasl.text("profile")?.map(|name| ("awsProfileName".to_owned(), name.to_owned()));
            let entry = jaas_entry("software.amazon.msk.auth.iam.IAMLoginModule", profile.as_slice(), false);
            draft.set("sasl.jaas.config", &entry);
            Ok(())
        }
        "OAUTHBEARER" if sasl.text("token")?.is_some() => Err(unsupported_login("the cluster has a fixed OAuth token")),
        "OAUTHBEARER" => {
            draft.set("sasl.oauthbearer.method", "oidc");
            sasl.copy("clientID", draft, "sasl.oauthbearer.client.id")?;
            sasl.copy("clientSecret", draft, "sasl.oauthbearer.client.secret")?;
            sasl.copy("tokenURL", draft, "sasl.oauthbearer.token.endpoint.url")?;
            let scopes = sasl.list("scopes")?;
            if !scopes.is_empty() {
                draft.set("sasl.oauthbearer.scope", &scopes.join(" "));
            }
            Ok(())
        }
        _ => Err(unknown_mechanism("PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM")),
    }
}
