//! The tools log in with tokens that an identity provider gives them, at a broker that checks those by its keys.

use std::io::Write as _;

use crate::support::apache_kafka::java;
use crate::support::harness::{Ran, free_port, logbus, ran};
use crate::support::tls_front::{TlsFront, fixture};

use super::kafka::{Kafka, allowing};
use super::provider::{Asked, Provider, private_key, token};

const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";

/// Settings of a client that asks `url` for its tokens.
pub(super) fn asking(url: &str, module: &str, more: &str) -> String {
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

/// One tool of ours.
fn run(words: &[&str], port: u16, properties: &str, options: &str) -> Ran {
    let properties = file(properties);
    let mut command = logbus(words);
    command.arg(format!("localhost:{port}")).arg("--command-config").arg(properties.path());
    ran(command.env("KAFKA_OPTS", options).output().unwrap())
}

const LIST: &[&str] = &["topics", "list", "--timeout", "20s", "-b"];

pub(super) const SECRET: &str = "sasl.oauthbearer.client.credentials.client.id=id\n\
                      sasl.oauthbearer.client.credentials.client.secret=a/secret\n";

#[test]
fn tools_log_in_with_tokens_of_a_provider_as_kafkas_own_do() {
    let provider = Provider::start();
    let keys = provider.url("/keys");
    let Some(kafka) = Kafka::start("tokens of a provider", &keys) else { return };
    let (good, other, gone) = (provider.url("/token"), provider.url("/other"), provider.url("/gone"));
    let secure = free_port();
    let _front = TlsFront::start(secure, "broker.pem", provider.address());
    let over_tls = format!("https://localhost:{secure}/token");
    let key = file(&private_key());
    let key = key.path().to_str().unwrap();
    let template = file(r#"{"header":{"x":"y"},"payload":{"sub":"service"}}"#);
    let template = template.path().to_str().unwrap();
    let options = allowing(&[&good, &other, &gone, &over_tls], &[key, template]);

    let signed = format!(
        "sasl.oauthbearer.assertion.private.key.file={key}\nsasl.oauthbearer.assertion.claim.iss=client\n\
         sasl.oauthbearer.assertion.claim.aud=idp\n"
    );
    let subject = "sasl.oauthbearer.assertion.claim.sub=service\n";
    let templated = format!("sasl.oauthbearer.assertion.template.file={template}\n");
    let bearer = "sasl.oauthbearer.jwt.retriever.class=\
                  org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever\n";
    // Each way asks the provider for the same as Kafka's own client does, and the broker takes what it gives.
    for (name, properties) in [
        ("a secret", asking(&good, "", &format!("{SECRET}sasl.oauthbearer.scope=kafka\n"))),
        ("a secret of the module", asking(&good, "clientId=\"id\" clientSecret=\"a/secret\" scope=\"kafka\"", "")),
        ("an assertion for the secret", asking(&good, "", &format!("{signed}{subject}"))),
        ("an assertion for a token", asking(&good, "", &format!("{signed}{templated}{bearer}"))),
    ] {
        let own = run(LIST, kafka.port, &properties, &options);
        assert_eq!(own.code, 0, "{name}: {}{}", own.out, own.err);
        let own = provider.asked();
        let properties = file(&properties);
        let theirs = java(&kafka.libs)
            .args(options.split(' '))
            .args(["org.apache.kafka.tools.TopicCommand", "--list", "--bootstrap-server"])
            .arg(format!("localhost:{}", kafka.port))
            .arg("--command-config")
            .arg(properties.path())
            .output()
            .unwrap();
        assert!(theirs.status.success(), "{name}: {}", String::from_utf8_lossy(&theirs.stdout));
        let theirs: Vec<Asked> = provider.asked().into_iter().map(without_assertion).collect();
        assert_eq!(own.into_iter().map(without_assertion).collect::<Vec<_>>(), theirs, "{name}");
    }

    // Whoever is trusted for the brokers is so for the provider, and the module's own settings go before that.
    let trusting = format!("ssl.truststore.location={}\nssl.truststore.type=PEM\n", fixture("ca.pem"));
    let of_module =
        format!("ssl.truststore.location=\"{}\" ssl.truststore.password=\"changeit\"", fixture("trust.p12"));
    for (module, more) in [("", format!("{SECRET}{trusting}")), (of_module.as_str(), SECRET.to_owned())] {
        let done = run(LIST, kafka.port, &asking(&over_tls, module, &more), &options);
        assert_eq!(done.code, 0, "{}{}", done.out, done.err);
    }

    for (name, properties, options, said) in [
        ("a strange authority", asking(&over_tls, "", SECRET), &options, "is not signed by anybody who is trusted"),
        (
            "a wrong secret",
            asking(&good, "clientId=id clientSecret=wrong", ""),
            &options,
            "it answered 401: invalid_client - who is that?",
        ),
        ("a wrong address", asking(&gone, "", SECRET), &options, "it answered 404"),
        ("a token for somebody else", asking(&other, "", SECRET), &options, "{\"status\":\"invalid_token\"}"),
        ("no permission", asking(&good, "", SECRET), &String::new(), "cannot be accessed due to restrictions"),
    ] {
        let done = run(LIST, kafka.port, &properties, options);
        assert!(done.code != 0 && done.err.contains(said), "{name}: {}{}", done.out, done.err);
    }

    // One token serves all connections of a process.
    let properties = asking(&good, "", SECRET);
    assert_eq!(run(&["topics", "create", "clicks", "-b"], kafka.port, &properties, &options).code, 0);
    provider.asked();
    let written = run(&["doctor", "--topic", "clicks", "--write", "-b"], kafka.port, &properties, &options);
    assert_eq!(written.code, 0, "{}{}", written.out, written.err);
    assert_eq!(provider.asked().len(), 1);

    // A file has one as well.
    let stored = file(&token("alice", "kafka", 600));
    let url = format!("file://{}", stored.path().display());
    assert_eq!(run(LIST, kafka.port, &asking(&url, "", ""), "").code, 0);
}

/// The same with no more of an assertion than that there is one: its times and its signature are its own.
fn without_assertion(asked: Asked) -> Asked {
    let pairs = asked.body.split('&').map(|pair| match pair.split_once("assertion=") {
        Some((before, _)) => format!("{before}assertion="),
        None => pair.to_owned(),
    });
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort();
    Asked { body: pairs.join("&"), ..asked }
}
