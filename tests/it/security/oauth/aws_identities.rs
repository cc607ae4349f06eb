//! Temporary AWS credentials. Every endpoint is a mock on loopback.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde_json::json;

use logbus_model::TimestampMs;

use super::aws::iam;
use super::mock_aws::{MockAws, REGION, hex};
use super::mock_http::MockHttp;
use super::mock_msk::MockMsk;
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{CommandResult, command_result, logbus, wait_until};

type Variables<'a> = &'a [(&'a str, &'a str)];

const ARN: &str = "arn:aws:iam::123456789012:role";
const USER: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "USER"), ("AWS_SECRET_ACCESS_KEY", "s3cret")];
const INSTANCE: (&str, &str) = ("AWS_EC2_METADATA_DISABLED", "false");
const TASK: (&str, &str) = ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/task");

struct Cloud {
    aws: MockAws,
    msk: MockMsk,
    home: tempfile::TempDir,
}

impl Cloud {
    /// Starts the mocks with keys that are valid for `seconds`.
    fn start(seconds: i64) -> Cloud {
        let aws = MockAws::start(seconds);
        let cloud = Cloud { msk: MockMsk::start(&aws.keys), aws, home: tempfile::tempdir().unwrap() };
        fs::create_dir_all(cloud.home.path().join(".aws/sso/cache")).unwrap();
        let mut config = format!(
            "[profile user]\naws_access_key_id=USER\naws_secret_access_key=s3cret\n\
             [profile ops]\nrole_arn={ARN}/ops\nsource_profile=user\nexternal_id=x-1\nduration_seconds=900\n\
             [profile chained]\nrole_arn={ARN}/kafka\nsource_profile=ops\nrole_session_name=ann\n\
             [profile from-sso]\nrole_arn={ARN}/kafka\nsource_profile=fresh\n\
             [profile from-ec2]\nrole_arn={ARN}/kafka\ncredential_source=Ec2InstanceMetadata\n\
             [profile broken]\ncredential_process=echo s3cret; echo locked >&2; exit 1\n"
        );
        for (session, token, expires, refresh) in [
            ("fresh", "s3cret-sso", "2999-01-01T00:00:00Z", ""),
            ("stale", "s3cret-sso", "2001-01-01T00:00:00Z", "s3cret-refresh"),
            ("ended", "s3cret-sso", "2001-01-01T00:00:00Z", "revoked"),
            ("revoked", "revoked", "2999-01-01T00:00:00Z", ""),
        ] {
            config += &format!(
                "[profile {session}]\nsso_session={session}\nsso_account_id=123456789012\nsso_role_name=Ops\n\
                 [sso-session {session}]\nsso_region={REGION}\nsso_start_url={}/start\n",
                cloud.aws.http.url
            );
            let cached = json!({"accessToken": token, "expiresAt": expires, "refreshToken": refresh, "clientId": "c",
                "clientSecret": "s3cret", "registrationExpiresAt": "2999-01-01T00:00:00Z"});
            let name = hex(digest(&SHA1_FOR_LEGACY_USE_ONLY, session.as_bytes()));
            cloud.write(&format!(".aws/sso/cache/{name}.json"), &cached.to_string());
        }
        cloud.write(".aws/config", &config);
        cloud.write("token", "s3cret-pod\n");
        cloud
    }

    /// Replaces a file atomically, as Kubernetes does.
    fn write(&self, name: &str, text: &str) {
        fs::write(self.home.path().join("next"), text).unwrap();
        fs::rename(self.home.path().join("next"), self.home.path().join(name)).unwrap();
    }

    /// Builds a command with all of its endpoints on the mock. Relative paths start in its home directory.
    fn command(&self, words: &str, options: &str, variables: Variables<'_>) -> Command {
        self.write("client.properties", &iam(options));
        let mut command = logbus(words.split(' '));
        command.args(["-b", &self.msk.address, "--command-config", "client.properties"]);
        command.current_dir(self.home.path()).env("HOME", self.home.path()).env_remove("AWS_CONFIG_FILE");
        for name in ["AWS_ENDPOINT_URL", "AWS_CONTAINER_SERVICE_ENDPOINT", "AWS_EC2_METADATA_SERVICE_ENDPOINT"] {
            command.env(name, &self.aws.http.url);
        }
        command.env_remove("KAFKA_OPTS").env("AWS_REGION", REGION).envs(variables.iter().copied());
        command
    }

    fn list_topics(&self, options: &str, variables: Variables<'_>) -> CommandResult {
        let result = command_result(self.command("topics list", options, variables).output().unwrap());
        assert!(!format!("{result:?}").contains("s3cret"), "{result:?}");
        result
    }
}

#[test]
fn tools_authenticate_with_each_kind_of_aws_identity() {
    let cloud = Cloud::start(3600);
    let (role, pod) = (format!("{ARN}/kafka"), format!("{}/pod", cloud.aws.http.url));
    let assume = format!("awsRoleArn=\"{role}\"");
    let web_identity = [("AWS_WEB_IDENTITY_TOKEN_FILE", "token"), ("AWS_ROLE_ARN", role.as_str())];
    let pod_identity =
        [("AWS_CONTAINER_CREDENTIALS_FULL_URI", pod.as_str()), ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token")];
    let cases: [(&str, Variables<'_>, &str); 12] = [
        (&assume, &USER, "kafka/logbus < user"),
        (&format!("{assume} awsRoleSessionName=ann awsStsRegion=\"aws-global\""), &[TASK], "kafka/ann < task"),
        (&assume, &web_identity, "kafka/logbus < kafka/logbus < pod"),
        ("", &web_identity, "kafka/logbus < pod"),
        ("", &pod_identity, "pod"),
        ("", &[TASK, INSTANCE], "task"),
        ("", &[INSTANCE], "instance"),
        ("awsProfileName=\"from-ec2\"", &[INSTANCE], "kafka/logbus < instance"),
        ("awsProfileName=fresh", &USER, "Ops < sso"),
        ("", &[("AWS_PROFILE", "stale")], "Ops < refreshed"),
        ("awsProfileName=\"from-sso\"", &[], "kafka/logbus < Ops < sso"),
        ("awsProfileName=chained", &[], "kafka/ann < ops/logbus < user"),
    ];
    for (options, variables, origin) in cases {
        cloud.aws.http.take_requests();
        let result = cloud.list_topics(options, variables);
        assert_eq!(result.code, 0, "{origin}: {result:?}");
        let keys: BTreeSet<_> = cloud.msk.take_logins().into_iter().map(|login| (login.key.id, login.origin)).collect();
        assert_eq!(keys.iter().map(|(_, origin)| origin).collect::<Vec<_>>(), [origin], "connections share one key");
    }
    let first = cloud.aws.http.take_requests().remove(0);
    assert_eq!((first.parameter("ExternalId"), first.parameter("DurationSeconds")), ("x-1", "900"));
    assert!(first.header("authorization").contains(&format!("/{REGION}/sts/")), "{first:?}");
}

#[test]
fn a_failed_aws_source_is_explained_and_no_other_is_tried() {
    let cloud = Cloud::start(3600);
    let denied = format!("awsRoleArn=\"{ARN}/denied\"");
    let (role, pod) = (format!("{ARN}/kafka"), format!("{}/pod", cloud.aws.http.url));
    let garbage = MockHttp::start(|_| (200, "<s3cret".into()));
    let cases: [(&str, Variables<'_>, &str); 9] = [
        (&denied, &USER, "role/denied: AccessDenied: no"),
        ("awsRoleArn=kafka", &USER, "role ARN is invalid"),
        ("awsProfileName=ops", &[("AWS_ENDPOINT_URL_STS", &garbage.url)], "failed to parse"),
        ("", &[("AWS_WEB_IDENTITY_TOKEN_FILE", "gone"), ("AWS_ROLE_ARN", &role), TASK], "cannot read gone"),
        ("", &[("AWS_PROFILE", "ended"), TASK], "aws sso login --profile ended"),
        ("", &[("AWS_PROFILE", "revoked"), TASK], "aws sso login --profile revoked"),
        ("", &[("AWS_PROFILE", "broken"), TASK], "credential_process failed: locked (exit status: 1)"),
        ("", &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &pod), INSTANCE], "the container credentials endpoint failed"),
        ("", &[], "AWS_EC2_METADATA_DISABLED is true"),
    ];
    for (options, variables, expected) in cases {
        let result = cloud.list_topics(options, variables);
        assert!(result.code != 0 && result.err.contains(expected), "{expected}: {result:?}");
    }
    assert!(cloud.msk.take_logins().is_empty());
    let requests = cloud.aws.http.take_requests();
    assert!(requests.iter().all(|request| request.path != "/task" && !request.path.starts_with("/latest")));
}

#[test]
fn only_requests_to_remote_aws_services_use_the_proxy() {
    let cloud = Cloud::start(3600);
    let proxy = MockHttp::start(|_| (403, "stopped by the proxy".into()));
    let variable = ("HTTP_PROXY", proxy.url.as_str());
    for source in [TASK, INSTANCE] {
        assert_eq!(cloud.list_topics("", &[source, variable]).code, 0);
    }
    assert!(proxy.take_requests().is_empty());
    assert!(cloud.list_topics("awsProfileName=ops", &[variable]).err.contains("stopped by the proxy"));
}

#[test]
fn the_daemon_keeps_working_through_three_expiries_of_its_aws_credentials() {
    let cloud = Cloud::start(2);
    let role = format!("{ARN}/kafka");
    let web_identity = [("AWS_WEB_IDENTITY_TOKEN_FILE", "token"), ("AWS_ROLE_ARN", role.as_str())];
    let daemon = AdminDaemon::spawn(&mut cloud.command("admin --listen 127.0.0.1:0", "", &web_identity));
    assert!(wait_until(|| daemon.get("/v3/clusters").status == 200), "{}", daemon.log());
    let clusters = daemon.get("/v3/clusters").json();
    let topics = format!("/v3/clusters/{}/topics", clusters["data"][0]["cluster_id"].as_str().unwrap());
    for round in 1..=3 {
        // Any key for the rotated token was issued after all keys so far, and no request fails while those expire.
        cloud.write("token", &format!("s3cret-pod{round}"));
        let last_expiry = cloud.aws.keys.all().last().unwrap().expires;
        assert!(wait_until(|| {
            let listed = daemon.get(&topics);
            assert_eq!(listed.status, 200, "{}\n{}", listed.body, daemon.log());
            TimestampMs::now() > last_expiry + 1000
        }));
        let created = daemon.request("POST", &topics, &json!({"topic_name": format!("t{round}")}).to_string(), "");
        assert_eq!(created.status, 201, "{}\n{}", created.body, daemon.log());
        let logins = cloud.msk.take_logins();
        assert!(logins.iter().any(|login| login.origin == format!("kafka/logbus < pod{round}")), "{logins:?}");
    }
    let listed = daemon.get(&topics).json();
    assert_eq!(listed["data"].as_array().unwrap().len(), 3, "{listed}");
    assert!(!daemon.log().contains("s3cret"), "{}", daemon.log());
}
