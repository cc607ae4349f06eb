//! Refuses the input that a route does not read, because ignoring `validate_only` or a mistyped filter changes more than
//! the caller meant.
//!
//! A handler's extractors define its query parameters, and whether it takes a body. The type of a body refuses unknown
//! fields itself, which a test of the OpenAPI document checks.

use std::sync::Arc;

use axum::Json;
use axum::body::{Body as RawBody, Bytes};
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest as _, Path, Query, Request, State};
use axum::handler::Handler;
use axum::http::{HeaderMap, Uri};
use axum::response::IntoResponse as _;
use axum::routing::{MethodFilter, MethodRouter};
use serde::de::value::Error as ValueError;
use serde::de::{DeserializeOwned, Error as _, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use super::resource::{Base, Body};
use super::runner::Runner;
use crate::access::{Identity, Revocation};
use crate::clusters::Caller;
use crate::http::routing::{BoxedHandler, ResponseFuture, on_boxed};
use crate::{ApiResult, Daemon, Problem};

/// The input that a handler reads.
#[derive(Default)]
pub(super) struct Accepted {
    parameters: Vec<&'static str>,
    has_body: bool,
}

/// An extractor, or all extractors of a handler.
pub(super) trait Input {
    fn declare(_: &mut Accepted) {}
}

impl Input for Base {}
impl Input for Caller {}
impl Input for HeaderMap {}
impl Input for Identity {}
impl Input for Revocation {}
impl Input for Runner {}
impl<T> Input for Path<T> {}
impl<T> Input for State<T> {}

impl<T: DeserializeOwned> Input for Query<T> {
    fn declare(accepted: &mut Accepted) {
        // The attempt fails as soon as it has revealed the names.
        let _ = T::deserialize(FieldNames(&mut accepted.parameters));
    }
}

impl<T> Input for Json<T> {
    fn declare(accepted: &mut Accepted) {
        accepted.has_body = true;
    }
}

impl<T> Input for Body<T> {
    fn declare(accepted: &mut Accepted) {
        accepted.has_body = true;
    }
}

impl Input for Request {
    fn declare(accepted: &mut Accepted) {
        accepted.has_body = true;
    }
}

impl<T: Input, E> Input for Result<T, E> {
    fn declare(accepted: &mut Accepted) {
        T::declare(accepted);
    }
}

/// Implements [`Input`] for the tuples in which axum lists a handler's extractors after a marker.
macro_rules! extractor_lists {
    () => {};
    ($first:ident $($rest:ident)*) => {
        impl<M, $first: Input, $($rest: Input),*> Input for (M, $first, $($rest),*) {
            fn declare(accepted: &mut Accepted) {
                $first::declare(accepted);
                $($rest::declare(accepted);)*
            }
        }
        extractor_lists!($($rest)*);
    };
}
extractor_lists!(A B C D E F G H);

/// Defines the functions that add a handler of the REST API.
macro_rules! methods {
    ($($name:ident $method:ident)*) => {$(
        pub(super) fn $name<T: Input + 'static>(
            handler: impl Handler<T, Daemon, Future = ResponseFuture>,
        ) -> MethodRouter<Daemon> {
            let mut accepted = Accepted::default();
            T::declare(&mut accepted);
            checked(MethodFilter::$method, accepted, Arc::new(move |request, daemon| handler.clone().call(request, daemon)))
        }
    )*};
}
methods!(get GET post POST put PUT patch PATCH delete DELETE);

fn checked(method: MethodFilter, accepted: Accepted, handler: BoxedHandler) -> MethodRouter<Daemon> {
    let accepted = Arc::new(accepted);
    let run = move |request, daemon| -> ResponseFuture {
        let accepted = Arc::clone(&accepted);
        let handler = Arc::clone(&handler);
        Box::pin(async move {
            match accepted.check(request).await {
                Ok(request) => handler(request, daemon).await,
                Err(problem) => problem.into_response(),
            }
        })
    };
    on_boxed(method, Arc::new(run))
}

impl Accepted {
    async fn check(&self, request: Request) -> ApiResult<Request> {
        self.check_query(request.uri())?;
        if self.has_body {
            return Ok(request);
        }

        let (parts, body) = request.into_parts();
        let body = Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await;
        check_no_body(&body.map_err(JsonRejection::from)?)?;
        Ok(Request::from_parts(parts, RawBody::empty()))
    }

    fn check_query(&self, uri: &Uri) -> ApiResult<()> {
        let Query(given) = Query::<Vec<(String, String)>>::try_from_uri(uri)?;
        let Some((name, _)) = given.iter().find(|(name, _)| !self.parameters.contains(&name.as_str())) else {
            return Ok(());
        };

        let known = if self.parameters.is_empty() { "none".to_owned() } else { self.parameters.join(", ") };
        Err(Problem::bad_request(format!("unknown query parameter `{name}`: this operation takes {known}")))
    }
}

/// Accepts a body without fields, which many clients send with every request.
fn check_no_body(body: &[u8]) -> ApiResult<()> {
    if body.trim_ascii().is_empty() {
        return Ok(());
    }

    let fields: Option<Map<String, Value>> =
        serde_json::from_slice(body).map_err(|_| Problem::bad_request("this operation takes no request body"))?;
    match fields.iter().flat_map(Map::keys).next() {
        Some(name) => {
            Err(Problem::bad_request(format!("unknown field `{name}`: this operation takes no request body")))
        }
        None => Ok(()),
    }
}

/// A deserializer that only notes the field names of a struct.
struct FieldNames<'a>(&'a mut Vec<&'static str>);

impl<'de> Deserializer<'de> for FieldNames<'_> {
    type Error = ValueError;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, ValueError> {
        Err(ValueError::custom("no data"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        self.0.extend(fields);
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct
        seq tuple tuple_struct map enum identifier ignored_any
    }
}

/// Reads null as the default. Generated clients send it for a field that is not set.
pub(super) fn null_as_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    from: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

/// Reads any value as `Some`, so that null differs from an absent field.
pub(super) fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::records::{FormatsQuery, RecordsQuery};

    #[test]
    fn a_handler_takes_the_parameters_of_all_its_extractors_and_no_others() {
        let mut accepted = Accepted::default();
        <((), Caller, Query<RecordsQuery>, Result<Query<FormatsQuery>, ()>)>::declare(&mut accepted);
        let check = |uri: &str| accepted.check_query(&uri.parse().unwrap()).map_err(Problem::into_message);

        assert_eq!(["/", "/?", "/?limit=1&key%5Fformat=hex&"].map(check), [Ok(()), Ok(()), Ok(())]);
        assert!(check("/?limit=1&dry_run").unwrap_err().starts_with("unknown query parameter `dry_run`"));
        assert!(!accepted.has_body);
    }

    #[test]
    fn an_operation_without_a_body_takes_only_an_empty_one() {
        assert!(["", "\n", "{}", "null"].iter().all(|body| check_no_body(body.as_bytes()).is_ok()));
        assert!(check_no_body(br#"{"validate_only":true}"#).unwrap_err().into_message().contains("`validate_only`"));
        assert!(check_no_body(b"validate_only=true").is_err());
    }
}
