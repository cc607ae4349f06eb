//! The authenticator of `logbus admin` while no access is configured. It gives no caller more than they could get from
//! the clusters themselves.

use axum::http::StatusCode;

use super::{Attempt, Authenticator, ClusterGrant, Identity, SignInMethod};
use crate::{ApiResult, ConnectionInfo, Problem};
use logbus_client::BoxFuture;
use logbus_grants::{Grant, Role};

/// What the daemon's operator can do to admit more callers.
const HOW_TO_SHARE: &str = "start it with --password-file FILE, or with --anonymous-role viewer to let everyone in \
                            (docs/admin/access.md)";

/// Gives full access to callers on this machine.
pub struct LocalAccess {
    /// Whether only the daemon's own user is admitted.
    pub is_private: bool,
    /// Whether everyone may read `/metrics`.
    pub has_public_metrics: bool,
}

impl LocalAccess {
    async fn identify(&self, Attempt { connection, path, .. }: Attempt<'_>) -> ApiResult<Identity> {
        let is_scrape = path == "/metrics";
        if is_scrape && self.has_public_metrics {
            return Ok(Identity::new(None, [ClusterGrant::everywhere(Grant::of(Role::Viewer))]));
        }

        let Some(reason) = self.refusal(connection).await else { return Ok(Identity::unrestricted()) };
        let remedy = if is_scrape { "start it with --public-metrics" } else { HOW_TO_SHARE };
        Err(Problem::new(StatusCode::FORBIDDEN, 403, format!("{reason}; to admit others, {remedy}")))
    }

    /// Returns why a connection is not admitted.
    async fn refusal(&self, connection: &ConnectionInfo) -> Option<String> {
        if !connection.is_local() {
            return Some("this daemon serves only its own machine, at a loopback address".to_owned());
        }
        if !self.is_private {
            return None;
        }

        let rule = "this daemon holds credentials or a tunnel, so it serves only the user who started it";
        match connection.is_same_user().await {
            Ok(true) => None,
            Ok(false) => Some(rule.to_owned()),
            Err(error) => Some(format!("{rule}, and the user of this connection cannot be determined: {error}")),
        }
    }
}

impl Authenticator for LocalAccess {
    fn authenticate<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, ApiResult<Identity>> {
        Box::pin(self.identify(attempt))
    }

    fn requires_credentials(&self) -> bool {
        false
    }

    fn methods(&self) -> Vec<SignInMethod> {
        Vec::new()
    }
}
