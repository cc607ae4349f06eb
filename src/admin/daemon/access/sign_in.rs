//! The routes with which the console signs in and out.

use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{DefaultBodyLimit, Query, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};

use super::audit::Audit;
use super::login::Via;
use super::oidc::Callback;
use super::sessions::Proof;
use super::{Credentials, EventKind, Identity, Oidc, Role, SignInMethod};
use super::{authenticate, check_requested_with, identify, methods, reject};
use crate::http::public_url::{Site, form_encode};
use crate::http::routing::{delete, get, post};
use crate::{ApiResult, Daemon, Problem};
use logbus_grants::{Grants, Privilege};

/// Maximum size of a sign-in request, whose credentials the session keeps.
const MAX_BODY_BYTES: usize = 32 << 10;

pub(crate) fn router() -> Router<Daemon> {
    Router::new()
        .route("/api/session", get(describe).merge(post(sign_in)).merge(delete(sign_out)))
        .route("/api/oidc/login", get(begin_oidc))
        .route("/api/oidc/callback", get(finish_oidc))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
}

/// The caller's access, and the ways to sign in.
#[derive(Serialize)]
struct SessionDocument {
    /// Whether the caller's requests are accepted, which they also are without authentication.
    is_signed_in: bool,
    user: Option<String>,
    role: Option<Role>,
    can_read_records: bool,
    /// Whether the daemon runs SQL queries.
    has_queries: bool,
    can_sign_out: bool,
    methods: Vec<SignInMethod>,
    version: &'static str,
}

fn document(daemon: &Daemon, identity: Option<&Identity>, has_session: bool) -> Response {
    // The list of clusters has the access to each one.
    let grants = identity.map(Identity::all_grants);
    let document = SessionDocument {
        is_signed_in: identity.is_some(),
        user: identity.and_then(|identity| identity.user.clone()),
        role: grants.as_ref().map(Grants::highest_role),
        can_read_records: grants.is_some_and(|grants| grants.allow_somewhere(Privilege::ReadRecords)),
        has_queries: daemon.config().queries.is_enabled,
        can_sign_out: has_session,
        methods: methods(daemon),
        version: env!("CARGO_PKG_VERSION"),
    };
    Json(document).into_response()
}

async fn describe(State(daemon): State<Daemon>, request: Parts) -> Response {
    match identify(&daemon, &request).await {
        Ok(caller) => document(&daemon, Some(&caller.identity), caller.has_session),
        Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => document(&daemon, None, false),
        Err(problem) => {
            // The console must not look signed out while its session can come back to life.
            if problem.status() == StatusCode::FORBIDDEN {
                daemon.sessions().end(&request.headers);
            }
            problem.into_response()
        }
    }
}

#[derive(Deserialize)]
struct SignInRequest {
    username: Option<String>,
    password: Option<String>,
    token: Option<String>,
}

async fn sign_in(
    State(daemon): State<Daemon>,
    request: Parts,
    body: Result<Json<SignInRequest>, JsonRejection>,
) -> ApiResult<Response> {
    let credentials = match body.map(|Json(body)| (body.username, body.password, body.token)) {
        Ok((Some(user), Some(password), None)) => Credentials::Password { user, password },
        Ok((None, None, Some(token))) => Credentials::Token(token.trim().to_owned()),
        // The parser's message could quote the password.
        _ => {
            let limit = MAX_BODY_BYTES >> 10;
            return Err(Problem::bad_request(format!(
                "send a JSON object of at most {limit} KiB with either `username` and `password`, or `token`"
            )));
        }
    };
    if methods(&daemon).is_empty() {
        return Err(Problem::bad_request("this daemon accepts neither passwords nor tokens"));
    }
    let identity = match authenticate(&daemon, &request, Some(&credentials), Via::Form).await {
        Ok(identity) => identity,
        Err(problem) => return Ok(reject(&daemon, &request.headers, problem)),
    };

    let method = credentials.kind();
    let proof = identity.login.clone().map_or(Proof::Credentials(credentials), Proof::Login);
    let response = document(&daemon, Some(&identity), true);
    start_session(&daemon, &request, &identity, method, proof, response)
}

/// Starts a session in place of the request's own, if it has one.
fn start_session(
    daemon: &Daemon,
    request: &Parts,
    identity: &Identity,
    method: &str,
    proof: Proof,
    mut response: Response,
) -> ApiResult<Response> {
    daemon.sessions().end(&request.headers);
    daemon.sessions().start(identity.user.clone(), proof, &Site::of(request), &mut response)?;
    Audit::of_session(daemon, request, EventKind::SignIn, method, identity.user.clone()).succeed();
    Ok(response)
}

async fn sign_out(State(daemon): State<Daemon>, request: Parts) -> ApiResult<Response> {
    if let Some(session) = daemon.sessions().find(&request.headers) {
        check_requested_with(&request.headers)?;
        daemon.sessions().end(&request.headers);
        Audit::of_session(&daemon, &request, EventKind::SignOut, "session", session.user.clone()).succeed();
    }
    let site = Site::of(&request);
    let mut response = describe(State(daemon.clone()), request).await;
    daemon.sessions().clear_cookie(&site, &mut response);
    Ok(response)
}

fn oidc(daemon: &Daemon) -> ApiResult<&Oidc> {
    let oidc = daemon.config().authenticator.as_ref().and_then(|authenticator| authenticator.oidc());
    oidc.ok_or_else(|| Problem::not_found("OpenID Connect is not configured"))
}

#[derive(Deserialize)]
struct LoginQuery {
    next: String,
}

async fn begin_oidc(
    State(daemon): State<Daemon>,
    query: Result<Query<LoginQuery>, QueryRejection>,
    request: Parts,
) -> ApiResult<Response> {
    let site = Site::of(&request);
    let next = query.map(|query| query.0.next).unwrap_or_default();
    Ok(oidc(&daemon)?.begin(&site, &next).await.unwrap_or_else(|problem| show_error(&site, problem)))
}

async fn finish_oidc(
    State(daemon): State<Daemon>,
    query: Result<Query<Callback>, QueryRejection>,
    request: Parts,
) -> ApiResult<Response> {
    let oidc = oidc(&daemon)?;
    let site = Site::of(&request);
    match oidc.finish(&site, &request.headers, query.map(|query| query.0).unwrap_or_default()).await {
        Ok((identity, next)) => {
            let mut response = open_console(&site, &next);
            oidc.clear_cookie(&site, &mut response);
            start_session(&daemon, &request, &identity, "oidc", Proof::Verified(identity.clone()), response)
        }
        Err(problem) => {
            Audit::of_session(&daemon, &request, EventKind::SignIn, "oidc", None).deny(&problem);
            Ok(show_error(&site, problem))
        }
    }
}

fn show_error(site: &Site, problem: Problem) -> Response {
    open_console(site, &format!("#/?{}", form_encode(&[("sign_in_error", &problem.into_message())])))
}

fn open_console(site: &Site, route: &str) -> Response {
    Redirect::to(&format!("{}/{route}", site.prefix)).into_response()
}
