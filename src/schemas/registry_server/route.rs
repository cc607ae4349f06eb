//! Maps methods, paths and query strings to operations.

use percent_encoding::percent_decode_str;

use crate::Request;
use crate::content::Guid;
use crate::error::{Code, Error, Result};
use crate::subject::{DEFAULT_CONTEXT, qualify};

/// The permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reads schemas and settings, looks up a schema, or checks its compatibility.
    Read,
    /// Registers a schema.
    Register,
    /// Deletes schemas, or changes a config or a mode.
    Administer,
}

/// Returns the permission that a request needs, or `None` if the path is not the registry's.
pub fn access(method: &str, path: &str) -> Option<Access> {
    const ROOTS: [&str; 7] = ["subjects", "schemas", "compatibility", "config", "mode", "contexts", "associations"];
    let root = path.strip_prefix('/')?.split('/').next()?;
    if !ROOTS.contains(&root) && path != "/v1/metadata/id" {
        return None;
    }
    Some(match Route::parse(method, path) {
        Ok((route, _)) => route.access(),
        Err(_) if method == "GET" => Access::Read,
        Err(_) => Access::Administer,
    })
}

/// Returns the subject that a request changes. A context is `:.NAME:`, and the default context is empty.
pub fn changed_subject(method: &str, path: &str) -> Option<String> {
    let (route, context) = Route::parse(method, path).ok()?;
    match route {
        Route::Register(subject)
        | Route::DeleteSubject(subject)
        | Route::DeleteVersion(subject, _)
        | Route::SetConfig(subject)
        | Route::DeleteConfig(subject)
        | Route::SetMode(subject)
        | Route::DeleteMode(subject) => Some(subject),
        Route::DeleteContext => Some(qualify(&context?, "")),
        _ => None,
    }
}

/// The name of a schema in a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchemaName {
    Id(i32),
    Guid(Guid),
}

/// The information to return about a schema or a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    Whole,
    Text,
    Subjects,
    Versions,
    Ids,
    Referrers,
}

impl View {
    /// Returns whether the view of a schema stays the same for as long as the schema exists.
    pub const fn is_immutable(self) -> bool {
        matches!(self, View::Whole | View::Text)
    }
}

/// An operation. The first string is a qualified subject or a scope, and the second is a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    ClusterId,
    Types,
    Contexts,
    Subjects,
    Schemas,
    Schema(SchemaName, View),
    Versions(String),
    Version(String, String, View),
    LatestWithMetadata(String),
    Lookup(String),
    Check(String, Option<String>),
    Register(String),
    DeleteSubject(String),
    DeleteVersion(String, String),
    DeleteContext,
    GetConfig(String),
    SetConfig(String),
    DeleteConfig(String),
    GetMode(String),
    SetMode(String),
    DeleteMode(String),
}

impl Route {
    /// Returns the permission that the operation needs.
    pub const fn access(&self) -> Access {
        match self {
            Route::Register(_) => Access::Register,
            Route::DeleteSubject(_)
            | Route::DeleteVersion(..)
            | Route::DeleteContext
            | Route::SetConfig(_)
            | Route::DeleteConfig(_)
            | Route::SetMode(_)
            | Route::DeleteMode(_) => Access::Administer,
            _ => Access::Read,
        }
    }

    /// Returns the operation, and the context that the path names.
    fn parse(method: &str, path: &str) -> Result<(Route, Option<String>)> {
        let path = path.strip_prefix('/').ok_or_else(Error::no_route)?;
        let segments = path.strip_suffix('/').unwrap_or(path).split('/').map(decode).collect::<Result<Vec<_>>>()?;
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (context, segments) = match segments.as_slice() {
            all if all.contains(&"") => return Err(Error::no_route()),
            ["contexts", name, rest @ ..] => (Some(context_name(name)?), rest),
            all => (None, all),
        };
        let find = |method| Route::find(method, segments, context.as_deref().unwrap_or(DEFAULT_CONTEXT));
        match find(method) {
            Some(route) => Ok((route, context)),
            None if ["GET", "POST", "DELETE"].into_iter().any(|method| find(method).is_some()) => {
                Err(Code::MethodNotAllowed.error("HTTP 405 Method Not Allowed"))
            }
            None => Err(Error::no_route()),
        }
    }

    fn find(method: &str, segments: &[&str], context: &str) -> Option<Route> {
        let subject = |name: &str| qualify(context, name);
        Some(match (method, segments) {
            ("GET", ["v1", "metadata", "id"]) => Route::ClusterId,
            ("GET", ["contexts"]) => Route::Contexts,
            ("DELETE", []) => Route::DeleteContext,
            ("GET", ["schemas"]) => Route::Schemas,
            ("GET", ["schemas", "types"]) => Route::Types,
            ("GET", ["schemas", kind, name, view @ ..]) => {
                let name = match *kind {
                    "ids" => SchemaName::Id(name.parse().ok()?),
                    "guids" => SchemaName::Guid(Guid::parse(name)?),
                    _ => return None,
                };
                let view = match (view, name) {
                    ([], _) => View::Whole,
                    (["schema"], _) => View::Text,
                    (["subjects"], SchemaName::Id(_)) => View::Subjects,
                    (["versions"], SchemaName::Id(_)) => View::Versions,
                    (["ids"], SchemaName::Guid(_)) => View::Ids,
                    _ => return None,
                };
                Route::Schema(name, view)
            }
            ("GET", ["subjects"]) => Route::Subjects,
            ("POST", ["subjects", name]) => Route::Lookup(subject(name)),
            ("DELETE", ["subjects", name]) => Route::DeleteSubject(subject(name)),
            ("GET", ["subjects", name, "metadata"]) => Route::LatestWithMetadata(subject(name)),
            ("GET", ["subjects", name, "versions"]) => Route::Versions(subject(name)),
            ("POST", ["subjects", name, "versions"]) => Route::Register(subject(name)),
            ("GET", ["subjects", name, "versions", version, view @ ..]) => {
                let view = match view {
                    [] => View::Whole,
                    ["schema"] => View::Text,
                    ["referencedby"] => View::Referrers,
                    _ => return None,
                };
                Route::Version(subject(name), (*version).into(), view)
            }
            ("DELETE", ["subjects", name, "versions", version]) => {
                Route::DeleteVersion(subject(name), (*version).into())
            }
            ("POST", ["compatibility", "subjects", name, "versions", version @ ..]) if version.len() < 2 => {
                Route::Check(subject(name), version.first().map(|version| (*version).into()))
            }
            (_, [setting, name @ ..]) if name.len() < 2 => {
                let scope = subject(name.first().unwrap_or(&""));
                match (method, *setting) {
                    ("GET", "config") => Route::GetConfig(scope),
                    ("PUT", "config") => Route::SetConfig(scope),
                    ("DELETE", "config") => Route::DeleteConfig(scope),
                    ("GET", "mode") => Route::GetMode(scope),
                    ("PUT", "mode") => Route::SetMode(scope),
                    ("DELETE", "mode") => Route::DeleteMode(scope),
                    _ => return None,
                }
            }
            _ => return None,
        })
    }
}

/// A routed request.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub route: Route,
    /// The context in a path that starts with `/contexts/NAME`.
    pub context: Option<String>,
    pub body: Vec<u8>,
    parameters: Vec<(String, String)>,
}

impl Call {
    /// Routes a request.
    pub fn parse(request: Request<'_>) -> Result<Call> {
        let (route, context) = Route::parse(request.method, request.path)?;
        let query = request.query.replace('+', " ");
        let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let parameters = pairs.map(|(name, value)| Ok((decode(name)?, decode(value)?))).collect::<Result<_>>()?;
        Ok(Call { route, context, body: request.body.to_vec(), parameters })
    }

    /// Returns the context that unqualified subjects are in.
    pub fn context(&self) -> &str {
        self.context.as_deref().unwrap_or(DEFAULT_CONTEXT)
    }

    /// Returns all values of a query parameter.
    pub fn parameters(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.parameters.iter().filter(move |(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// Returns the first value of a query parameter.
    pub fn parameter(&self, name: &'static str) -> Option<&str> {
        self.parameters(name).next()
    }

    /// Returns whether a query parameter is `true`, in any case.
    pub fn flag(&self, name: &'static str) -> bool {
        self.parameter(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Applies the parameters `offset` and `limit` to a list. A negative limit means no limit.
    pub fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Result<impl Iterator<Item = T>> {
        let number = |name| match self.parameter(name).map(str::parse::<i64>) {
            Some(Err(_)) => Err(Code::BadRequest.error(format!("The parameter '{name}' must be an integer"))),
            parsed => Ok(parsed.and_then(|number| usize::try_from(number.ok()?).ok())),
        };
        Ok(items.into_iter().skip(number("offset")?.unwrap_or(0)).take(number("limit")?.unwrap_or(usize::MAX)))
    }

    /// Decodes the body, which must be a JSON object.
    pub fn json<T: serde::de::DeserializeOwned>(&self) -> Result<T> {
        if !self.body.trim_ascii_start().starts_with(b"{") {
            return Err(Code::Unprocessable.error("The request body must be a JSON object"));
        }
        serde_json::from_slice(&self.body).map_err(|e| {
            let code = if e.is_data() { Code::Unprocessable } else { Code::BadRequest };
            code.error(format!("The request body is invalid: {e}"))
        })
    }
}

fn decode(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| Code::BadRequest.error("The URL is not valid UTF-8 after percent-decoding"))
}

/// Accepts `.name`, `name` and `:.name:`.
fn context_name(segment: &str) -> Result<String> {
    let name = segment.trim_matches(':');
    if name.contains(':') {
        return Err(Code::InvalidSubject.error(format!("The context name '{segment}' must not contain a colon")));
    }
    Ok(format!(".{}", name.strip_prefix('.').unwrap_or(name)))
}
