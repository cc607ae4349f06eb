//! Tokens from a command and with Strimzi's options, and tokens for a Schema Registry.

use serde_json::json;

use super::aws::MockBroker;
use super::mock_http::MockHttp;
use super::provider::{Provider, token};
use super::tools::file;
use crate::security::secured_node::SecuredNode;
use crate::support::harness::{CommandResult, command_result, logbus, signal_term, wait_until};

const OAUTH: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n";
const MODULE: &str = "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
const STRIMZI: &str =
    "sasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler\n";

fn run(words: &str, properties: &str, kafka_opts: &str) -> CommandResult {
    let properties = file(properties);
    let mut command = logbus(words.split(' '));
    command.arg("--command-config").arg(properties.path()).env("KAFKA_OPTS", kafka_opts);
    let result = command_result(command.output().unwrap());
    assert!(!format!("{result:?}").contains("s3cret") && !result.err.contains("unknown setting"), "{result:?}");
    result
}

/// Starts a provider that gives an opaque token to the client `id` with the secret `s3cret`.
fn opaque_provider() -> MockHttp {
    MockHttp::start(|request| match request.header("authorization") {
        "Basic aWQ6czNjcmV0" => (200, json!({"access_token": "s3cret-token", "expires_in": 3600}).to_string()),
        _ => (401, json!({"error": "invalid_client"}).to_string()),
    })
}

#[test]
fn a_broker_verifies_the_tokens_of_a_command_and_of_strimzis_options() {
    let keys = Provider::start().url("/keys");
    let configs = format!(
        "listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=\
         org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler\n\
         sasl.oauthbearer.jwks.endpoint.url={keys}\nsasl.oauthbearer.expected.audience=kafka\n\
         sasl.oauthbearer.expected.issuer=https://idp.example"
    );
    let allowed = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={keys}");
    let node = SecuredNode::start(&[&configs], &[("KAFKA_OPTS", &allowed)]);
    for (audience, is_accepted) in [("kafka", true), ("other", false)] {
        let token = token("admin", audience, 3600);
        let (stored, response) = (file(&token), json!({"access_token": token}).to_string());
        let (path, provider) = (stored.path().display(), MockHttp::start(move |_| (200, response.clone())));
        let endpoint = format!("oauth.token.endpoint.uri=\"{}\" oauth.client.id=id", provider.url);
        for source in [
            format!("logbus.oauth.token.command=cat {path}"),
            format!("{STRIMZI}{MODULE} oauth.access.token.location=\"{path}\";"),
            format!("{STRIMZI}{MODULE} {endpoint} oauth.client.secret=s3cret;"),
        ] {
            let result = run(&format!("topics list -b 127.0.0.1:{}", node.sasl), &format!("{OAUTH}{source}"), "");
            assert_eq!(result.code == 0, is_accepted, "{source}: {result:?}");
        }
    }
}

#[test]
fn a_token_command_runs_once_and_replaces_a_java_handler() {
    let broker = MockBroker::start("");
    let (runs, printed) = (file(""), file(r#"{"token":"s3cret","extensions":{"pool":"new"}}"#));
    let properties = format!(
        "{OAUTH}sasl.login.callback.handler.class=com.example.Handler\n\
         {MODULE} extension_cluster=c extension_pool=old;\nlogbus.oauth.token.command=echo run >> {}; cat {}",
        runs.path().display(),
        printed.path().display()
    );
    let result = run(&format!("brokers api-versions -b {}", broker.address), &properties, "");
    assert!(result.out.contains("SaslHandshake"), "{result:?}");
    let messages = broker.take_messages();
    assert!(messages.len() > 1, "{messages:?}");
    assert!(messages.iter().all(|sent| sent == "n,,\u{1}auth=Bearer s3cret\u{1}cluster=c\u{1}pool=new\u{1}\u{1}"));
    assert_eq!(std::fs::read_to_string(runs.path()).unwrap(), "run\n");
}

#[test]
fn a_background_process_that_holds_the_output_does_not_delay_the_token() {
    let (broker, pid) = (MockBroker::start(""), file(""));
    let properties = format!("{OAUTH}logbus.oauth.token.command=sleep 60 & echo $! > {}; echo t", pid.path().display());
    let result = run(&format!("brokers api-versions -b {}", broker.address), &properties, "");
    signal_term(std::fs::read_to_string(pid.path()).unwrap().trim().parse().unwrap());
    assert!(result.out.contains("SaslHandshake"), "{result:?}");
}

#[test]
fn a_token_command_and_its_children_end_when_logbus_is_killed() {
    let (broker, pid) = (MockBroker::start(""), file(""));
    let command = format!("logbus.oauth.token.command=sleep 600 & echo $! > {}; wait", pid.path().display());
    let properties = file(&format!("{OAUTH}{command}"));
    let mut list = logbus(["topics", "list", "-b", &broker.address, "--command-config"]);
    let mut child = list.arg(properties.path()).spawn().unwrap();
    let sleeper = || std::fs::read_to_string(pid.path()).unwrap().trim().to_owned();
    assert!(wait_until(|| !sleeper().is_empty()));
    // A zombie has no command line.
    let is_running = || std::fs::read(format!("/proc/{}/cmdline", sleeper())).is_ok_and(|line| !line.is_empty());
    assert!(wait_until(is_running));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(wait_until(|| !is_running()));
}

#[test]
fn a_failed_token_command_is_explained_and_nothing_is_sent() {
    let broker = MockBroker::start("");
    for (command, timeout, expected) in [
        ("echo s3cret; echo sign in first >&2; exit 2", "60s", "token.command: sign in first (exit status: 2)"),
        ("echo Welcome; echo s3cret", "60s", "line breaks"),
        ("true", "60s", "the token is empty"),
        ("exec sleep 600", "2s", "token.command: no response within"),
    ] {
        let words = format!("topics list --timeout {timeout} -b {}", broker.address);
        let result = run(&words, &format!("{OAUTH}logbus.oauth.token.command={command}"), "");
        assert!(result.code != 0 && result.err.contains(expected), "{command}: {result:?}");
    }
    assert!(broker.take_messages().is_empty());
}

#[test]
fn strimzis_options_accept_an_opaque_token_and_obey_an_allowlist() {
    let (broker, provider) = (MockBroker::start(""), opaque_provider());
    let words = format!("brokers api-versions -b {}", broker.address);
    let properties = format!(
        "{OAUTH}{STRIMZI}{MODULE} oauth.token.endpoint.uri=\"{}\" oauth.client.id=id oauth.client.secret=s3cret \
         oauth.audience=kafka oauth.access.token.is.jwt=false oauth.sasl.extension.tenant=a;",
        provider.url
    );
    let result = run(&words, &properties, "");
    assert!(result.out.contains("SaslHandshake"), "{result:?}");
    assert_eq!(broker.take_messages()[0], "n,,\u{1}auth=Bearer s3cret-token\u{1}tenant=a\u{1}\u{1}");
    let restricted = run(&words, &properties, "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:/t");
    assert!(restricted.code != 0 && restricted.err.contains("due to restrictions"), "{restricted:?}");
    let bodies: Vec<_> = provider.take_requests().into_iter().map(|request| request.body).collect();
    assert_eq!(bodies, ["grant_type=client_credentials&audience=kafka"]);
}

#[test]
fn a_registry_gets_tokens_from_its_own_provider_or_from_the_brokers_source() {
    let start_registry = || {
        MockHttp::start(|request| match request.header("authorization") {
            "Bearer s3cret-token" => (200, "[]".into()),
            _ => (401, json!({"error_code": 401, "message": "Unauthorized"}).to_string()),
        })
    };
    let (provider, registry, other) = (opaque_provider(), start_registry(), start_registry());
    let base = format!("schema.registry.url={}\nbearer.auth.logical.cluster=lsrc-1\n", registry.url);
    let own = format!(
        "{base}bearer.auth.credentials.source=OAUTHBEARER\nbearer.auth.issuer.endpoint.url={}\n\
         bearer.auth.client.id=id\nbearer.auth.scope=registry\nbearer.auth.identity.pool.id=pool-1\n",
        provider.url
    );
    let complete = format!("{own}bearer.auth.client.secret=s3cret\n");
    let inherit = format!("{base}bearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT\n");
    let command = "logbus.oauth.token.command=echo s3cret-token\n";
    for (properties, pool) in [
        (complete.clone(), "pool-1"),
        (format!("{inherit}{OAUTH}{command}{MODULE} extension_identityPoolId=\"pool-2\";"), "pool-2"),
        (format!("{inherit}{command}"), ""),
    ] {
        let result = run("schemas list", &properties, "");
        assert_eq!(result.code, 0, "{properties}: {result:?}");
        let requests = registry.take_requests();
        assert!(requests.len() > 1, "{requests:?}");
        for request in requests {
            assert_eq!(
                ["target-sr-cluster", "confluent-identity-pool-id"].map(|name| request.header(name)),
                ["lsrc-1", pool]
            );
        }
    }
    // Another registry gets no token.
    assert_ne!(run(&format!("schemas list --schema-registry {}", other.url), &complete, "").code, 0);
    assert_eq!(other.take_requests()[0].header("authorization"), "");
    let bodies: Vec<_> = provider.take_requests().into_iter().map(|request| request.body).collect();
    assert_eq!(bodies, ["grant_type=client_credentials&scope=registry"]);

    for (properties, expected) in [
        (format!("{own}bearer.auth.client.secret=wrong"), "HTTP status 401: invalid_client"),
        (format!("{complete}basic.auth.user.info=a:s3cret"), "not both"),
        (format!("{base}bearer.auth.issuer.endpoint.url={}", provider.url), "needs bearer.auth.credentials.source"),
        (own, "needs bearer.auth.client.secret"),
        (inherit, "no token to inherit"),
    ] {
        let result = run("schemas list", &properties, "");
        assert!(result.code != 0 && result.err.contains(expected), "{expected}: {result:?}");
    }
    assert!(registry.take_requests().is_empty());
}
