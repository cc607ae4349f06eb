//! `AWS_MSK_IAM`, against a mock broker that lets the test verify the signature.

use std::sync::{Arc, Mutex};

use bytes::Bytes;

use logbus_client::scripted::{self, MockRequest};
use logbus_credentials::aws::{AwsKey, bearer_token, payload};
use logbus_model::TimestampMs;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use logbus_wire::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

use crate::support::harness::{CommandResult, command_result, logbus};

/// A mock broker that accepts every authentication with a fixed response, and records the SASL messages.
pub(super) struct MockBroker {
    pub(super) address: String,
    received: Arc<Mutex<Vec<(String, Bytes)>>>,
    _runtime: tokio::runtime::Runtime,
}

impl MockBroker {
    pub(super) fn start(response: &'static str) -> MockBroker {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let messages = Arc::new(Mutex::new(Vec::new()));
        let (seen, mut mechanism) = (Arc::clone(&messages), String::new());
        let script = move |request: &MockRequest| match request.key {
            ApiKey::SaslHandshake => {
                mechanism = request.read::<SaslHandshakeRequest>().mechanism;
                request.answer(&SaslHandshakeResponse { error_code: 0, mechanisms: vec![mechanism.clone()] })
            }
            ApiKey::SaslAuthenticate => {
                let messages = request.read::<SaslAuthenticateRequest>().auth_bytes;
                seen.lock().unwrap().push((mechanism.clone(), messages));
                request
                    .answer(&SaslAuthenticateResponse { auth_bytes: response.as_bytes().into(), ..Default::default() })
            }
            _ => None,
        };
        let cluster = runtime.block_on(scripted::cluster(script));
        let address = cluster.config().bootstrap[0].replace("127.0.0.1", "localhost");
        MockBroker { address, received: messages, _runtime: runtime }
    }

    /// Runs `brokers api-versions` with the given config and environment. `home` contains the `.aws` directory.
    fn run(&self, settings: &str, environment: &[(&str, &str)], home: &std::path::Path) -> CommandResult {
        let file = home.join("client.properties");
        std::fs::write(&file, settings).unwrap();
        let mut command = logbus(["brokers", "api-versions", "--timeout", "10s", "-b"]);
        command.arg(&self.address).arg("--command-config").arg(file).env("HOME", home);
        command.env_remove("AWS_CONFIG_FILE").env_remove("AWS_SHARED_CREDENTIALS_FILE");
        command_result(command.envs(environment.iter().copied()).output().unwrap())
    }

    /// Returns the SASL messages since the last call.
    pub(super) fn take_messages(&self) -> Vec<Bytes> {
        self.received.lock().unwrap().drain(..).map(|(_, message)| message).collect()
    }

    /// Returns whether every recorded message is one that `expected` produces for a time in the last 15 minutes.
    fn received_only(&self, mechanism: &str, expected: impl Fn(&str, TimestampMs) -> Vec<u8>) -> bool {
        let messages = std::mem::take(&mut *self.received.lock().unwrap());
        let now = TimestampMs::now();
        // The client signs for the bootstrap host name and for the host in the metadata.
        let is_expected = |message: &Bytes| {
            ["localhost", "127.0.0.1"]
                .iter()
                .any(|host| (0..900).any(|ago| expected(host, now + -1000 * ago) == *message))
        };
        !messages.is_empty() && messages.iter().all(|(by, message)| by == mechanism && is_expected(message))
    }
}

pub(super) const ACKNOWLEDGED: &str = r#"{"version":"2020_10_22","request-id":"1"}"#;
pub(super) const AGENT: &str = concat!("logbus/", env!("CARGO_PKG_VERSION"));

pub(super) fn iam(options: &str) -> String {
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=AWS_MSK_IAM\n\
         sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required {options};\n\
         sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler\n"
    )
}

fn key(id: &str, session: Option<&str>) -> AwsKey {
    AwsKey { id: id.into(), secret: "secret".into(), session: session.map(str::to_owned) }
}

#[test]
fn tools_authenticate_to_amazon_msk_with_the_available_credentials() {
    let listener = MockBroker::start(ACKNOWLEDGED);
    let home = tempfile::tempdir().unwrap();
    let own = home.path().join(".aws");
    std::fs::create_dir(&own).unwrap();
    std::fs::write(own.join("credentials"), "[ops]\naws_access_key_id = OPS\naws_secret_access_key = secret\n")
        .unwrap();
    let printed = r#"{"Version":1,"AccessKeyId":"ROLE","SecretAccessKey":"secret","SessionToken":"t/1"}"#;
    std::fs::write(home.path().join("printed"), printed).unwrap();
    let config = "[profile ops]\nregion = eu-west-1\n[profile role]\nregion = eu-west-2\ncredential_process = cat $HOME/printed\n";
    std::fs::write(own.join("config"), config).unwrap();
    let environment = [
        ("AWS_ACCESS_KEY_ID", "ENV"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_SESSION_TOKEN", "t"),
        ("AWS_REGION", "us-east-1"),
    ];
    for (options, environment, key, region) in [
        ("", &environment[..], key("ENV", Some("t")), "us-east-1"),
        ("awsProfileName=\"ops\"", &[], key("OPS", None), "eu-west-1"),
        ("awsProfileName=\"role\"", &[], key("ROLE", Some("t/1")), "eu-west-2"),
    ] {
        let done = listener.run(&iam(options), environment, home.path());
        assert!(done.out.contains("SaslHandshake"), "{}{}", done.out, done.err);
        let message = |host: &str, at| payload(&key, region, host, AGENT, at).unwrap();
        assert!(listener.received_only("AWS_MSK_IAM", message), "{options}");
    }

    for (options, environment, expected_error) in [
        ("", &[("AWS_REGION", "us-east-1")][..], "AWS_EC2_METADATA_DISABLED is true"),
        ("awsProfileName=\"gone\"", &environment[..], "cannot use awsProfileName=gone: there is no profile gone"),
        ("awsProfileName=\"gone\"", &[("AWS_CONFIG_FILE", "/dev/null")], "gone in /dev/null or ~/.aws/credentials"),
        ("", &environment[..3], "the host name localhost contains no region: set AWS_REGION"),
    ] {
        let done = listener.run(&iam(options), environment, home.path());
        assert!(done.code != 0 && done.err.contains(expected_error), "{options}: {}{}", done.out, done.err);
        assert!(listener.received.lock().unwrap().is_empty());
    }
}

#[test]
fn a_response_that_is_not_from_amazon_msk_is_rejected() {
    let listener = MockBroker::start("welcome");
    let home = tempfile::tempdir().unwrap();
    let environment = [("AWS_ACCESS_KEY_ID", "ENV"), ("AWS_SECRET_ACCESS_KEY", "secret"), ("AWS_REGION", "us-east-1")];
    let done = listener.run(&iam(""), &environment, home.path());
    assert!(done.code != 0 && done.err.contains("its response is not an Amazon MSK acknowledgement"), "{}", done.err);
}

#[test]
fn the_same_keys_sign_a_token_for_oauthbearer() {
    let listener = MockBroker::start("");
    let home = tempfile::tempdir().unwrap();
    let settings = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
                    sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n\
                    sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler\n";
    let environment = [("AWS_ACCESS_KEY_ID", "ENV"), ("AWS_SECRET_ACCESS_KEY", "secret"), ("AWS_REGION", "us-east-1")];
    let done = listener.run(settings, &environment, home.path());
    assert!(done.out.contains("SaslHandshake"), "{}{}", done.out, done.err);
    let key = key("ENV", None);
    let message = |_: &str, at| {
        format!("n,,\u{1}auth=Bearer {}\u{1}\u{1}", bearer_token(&key, "us-east-1", AGENT, at).unwrap()).into_bytes()
    };
    assert!(listener.received_only("OAUTHBEARER", message));
}
