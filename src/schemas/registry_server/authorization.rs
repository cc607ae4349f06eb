//! Decides which requests of the REST API a caller's grants allow. It serves for any registry with this API.

use serde_json::Value;

use crate::Request;
use crate::route::{Access, Call, Route, SchemaName, View};
use crate::subject::{context_of, qualify, split};
use logbus_grants::{Grants, Privilege, Resource, Role};

/// The condition under which a request is allowed.
#[derive(Debug, PartialEq, Eq)]
pub enum Permit {
    /// There is none.
    Always,
    /// The subject may be an alias, and the caller then needs the privilege on its target too.
    IfNoHiddenTarget(String, Privilege),
    /// The response lists subjects or versions, and the hidden ones must be removed from it.
    Filtered,
    /// The request is for a schema that a visible subject must have. A GET request for this path lists the subjects.
    IfUsed(String),
    /// Like [`Permit::IfUsed`], for a GUID. A GET request for this path lists its contexts and IDs.
    IfGuidUsed(String),
}

/// Authorizes a request.
///
/// # Errors
/// Returns the reason for a denial, which is the same whether or not the subject exists.
pub fn authorize(grants: &Grants, request: Request<'_>) -> Result<Permit, String> {
    let on_cluster = |privilege| grants.check(privilege, Resource::Cluster).map(|()| Permit::Always);
    let Ok(call) = Call::parse(request) else {
        return on_cluster(if request.method == "GET" { Privilege::See } else { Privilege::Change(Role::Admin) });
    };
    let privilege = call.route.access().privilege();
    if on_cluster(privilege).is_ok() {
        return Ok(Permit::Always);
    }
    let subject = match &call.route {
        Route::ClusterId | Route::Types => return Ok(Permit::Always),
        Route::Subjects | Route::Schemas | Route::Schema(SchemaName::Id(_), View::Subjects | View::Versions) => {
            return Ok(Permit::Filtered);
        }
        Route::Schema(SchemaName::Guid(guid), _) => {
            return Ok(Permit::IfGuidUsed(format!("/schemas/guids/{guid}/ids")));
        }
        Route::Schema(SchemaName::Id(_), _) => {
            // The same context and parameters must select the schema. The first value of a parameter counts.
            let path = request.path.trim_end_matches('/');
            let path = path.strip_suffix("/schema").unwrap_or(path);
            return Ok(Permit::IfUsed(format!("{path}/subjects?deleted=true&offset=0&limit=-1&{}", request.query)));
        }
        Route::GetConfig(scope) | Route::GetMode(scope) if scope.is_empty() => return Ok(Permit::Always),
        Route::Contexts | Route::DeleteContext => return on_cluster(privilege),
        Route::Versions(subject)
        | Route::Version(subject, ..)
        | Route::LatestWithMetadata(subject)
        | Route::Lookup(subject)
        | Route::Check(subject, _)
        | Route::Register(subject)
        | Route::DeleteSubject(subject)
        | Route::DeleteVersion(subject, _)
        | Route::GetConfig(subject)
        | Route::SetConfig(subject)
        | Route::DeleteConfig(subject)
        | Route::GetMode(subject)
        | Route::SetMode(subject)
        | Route::DeleteMode(subject) => subject,
    };
    // The settings of a context apply to subjects that may be hidden.
    if split(subject).1.is_empty() {
        return on_cluster(privilege);
    }
    grants.check(privilege, Resource::Subject(subject))?;
    let body: Value = serde_json::from_slice(request.body).unwrap_or_default();
    let reaches_others = match call.route {
        Route::SetConfig(_) => !body["alias"].is_null(),
        // An import chooses IDs, which all subjects share.
        Route::SetMode(_) => !["READWRITE", "READONLY"].iter().any(|mode| body["mode"] == *mode),
        Route::Register(_) => !body["id"].is_null() && body["id"].as_i64().is_none_or(|id| id > 0),
        _ => false,
    };
    if reaches_others {
        return on_cluster(privilege);
    }
    let references = body["references"].as_array().into_iter().flatten();
    for name in references.filter_map(|reference| reference["subject"].as_str()) {
        grants.check(Privilege::See, Resource::Subject(&qualify(context_of(subject), name)))?;
    }
    Ok(Permit::IfNoHiddenTarget(subject.clone(), privilege))
}

/// Returns the subject that requests go to, given the config of the subject in their path.
pub fn alias_target(subject: &str, config: &Value) -> Option<String> {
    config["alias"].as_str().filter(|alias| !alias.is_empty()).map(|alias| qualify(context_of(subject), alias))
}

impl Access {
    /// Returns the privilege that this access needs on its subject.
    pub const fn privilege(self) -> Privilege {
        match self {
            Access::Read => Privilege::See,
            Access::Register => Privilege::Change(Role::Operator),
            Access::Administer => Privilege::Change(Role::Admin),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_grants::{Grant, Patterns};

    fn permit(method: &str, path: &str, body: &str) -> bool {
        let resources = Some(Patterns { subjects: Some(vec!["pay*".into(), ":.eu:*".into()]), ..Patterns::default() });
        let grants = Grants::from_iter([Grant { resources, ..Grant::of(Role::Admin) }]);
        authorize(&grants, Request { method, path, query: "", body: body.as_bytes() }).is_ok()
    }

    #[test]
    fn a_subject_does_not_lead_to_a_hidden_one() {
        let register = |name| {
            let body = format!(r#"{{"references": [{{"subject": "{name}"}}]}}"#);
            permit("POST", "/subjects/pay/versions", &body)
        };
        assert_eq!([register("pay-common"), register("hr")], [true, false]);
        assert!(permit("PUT", "/config/pay", r#"{"compatibility": "NONE"}"#));
        assert!(!permit("PUT", "/config/pay", r#"{"alias": "hr"}"#));
    }

    #[test]
    fn an_import_needs_the_whole_cluster() {
        assert!(
            permit("PUT", "/mode/pay", r#"{"mode": "READONLY"}"#)
                && !permit("PUT", "/mode/pay", r#"{"mode": "import"}"#)
        );
        assert!(permit("POST", "/subjects/pay/versions", r#"{"id": -1}"#));
        assert!(!permit("POST", "/subjects/pay/versions", r#"{"id": 2147483647}"#));
    }

    #[test]
    fn a_context_is_part_of_the_name_and_its_settings_need_the_whole_cluster() {
        assert!(!permit("GET", "/contexts/.us/subjects/pay/versions", ""));
        assert!(permit("GET", "/contexts/.eu/subjects/hr/versions", ""));
        for path in ["/config", "/config/:.eu:", "/contexts/.eu/mode", "/unknown"] {
            assert!(!permit("PUT", path, "{}"), "{path}");
        }
    }
}
