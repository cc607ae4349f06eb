use super::*;
use crate::aws::Profiles;

type Pairs<'a> = &'a [(&'a str, &'a str)];

const PROFILES: &str = "\
[profile ci]\naws_access_key_id=C\naws_secret_access_key=s
[profile empty]\nregion=x
[profile half]\naws_access_key_id=H
[profile made]\ncredential_process = make --key
[profile role]\nrole_arn=a\nsource_profile=ci
[profile chained]\nrole_arn=b\nsource_profile=role\nrole_session_name=me
[profile own]\nrole_arn=a\nsource_profile=own\naws_access_key_id=O\naws_secret_access_key=s
[profile sso]\nsso_session=corp\naws_access_key_id=A\naws_secret_access_key=s
[profile from-sso]\nrole_arn=a\nsource_profile=sso
[profile web]\nrole_arn=a\nweb_identity_token_file=/t
[profile from-env]\nrole_arn=a\ncredential_source=Environment
[profile from-ec2]\nrole_arn=a\ncredential_source=Ec2InstanceMetadata
[profile from-ecs]\nrole_arn=a\ncredential_source=EcsContainer
[profile ping]\nrole_arn=a\nsource_profile=pong
[profile pong]\nrole_arn=a\nsource_profile=ping
[profile mfa]\nrole_arn=a\nsource_profile=ci\nmfa_serial=m
[profile login]\nlogin_session=l
[profile sourceless]\nrole_arn=a
[profile long]\nrole_arn=a\nsource_profile=ci\nduration_seconds=1h
";

const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", " E "), ("AWS_SECRET_ACCESS_KEY", "s")];
const NO_INSTANCE: (&str, &str) = ("AWS_EC2_METADATA_DISABLED", "TRUE");

fn describe(identity: &Identity) -> String {
    match identity {
        Identity::Local(CredentialSource::Key(key)) => key.id.clone(),
        Identity::Local(CredentialSource::Command(command)) => format!("$ {command}"),
        Identity::Role(role, source) => format!("{}/{} < {}", role.arn, role.session_name, describe(source)),
        Identity::WebIdentity(role, file) => format!("{}/{} < {file}", role.arn, role.session_name),
        Identity::Sso(profile) => format!("SSO of {profile}"),
        Identity::Container { url, .. } => format!("container {url}"),
        Identity::Instance(endpoint) => format!("instance {}", endpoint.as_deref().unwrap_or_default()),
    }
}

/// `settings` serve as environment variables and as system properties. `default` is the text of the default profile.
fn select(settings: Pairs<'_>, default: &str, options: Pairs<'_>) -> Result<String, String> {
    let get = |pairs: Pairs<'_>, name: &str| pairs.iter().find(|(key, _)| *key == name).map(|pair| pair.1.to_owned());
    let profiles = Profiles::parse(&format!("[default]\n{default}"), PROFILES);
    let setting = |name: &str| get(settings, name);
    let sources = Sources { variable: &setting, property: &setting, profiles: &profiles };
    sources.identity(&|name| get(options, name)).map(|identity| describe(&identity))
}

#[test]
fn follows_the_order_of_amazons_provider_chain() {
    let order: [(Pairs<'_>, &str); 8] = [
        (&KEYS, "E"),
        (&[("aws.accessKeyId", "P"), ("aws.secretKey", "s")], "P"),
        (&[("AWS_WEB_IDENTITY_TOKEN_FILE", "/t"), ("AWS_ROLE_ARN", "w")], "w/logbus < /t"),
        (&[("aws.profile", "made")], "$ make --key"),
        (&[("AWS_PROFILE", "ci")], "C"),
        (
            &[("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2"), ("AWS_CONTAINER_SERVICE_ENDPOINT", "http://[::1]/")],
            "container http://[::1]/v2",
        ),
        (&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/v1")], "container http://127.0.0.1/v1"),
        (&[("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1/")], "instance http://127.0.0.1"),
    ];
    for first in 0..order.len() {
        let settings: Vec<_> = order[first..].iter().flat_map(|(pairs, _)| pairs.iter().copied()).collect();
        assert_eq!(select(&settings, "region=x", &[]).unwrap(), order[first].1);
    }
    assert_eq!(select(order[6].0, "aws_access_key_id=D\naws_secret_access_key=s", &[]).unwrap(), "D");
}

#[test]
fn the_options_of_the_login_module_come_first() {
    let role = ("awsRoleArn", "r");
    let own_key = [role, ("awsRoleAccessKeyId", "K"), ("awsRoleSecretAccessKey", "s"), ("awsRoleSessionName", "n")];
    assert_eq!(select(&KEYS, "", &[role]).unwrap(), "r/logbus < E");
    assert_eq!(select(&KEYS, "", &own_key).unwrap(), "r/n < K");
    assert_eq!(select(&KEYS, "", &[role, ("awsProfileName", "ci")]).unwrap(), "C");
    assert!(select(&KEYS, "", &own_key[..2]).unwrap_err().contains("set both"));
    assert!(select(&KEYS, "", &[("awsAddDefaultProviders", "false")]).unwrap_err().contains("is off"));
}

#[test]
fn a_profile_can_chain_roles_from_any_source() {
    for (profile, expected) in [
        ("chained", "b/me < a/logbus < C"),
        ("own", "a/logbus < O"),
        ("sso", "SSO of sso"),
        ("web", "a/logbus < /t"),
        ("from-env", "a/logbus < E"),
        // A source profile supplies its key if it has one.
        ("from-sso", "a/logbus < A"),
    ] {
        assert_eq!(select(&KEYS, "", &[("awsProfileName", profile)]).unwrap(), expected);
    }
}

#[test]
fn an_unusable_profile_never_falls_back_to_other_keys() {
    for (profile, expected) in [
        ("gone", "there is no profile gone"),
        ("empty", "has no credentials"),
        ("half", "needs both"),
        ("ping", "cycle: ping, pong, ping"),
        ("mfa", "mfa_serial in profile mfa is not supported"),
        ("login", "login_session in profile login is not supported"),
        ("sourceless", "exactly one of"),
        ("long", "is not a number"),
        ("from-ec2", "AWS_EC2_METADATA_DISABLED is true"),
        ("from-ecs", "URI is set"),
    ] {
        let error = select(&[KEYS[0], KEYS[1], NO_INSTANCE], "", &[("awsProfileName", profile)]).unwrap_err();
        assert!(error.starts_with("cannot use awsProfileName=") && error.contains(expected), "{error}");
        let error = select(&[("AWS_PROFILE", profile), NO_INSTANCE], "", &[]).unwrap_err();
        assert!(error.starts_with("cannot use the AWS profile") && error.contains(expected), "{error}");
    }
}

#[test]
fn an_incomplete_source_does_not_fall_back_to_the_machines_role() {
    let container = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/");
    assert!(select(&[KEYS[0], container], "", &[]).unwrap_err().contains("set both"));
    assert!(select(&[("aws.webIdentityTokenFile", "/t"), container], "", &[]).unwrap_err().contains("AWS_ROLE_ARN"));
    assert!(select(&[container], "aws_access_key_id=D", &[]).unwrap_err().contains("needs both"));
}

#[test]
fn the_instance_metadata_source_can_be_turned_off() {
    for off in [NO_INSTANCE, ("aws.disableEc2Metadata", "true")] {
        let error = select(&[off], "", &[]).unwrap_err();
        assert!(error.starts_with("no AWS credentials found") && error.contains(off.0), "{error}");
    }
}
