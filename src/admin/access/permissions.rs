//! The permission that each route requires.

use axum::extract::MatchedPath;
use axum::http::{Extensions, Method};

use super::{Identity, Role};
use crate::{ApiResult, Problem};
use logbus_registry_server::Access;

/// The changes that an operator may make, as the method and the route below a cluster. `*` matches a path
/// parameter. Every other change needs the admin role: deleting topics and groups, ACLs, users,
/// quotas, broker configs, aborting transactions, and any route that is added later.
const OPERATOR_ROUTES: &[(&str, &str)] = &[
    ("POST", "topics"),
    ("PATCH", "topics/*"),
    ("PUT", "topics/*/configs/*"),
    ("DELETE", "topics/*/configs/*"),
    ("POST", "topics/*/configs:alter"),
    ("POST", "topics/*/records"),
    ("POST", "topics/*/records:batch"),
    ("POST", "consumer-groups/*/offsets:reset"),
    ("POST", "consumer-groups/*/offsets:undo-reset"),
    ("POST", "~elect"),
    ("POST", "topics/*/partitions/*/~elect"),
    ("POST", "brokers/*/~drain"),
    ("DELETE", "topics/*/partitions/*/reassignment"),
    // The handlers also check the role that the action itself needs.
    ("POST", "actions/preview"),
    ("POST", "actions/run"),
];

/// A requirement on the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    Role(Role),
    ReadRecords,
}

/// Returns whether a request needs no authentication: static content that reveals nothing about a cluster, health
/// probes, and signing in and out.
pub(super) fn is_public(method: &Method, path: &str) -> bool {
    match path {
        "/" | "/healthz" | "/readyz" | "/openapi.json" => true,
        "/api/session" | "/api/oidc/login" | "/api/oidc/callback" => true,
        _ => path.starts_with("/web/") && method.is_safe(),
    }
}

/// Returns the permission for a request, given the route that it matched.
pub(super) fn required(method: &Method, route: Option<&str>) -> Permission {
    if route.is_some_and(is_query) {
        return Permission::ReadRecords;
    }
    let segments = route.map(below_cluster).unwrap_or_default();
    if matches!(*method, Method::GET | Method::HEAD) {
        return if has_records(&segments) { Permission::ReadRecords } else { Permission::Role(Role::Viewer) };
    }
    let is_listed = OPERATOR_ROUTES.contains(&(method.as_str(), &segments.join("/")));
    Permission::Role(if is_listed { Role::Operator } else { Role::Admin })
}

/// Returns whether a route runs SQL. It takes POST requests, but only reads.
pub(crate) fn is_query(route: &str) -> bool {
    below_cluster(route) == ["query"]
}

/// Returns whether a request matched the route that runs SQL.
pub(crate) fn is_query_request(extensions: &Extensions) -> bool {
    extensions.get::<MatchedPath>().is_some_and(|route| is_query(route.as_str()))
}

/// Returns whether the requests or responses of a route hold the content of records.
pub(super) fn carries_records(route: &str) -> bool {
    has_records(&below_cluster(route))
}

fn has_records(segments: &[&str]) -> bool {
    segments.iter().any(|segment| segment.starts_with("records"))
}

/// Returns the segments of a route after the cluster, with `*` for parameters. A route outside a cluster has none.
fn below_cluster(route: &str) -> Vec<&str> {
    let rest = route.strip_prefix("/v3/clusters/").or_else(|| route.strip_prefix("/api/clusters/"));
    let segments = rest.unwrap_or_default().split('/').skip(1);
    segments.map(|segment| if segment.starts_with('{') { "*" } else { segment }).collect()
}

impl From<Access> for Permission {
    fn from(access: Access) -> Permission {
        Permission::Role(match access {
            Access::Read => Role::Viewer,
            Access::Register => Role::Operator,
            Access::Administer => Role::Admin,
        })
    }
}

impl Permission {
    pub(super) fn check(self, identity: &Identity) -> ApiResult<()> {
        let caller = identity.user.as_ref().map_or("an anonymous user".to_owned(), |user| format!("user {user}"));
        let denial = match self {
            Permission::Role(needed) if identity.role < needed => {
                format!("this request needs the {needed} role, but {caller} has the {} role", identity.role)
            }
            Permission::ReadRecords if !identity.can_read_records => format!("{caller} is not allowed to read records"),
            _ => return Ok(()),
        };
        Err(Problem::forbidden(format!("{denial}; access is granted in the configuration of logbus admin")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unlisted_change_needs_the_admin_role() {
        for route in [None, Some("/v3/clusters/{id}/new"), Some("/api/topics"), Some("/v3/clusters/{id}/topics/{t}")] {
            for method in [Method::POST, Method::PUT, Method::DELETE, Method::OPTIONS] {
                assert_eq!(required(&method, route), Permission::Role(Role::Admin), "{method} {route:?}");
            }
        }
    }

    #[test]
    fn only_the_routes_of_records_need_the_right_to_read_them() {
        let needed = |route| [Method::GET, Method::HEAD].map(|method| required(&method, Some(route)));
        assert_eq!(needed("/v3/clusters/{id}/topics/{t}/partitions/{p}/records/{o}"), [Permission::ReadRecords; 2]);
        assert_eq!(needed("/api/clusters/{name}/topics/{topic}/records"), [Permission::ReadRecords; 2]);
        assert_eq!(needed("/v3/clusters/{id}/topics/{records}"), [Permission::Role(Role::Viewer); 2]);
        assert_eq!(required(&Method::POST, Some("/v3/clusters/{id}/query")), Permission::ReadRecords);
    }
}
