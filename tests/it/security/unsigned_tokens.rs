//! A listener accepts unsigned OAUTHBEARER tokens only if it has no JWKS URL and asks for them, and then with a warning.

use std::fs;

use logbus_model::base64_encode;

use super::logins::raw_connection::RawConnection;
use super::oauth::provider;
use super::secured_node::{ADMIN, SecuredNode};
use crate::support::harness::{command_result, logbus, wait_until};

const WARNING: &str = "INSECURE: listener SASL_PLAINTEXT accepts unsigned OAUTHBEARER tokens";

fn accepts(broker: &SecuredNode, token: &str) -> bool {
    let mut connection = RawConnection::connect(broker.sasl);
    connection.handshake("OAUTHBEARER", 1);
    let response = connection.authenticate(format!("n,,\x01auth=Bearer {token}\x01\x01").into_bytes());
    response.error_code == 0 && response.auth_bytes.is_empty()
}

fn unsigned_token() -> String {
    let part = |json: &str| base64_encode(json.as_bytes()).trim_end_matches('=').to_owned();
    format!("{}.{}.", part(r#"{"alg":"none"}"#), part(r#"{"sub":"admin","exp":99999999999}"#))
}

#[test]
fn a_jwks_url_without_the_handler_class_still_verifies_signatures() {
    let keys = tempfile::NamedTempFile::new().unwrap();
    fs::write(keys.path(), provider::keys()).unwrap();
    let url = format!("file:{}", keys.path().display());
    let settings = [
        &format!("sasl.oauthbearer.jwks.endpoint.url={url}"),
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.expected.issuer=https://idp.example",
    ];
    let allowed = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}");
    let broker = SecuredNode::start(&settings, &[("KAFKA_OPTS", &allowed)]);
    assert!(!accepts(&broker, &unsigned_token()));
    assert!(accepts(&broker, &provider::token("alice", "kafka", 3600)));
    assert!(!broker.log().contains(WARNING));
}

#[test]
fn a_listener_that_accepts_unsigned_tokens_warns_at_startup_and_in_migrate_check() {
    let broker = SecuredNode::start(&[], &[]);
    assert!(wait_until(|| broker.log().contains(WARNING)));
    assert!(accepts(&broker, &unsigned_token()));

    let mut check = logbus(["migrate", "check", "-b", &format!("127.0.0.1:{}", broker.plain)]);
    let report = command_result(check.arg(broker.config()).output().unwrap());
    assert!(report.out.contains(WARNING), "{report:?}");
}

#[test]
fn a_dynamic_jwks_endpoint_is_refused_while_a_listener_accepts_unsigned_tokens() {
    let broker = SecuredNode::start(&[], &[]);
    let setting = "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=\
                   a.OAuthBearerLoginModule required oauth.jwks.endpoint.uri=\"https://idp.example/keys\";";
    let result = command_result(broker.as_user(ADMIN, "configs set --broker 1").arg(setting).output().unwrap());
    assert!(result.code != 0 && result.err.contains("sasl.oauthbearer.jwks.endpoint.url in the config"), "{result:?}");
}
