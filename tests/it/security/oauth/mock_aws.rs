//! STS, SSO, a container agent and the instance metadata service, on one loopback port.

use std::sync::{Arc, Mutex};

use ring::{digest, hmac};
use serde_json::json;

use logbus_credentials::aws::AwsKey;
use logbus_credentials::format_time;
use logbus_model::TimestampMs;

use super::mock_http::{MockHttp, Request};

pub const REGION: &str = "eu-west-1";

/// A key that the mock accepts.
#[derive(Clone, Debug)]
pub struct Issued {
    pub key: AwsKey,
    /// The way in which the client got the key, such as `role/session < container`.
    pub origin: String,
    pub expires: TimestampMs,
}

/// All keys so far. The first is a user's static key.
#[derive(Clone)]
pub struct Keys(Arc<Mutex<Vec<Issued>>>);

impl Keys {
    pub fn all(&self) -> Vec<Issued> {
        self.0.lock().unwrap().clone()
    }

    /// Returns the key in a signature's `Credential`, unless it has expired. A second of grace allows for a slow client.
    pub fn valid(&self, credential: &str) -> Option<Issued> {
        let id = credential.split('/').next()?;
        self.all().into_iter().find(|issued| issued.key.id == id && TimestampMs::now() < issued.expires + 1000)
    }

    fn issue(&self, origin: String, seconds: i64) -> Issued {
        let mut all = self.0.lock().unwrap();
        let number = all.len();
        let (id, secret) = (format!("ASIAMOCK{number:012}"), format!("s3cret/{number}"));
        let key = AwsKey { id, secret, session: Some(format!("s3cret+session/{number}=")) };
        all.push(Issued { key, origin, expires: TimestampMs(((TimestampMs::now().0 + 999) / 1000 + seconds) * 1000) });
        all[number].clone()
    }
}

/// A running mock.
pub struct MockAws {
    pub http: MockHttp,
    pub keys: Keys,
}

impl MockAws {
    /// Starts a mock whose keys are valid for `seconds`. It knows the user `USER` with the secret `s3cret`. It rejects
    /// the role `denied`, and tokens that do not start with `s3cret`.
    pub fn start(seconds: i64) -> MockAws {
        let key = AwsKey { id: "USER".into(), secret: "s3cret".into(), session: None };
        let user = Issued { key, origin: "user".into(), expires: TimestampMs(i64::MAX) };
        let keys = Keys(Arc::new(Mutex::new(vec![user])));
        let issuer = keys.clone();
        let http = MockHttp::start(move |request| match respond(request, &issuer, seconds) {
            Some(body) => (200, body),
            None if request.path == "/" => (
                403,
                "<ErrorResponse><Error><Code>AccessDenied</Code><Message>no</Message></Error></ErrorResponse>".into(),
            ),
            None => (401, String::new()),
        });
        MockAws { http, keys }
    }
}

fn respond(request: &Request, keys: &Keys, seconds: i64) -> Option<String> {
    let holder = |token: &str| token.strip_prefix("s3cret-").map(str::to_owned);
    let agent_response = |origin: String| {
        let Issued { key, expires, .. } = keys.issue(origin, seconds);
        let credentials = json!({"Code": "Success", "AccessKeyId": key.id, "SecretAccessKey": key.secret,
            "Token": key.session, "Expiration": iso(expires)});
        credentials.to_string()
    };
    let has_session = request.header("x-aws-ec2-metadata-token") == "s3cret-session";
    match (request.method.as_str(), request.path.as_str()) {
        (_, "/") => {
            let action = request.parameter("Action");
            let source = match action {
                "AssumeRole" => signer(request, keys)?.origin,
                "AssumeRoleWithWebIdentity" => holder(request.parameter("WebIdentityToken"))?,
                _ => return None,
            };
            let role = request.parameter("RoleArn").rsplit("%2F").next().filter(|role| *role != "denied")?;
            let origin = format!("{role}/{} < {source}", request.parameter("RoleSessionName"));
            let Issued { key: AwsKey { id, secret, session }, expires, .. } = keys.issue(origin, seconds);
            Some(format!(
                "<{action}Response xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><{action}Result><Credentials>\
                 <AccessKeyId>{id}</AccessKeyId><SecretAccessKey>{secret}</SecretAccessKey>\
                 <SessionToken>{}</SessionToken><Expiration>{}</Expiration></Credentials></{action}Result>\
                 </{action}Response>",
                session?,
                iso(expires)
            ))
        }
        ("GET", "/federation/credentials") => {
            let origin =
                format!("{} < {}", request.parameter("role_name"), holder(request.header("x-amz-sso_bearer_token"))?);
            let Issued { key, expires, .. } = keys.issue(origin, seconds);
            let credentials = json!({"accessKeyId": key.id, "secretAccessKey": key.secret, "sessionToken": key.session,
                "expiration": expires.0});
            Some(json!({ "roleCredentials": credentials }).to_string())
        }
        ("POST", "/token") if request.body.contains("s3cret-refresh") => {
            Some(json!({"accessToken": "s3cret-refreshed", "expiresIn": 3600}).to_string())
        }
        ("GET", "/task") => Some(agent_response("task".into())),
        ("GET", "/pod") => holder(request.header("authorization")).map(agent_response),
        ("PUT", "/latest/api/token") => Some("s3cret-session".into()),
        ("GET", "/latest/meta-data/iam/security-credentials/") if has_session => Some("node".into()),
        ("GET", "/latest/meta-data/iam/security-credentials/node") if has_session => {
            Some(agent_response("instance".into()))
        }
        _ => None,
    }
}

fn iso(time: TimestampMs) -> String {
    format_time(time.0 / 1000).replace(' ', "T")
}

pub fn hex(bytes: impl AsRef<[u8]>) -> String {
    bytes.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Verifies a Signature Version 4 in the `Authorization` header, and returns its key.
fn signer(request: &Request, keys: &Keys) -> Option<Issued> {
    let part = |name: &str| request.header("authorization").split([' ', ',']).find_map(|part| part.strip_prefix(name));
    let (credential, signed) = (part("Credential=")?, part("SignedHeaders=")?);
    let (issued, scope) = (keys.valid(credential)?, credential.split_once('/')?.1);
    let hash = |text: &str| hex(digest::digest(&digest::SHA256, text.as_bytes()));
    let mut query: Vec<_> = request.query.split('&').collect();
    query.sort_unstable();
    let headers: String = signed.split(';').map(|name| format!("{name}:{}\n", request.header(name))).collect();
    let canonical = format!("{}\n/\n{}\n{headers}\n{signed}\n{}", request.method, query.join("&"), hash(&request.body));
    let text = format!("AWS4-HMAC-SHA256\n{}\n{scope}\n{}", request.header("x-amz-date"), hash(&canonical));
    let sign = |key: Vec<u8>, text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
    };
    let signature =
        scope.split('/').chain([text.as_str()]).fold(format!("AWS4{}", issued.key.secret).into_bytes(), sign);
    let has_session = request.header("x-amz-security-token") == issued.key.session.as_deref().unwrap_or_default();
    (has_session && hex(signature) == part("Signature=")?).then_some(issued)
}
