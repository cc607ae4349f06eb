//! OpenID Connect, against a provider that checks the requests as the specification requires.

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::{CONSOLE, HungBroker, Reply, Setup, basic};
use crate::security::oauth::provider::{keys, private_key};
use crate::support::harness::{command_result, logbus, wait_until};
use logbus_credentials::oauth::{Assertion, Signing, base64_url};
use logbus_model::{TimestampMs, base64_encode};

#[derive(Default)]
struct State {
    is_down: bool,
    key_id: &'static str,
    /// Further claims of the UserInfo endpoint, which the discovery document then lists.
    user_info: serde_json::Map<String, Value>,
    /// The query of the authorization request, and the claims of the ID token, by authorization code.
    codes: HashMap<String, (HashMap<String, String>, Value)>,
}

#[derive(Clone)]
struct Provider {
    issuer: String,
    state: Arc<Mutex<State>>,
}

fn decode(text: &str) -> String {
    let mut parts = text.split('%');
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |all, part| {
        format!("{all}{}{}", char::from(u8::from_str_radix(&part[..2], 16).unwrap()), &part[2..])
    })
}

fn fields(query: &str) -> HashMap<String, String> {
    query.split('&').filter_map(|pair| pair.split_once('=')).map(|(name, value)| (name.into(), decode(value))).collect()
}

impl Provider {
    fn start() -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let state = Arc::new(Mutex::new(State { key_id: "first", ..State::default() }));
        let provider = Provider { issuer: format!("http://{}", listener.local_addr().unwrap()), state };
        let server = provider.clone();
        std::thread::spawn(move || listener.incoming().flatten().for_each(|socket| server.serve(&socket)));
        provider
    }

    /// Signs a token for the daemon. `claims` override the defaults.
    fn token(&self, claims: &Value, valid_seconds: i64) -> String {
        let mut all = json!({"iss": self.issuer, "aud": "logbus", "sub": "17"}).as_object().unwrap().clone();
        all.extend(claims.as_object().unwrap().clone());
        let header = json!({"kid": self.state.lock().unwrap().key_id}).as_object().unwrap().clone();
        let assertion =
            Assertion { signing: Signing::Rs256, header, claims: all, valid_seconds, since_seconds: 0, has_id: true };
        let issued = TimestampMs(TimestampMs::now().0 - 100_000);
        assertion.sign(&private_key(), None, issued).unwrap()
    }

    fn serve(&self, mut socket: &TcpStream) {
        let mut input = BufReader::new(socket);
        let head: Vec<String> =
            input.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        let mut body = vec![0; header("content-length: ").parse().unwrap_or(0)];
        input.read_exact(&mut body).unwrap();
        let path = head[0].split(' ').nth(1).unwrap();
        let (status, body) = match self.respond(path, header("authorization: "), &String::from_utf8(body).unwrap()) {
            Some(body) => (200, body.to_string()),
            None => (400, json!({"error": "invalid_grant"}).to_string()),
        };
        write!(socket, "HTTP/1.1 {status} X\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
            .unwrap();
    }

    fn respond(&self, path: &str, authorization: &str, body: &str) -> Option<Value> {
        let url = |path: &str| format!("{}/{path}", self.issuer);
        let mut state = self.state.lock().unwrap();
        match path {
            _ if state.is_down => None,
            "/.well-known/openid-configuration" => Some(json!({"issuer": self.issuer, "jwks_uri": url("keys"),
                "authorization_endpoint": url("auth"), "token_endpoint": url("token"), "userinfo_endpoint": url("me"),
                "claims_supported": state.user_info.keys().collect::<Vec<_>>()})),
            "/keys" => serde_json::from_str(&keys().replace("\"first\"", &format!("\"{}\"", state.key_id))).ok(),
            "/me" => (authorization == "Bearer opaque" && !body.is_empty())
                .then(|| json!({"sub": "17", "groups": ["support"]}).as_object().unwrap().clone())
                .map(|claims| claims.into_iter().chain(state.user_info.clone()).collect()),
            _ => {
                let form = fields(body);
                let (request, claims) = state.codes.remove(&form["code"])?;
                drop(state);
                let challenge = base64_url(digest(&SHA256, form["code_verifier"].as_bytes()).as_ref());
                let is_valid = authorization == format!("Basic {}", base64_encode(b"logbus:a%2Fsecret"))
                    && (&challenge, &form["redirect_uri"]) == (&request["code_challenge"], &request["redirect_uri"]);
                is_valid.then(|| json!({"id_token": self.token(&claims, 400), "access_token": "opaque"}))
            }
        }
    }

    /// Plays the user's visit to the provider, and returns the path of the callback.
    fn authorize(&self, redirect: &Reply, mut claims: Value) -> String {
        let request = fields(redirect.header("location").strip_prefix(&format!("{}/auth?", self.issuer)).unwrap());
        let fixed = ["response_type", "client_id", "scope", "code_challenge_method"].map(|name| &request[name]);
        assert_eq!(fixed, ["code", "logbus", "openid profile email", "S256"]);
        assert_eq!(request["redirect_uri"], "https://ops.example/kafka/api/oidc/callback");
        claims.as_object_mut().unwrap().entry("nonce").or_insert(json!(request["nonce"]));
        let state = request["state"].clone();
        self.state.lock().unwrap().codes.insert(format!("for-{state}"), (request, claims));
        format!("/kafka/api/oidc/callback?code=for-{state}&state={state}")
    }

    fn daemon(&self, broker: &HungBroker) -> Setup {
        let yaml = format!(
            "external_url: https://ops.example/kafka
access:
  oidc: {{issuer: '{}', client_id: logbus, client_secret: a/secret}}
  users: {{ann@example.org: {{read_records: true}}}}
  groups: {{sre: {{role: admin}}, support: {{role: operator}}}}",
            self.issuer
        );
        Setup::start(&broker.bootstrap(), &yaml)
    }
}

fn sign_in_error(reply: &Reply) -> String {
    assert!(!reply.head.contains("logbus-session"), "{}", reply.head);
    decode(reply.header("location").strip_prefix("/kafka/#/?sign_in_error=").unwrap())
}

#[test]
fn a_user_signs_in_at_the_provider_and_gets_the_roles_of_their_groups() {
    let (provider, broker) = (Provider::start(), HungBroker::start());
    provider.state.lock().unwrap().is_down = true;
    let setup = provider.daemon(&broker);
    let browser = setup.client("");
    assert_eq!(browser.get("/api/session").json()["methods"], json!(["oidc"]));
    assert!(sign_in_error(&browser.get("/api/oidc/login")).contains("the request to the identity provider failed"));
    provider.state.lock().unwrap().is_down = false;
    assert!(wait_until(|| browser.get("/api/oidc/login").header("location").starts_with(&provider.issuer)));

    let ann = json!({"email": "ann@example.org", "email_verified": true, "groups": ["dev", "sre"]});
    for (claims, next, location, expected) in [
        (ann, "%23/topics/a", "/kafka/#/topics/a", json!(["ann@example.org", "admin", true])),
        // Only the UserInfo endpoint has this user's groups.
        (json!({}), "//elsewhere.example", "/kafka/#/", json!(["17", "operator", false])),
    ] {
        let redirect = browser.get(&format!("/kafka/api/oidc/login?next={next}"));
        assert!(redirect.header("set-cookie").ends_with("Path=/kafka/; Max-Age=600; HttpOnly; SameSite=Lax; Secure"));
        let (pending, callback) = (browser.with(&redirect.cookies()), provider.authorize(&redirect, claims));
        let done = pending.get(&callback);
        assert_eq!((done.status, done.header("location")), (303, location));
        let session = browser.with(CONSOLE).with(&done.cookies()).get("/api/session").json();
        assert_eq!(json!([session["user"], session["role"], session["can_read_records"]]), expected);
        assert!(sign_in_error(&pending.get(&callback)).contains("invalid_grant"));
    }
    setup.audited(&json!({"event": "sign-in", "change": "oidc", "outcome": "done", "user": "ann@example.org"}));
    assert!(!setup.audit_text().contains("for-"));
}

#[test]
fn a_response_for_another_browser_client_or_login_starts_no_session() {
    let (provider, broker) = (Provider::start(), HungBroker::start());
    let setup = provider.daemon(&broker);
    let browser = setup.client("");
    for (claims, expected) in [
        (json!({"nonce": "other"}), "nonce"),
        (json!({"aud": "other"}), "Audience"),
        (json!({"aud": ["logbus", "other"], "azp": "other"}), "another client"),
        (json!({"iss": "https://other.example"}), "Issuer"),
        (json!({"sub": "18"}), "another user"),
        (json!({"groups": ["dev"]}), "user 17 has no role"),
    ] {
        let redirect = browser.get("/api/oidc/login");
        let error = sign_in_error(&browser.with(&redirect.cookies()).get(&provider.authorize(&redirect, claims)));
        assert!(error.contains(expected), "{error}");
    }
    let [own, other] = [(); 2].map(|()| browser.get("/api/oidc/login"));
    let callback = provider.authorize(&own, json!({}));
    for client in [&browser, &browser.with(&other.cookies())] {
        assert!(sign_in_error(&client.get(&callback)).contains("the sign-in has expired"));
    }
    let refused = browser.with(&own.cookies()).get(&format!("{callback}&error=access_denied"));
    assert!(sign_in_error(&refused).ends_with("refused the sign-in: access_denied"));
}

#[test]
fn only_users_of_the_password_file_have_a_role_by_default_and_explain_agrees() {
    let (provider, broker) = (Provider::start(), HungBroker::start());
    let oidc = format!("oidc: {{issuer: '{}', client_id: logbus}}", provider.issuer);
    for (default, status, exit_code) in [("", 403, 5), (", default: {role: viewer}", 404, 0)] {
        let yaml = format!("access: {{{oidc}, password_file: users.htpasswd{default}}}");
        let setup = Setup::start(&broker.bootstrap(), &yaml);
        let explain = |user: &str| {
            let mut command = logbus(["admin", "explain", "--user", user, "--config"]);
            command_result(command.arg(setup.path("admin.yaml")).output().unwrap())
        };
        assert_eq!((setup.client(&basic("viewer")).get("/api/nothing").status, explain("viewer").code), (404, 0));

        let token = provider.token(&json!({}), 400);
        let reply = setup.client(&format!("Authorization: Bearer {token}\r\n")).get("/api/nothing");
        let explained = explain("17");
        assert_eq!((reply.status, explained.code), (status, exit_code));
        if status == 403 {
            let advice = "add `\"17\": {role: viewer}` to access.users";
            assert!(reply.json()["message"].as_str().unwrap().contains(advice), "{}", reply.body);
            assert!(explained.out.contains(advice), "{}", explained.out);
        }
    }
}

#[test]
fn scripts_send_bearer_tokens_across_a_key_rotation_and_an_outage() {
    let (provider, broker) = (Provider::start(), HungBroker::start());
    let setup = provider.daemon(&broker);
    let status = |token: &str| setup.client(&format!("Authorization: Bearer {token}\r\n")).get("/api/nothing").status;
    let claims = json!({"groups": "sre"});
    let (valid, expired) = (provider.token(&claims, 400), provider.token(&claims, 10));
    let (signed, _) = valid.rsplit_once('.').unwrap();
    let wrong_signature = format!("{signed}.{}", expired.rsplit_once('.').unwrap().1);
    let for_another = provider.token(&json!({"groups": "sre", "aud": "kafka"}), 400);
    assert_eq!([&valid, &expired, &wrong_signature, &for_another, "opaque"].map(status), [404, 401, 401, 401, 401]);

    provider.state.lock().unwrap().key_id = "second";
    let rotated = provider.token(&claims, 400);
    assert!(wait_until(|| status(&rotated) == 404));
    provider.state.lock().unwrap().is_down = true;
    assert_eq!(status(&rotated), 404);
}

#[test]
fn an_address_in_a_thin_token_counts_only_if_user_info_verifies_it() {
    let (provider, broker) = (Provider::start(), HungBroker::start());
    let set_verified = |is_verified: bool| {
        let claims = json!({"email": "ann@example.org", "email_verified": is_verified});
        provider.state.lock().unwrap().user_info = claims.as_object().unwrap().clone();
    };
    set_verified(true);
    for (user_claim, if_unverified) in [("", json!("17")), (", user_claim: email", Value::Null)] {
        let yaml = format!(
            "external_url: https://ops.example/kafka
access:
  oidc: {{issuer: '{}', client_id: logbus, client_secret: {{file: secret}}{user_claim}}}
  default: {{role: viewer}}",
            provider.issuer
        );
        let secret = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&secret, "outdated").unwrap();
        let setup = Setup::start(
            &broker.bootstrap(),
            &yaml.replace("file: secret", &format!("file: {}", secret.path().display())),
        );
        std::fs::write(&secret, "a/secret\n").unwrap();
        let (browser, thin) = (setup.client(""), json!({"email": "ann@example.org"}));
        let user = |is_verified| {
            set_verified(is_verified);
            let redirect = browser.get("/api/oidc/login");
            let done = browser.with(&redirect.cookies()).get(&provider.authorize(&redirect, thin.clone()));
            browser.with(&done.cookies()).get("/api/session").json()["user"].clone()
        };
        assert_eq!([user(true), user(false)], [json!("ann@example.org"), if_unverified.clone()]);
        let script = setup.client(&format!("Authorization: Bearer {}\r\n", provider.token(&thin, 400)));
        assert_eq!(script.get("/api/session").json()["user"], if_unverified);
    }
}
