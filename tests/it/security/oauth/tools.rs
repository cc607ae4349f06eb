//! The tools authenticate with tokens from an identity provider, to a broker that verifies them with the provider's
//! keys.

use std::io::Write as _;

use crate::support::apache_kafka::java;
use crate::support::harness::{CommandResult, command_result, free_port, logbus};
use crate::support::tls_proxy::{TlsProxy, fixture};

use super::kafka::{Kafka, allow_options};
use super::provider::{HttpRequest, Provider, private_key, token};

const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";

/// Returns the config of a client that requests its tokens from `url`.
pub(super) fn oauth_config(url: &str, module: &str, more: &str) -> String {
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config={MODULE} {module};\n\
         sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler\n\
         sasl.oauthbearer.token.endpoint.url={url}\n{more}"
    )
}

pub(super) fn file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

/// Runs a logbus command.
fn run(words: &[&str], port: u16, properties: &str, options: &str) -> CommandResult {
    let properties = file(properties);
    let mut command = logbus(words);
    command.arg(format!("localhost:{port}")).arg("--command-config").arg(properties.path());
    command_result(command.env("KAFKA_OPTS", options).output().unwrap())
}

const LIST: &[&str] = &["topics", "list", "--timeout", "20s", "-b"];

pub(super) const SECRET: &str = "sasl.oauthbearer.client.credentials.client.id=id\n\
                      sasl.oauthbearer.client.credentials.client.secret=a/secret\n";

#[test]
#[ignore = "slow: make test-full"]
fn tools_get_tokens_from_a_provider_like_apache_kafka_tools() {
    let provider = Provider::start();
    let keys = provider.url("/keys");
    let Some(kafka) = Kafka::start("tokens from a provider", &keys) else { return };
    let (good, other, gone) = (provider.url("/token"), provider.url("/other"), provider.url("/gone"));
    let secure = free_port();
    let _front = TlsProxy::start(secure, "broker.pem", provider.address());
    let over_tls = format!("https://localhost:{secure}/token");
    let key = file(&private_key());
    let key = key.path().to_str().unwrap();
    let template = file(r#"{"header":{"x":"y"},"payload":{"sub":"service"}}"#);
    let template = template.path().to_str().unwrap();
    let options = allow_options(&[&good, &other, &gone, &over_tls], &[key, template]);

    let signed = format!(
        "sasl.oauthbearer.assertion.private.key.file={key}\nsasl.oauthbearer.assertion.claim.iss=client\n\
         sasl.oauthbearer.assertion.claim.aud=idp\n"
    );
    let subject = "sasl.oauthbearer.assertion.claim.sub=service\n";
    let templated = format!("sasl.oauthbearer.assertion.template.file={template}\n");
    let bearer = "sasl.oauthbearer.jwt.retriever.class=\
                  org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever\n";
    // With each method, logbus sends the provider the same request as Kafka's client, and the broker accepts the token.
    for (name, properties) in [
        ("a secret", oauth_config(&good, "", &format!("{SECRET}sasl.oauthbearer.scope=kafka\n"))),
        (
            "a secret in the login module",
            oauth_config(&good, "clientId=\"id\" clientSecret=\"a/secret\" scope=\"kafka\"", ""),
        ),
        ("a client assertion", oauth_config(&good, "", &format!("{signed}{subject}"))),
        ("a JWT bearer grant", oauth_config(&good, "", &format!("{signed}{templated}{bearer}"))),
    ] {
        let from_logbus = run(LIST, kafka.port, &properties, &options);
        assert_eq!(from_logbus.code, 0, "{name}: {}{}", from_logbus.out, from_logbus.err);
        let from_logbus = provider.asked();
        let properties = file(&properties);
        let from_kafka = java(&kafka.libs)
            .args(options.split(' '))
            .args(["org.apache.kafka.tools.TopicCommand", "--list", "--bootstrap-server"])
            .arg(format!("localhost:{}", kafka.port))
            .arg("--command-config")
            .arg(properties.path())
            .output()
            .unwrap();
        assert!(from_kafka.status.success(), "{name}: {}", String::from_utf8_lossy(&from_kafka.stdout));
        let from_kafka: Vec<HttpRequest> = provider.asked().into_iter().map(without_assertion).collect();
        assert_eq!(from_logbus.into_iter().map(without_assertion).collect::<Vec<_>>(), from_kafka, "{name}");
    }

    // The truststore for the brokers also applies to the provider, unless the login module has its own.
    let trusting = format!("ssl.truststore.location={}\nssl.truststore.type=PEM\n", fixture("ca.pem"));
    let of_module =
        format!("ssl.truststore.location=\"{}\" ssl.truststore.password=\"changeit\"", fixture("trust.p12"));
    for (module, more) in [("", format!("{SECRET}{trusting}")), (of_module.as_str(), SECRET.to_owned())] {
        let done = run(LIST, kafka.port, &oauth_config(&over_tls, module, &more), &options);
        assert_eq!(done.code, 0, "{}{}", done.out, done.err);
    }

    for (name, properties, options, expected) in [
        ("an untrusted CA", oauth_config(&over_tls, "", SECRET), &options, "is not signed by a trusted CA"),
        (
            "a wrong secret",
            oauth_config(&good, "clientId=id clientSecret=wrong", ""),
            &options,
            "HTTP status 401: invalid_client - unknown client",
        ),
        ("a wrong URL", oauth_config(&gone, "", SECRET), &options, "HTTP status 404"),
        ("a token for another audience", oauth_config(&other, "", SECRET), &options, "{\"status\":\"invalid_token\"}"),
        (
            "a URL that is not allowed",
            oauth_config(&good, "", SECRET),
            &String::new(),
            "cannot be accessed due to restrictions",
        ),
    ] {
        let done = run(LIST, kafka.port, &properties, options);
        assert!(done.code != 0 && done.err.contains(expected), "{name}: {}{}", done.out, done.err);
    }

    // All connections of a process share one token.
    let properties = oauth_config(&good, "", SECRET);
    assert_eq!(run(&["topics", "create", "clicks", "-b"], kafka.port, &properties, &options).code, 0);
    provider.asked();
    let written = run(&["doctor", "--topic", "clicks", "--write", "-b"], kafka.port, &properties, &options);
    assert_eq!(written.code, 0, "{}{}", written.out, written.err);
    assert_eq!(provider.asked().len(), 1);

    // The token can also come from a file.
    let stored = file(&token("alice", "kafka", 600));
    let url = format!("file://{}", stored.path().display());
    assert_eq!(run(LIST, kafka.port, &oauth_config(&url, "", ""), "").code, 0);
}

/// Removes the value of the assertion from a request, because its timestamps and signature differ every time.
fn without_assertion(request: HttpRequest) -> HttpRequest {
    let pairs = request.body.split('&').map(|pair| match pair.split_once("assertion=") {
        Some((before, _)) => format!("{before}assertion="),
        None => pair.to_owned(),
    });
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort();
    HttpRequest { body: pairs.join("&"), ..request }
}
