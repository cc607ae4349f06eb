//! A row of the API table, and the macro that builds rows. No column has a default, so an incomplete row does not compile.

use crate::api::call::{Call, ConnectionState, Dispatched, Service};
use crate::api::changes::Capture;
use crate::api::envelopes::Decide;
use crate::api::refusals::Refuse;
use crate::api::response::Response;
use crate::runtime::security::access::Permissions;
use crate::runtime::security::origin::ListenerRole;
use logbus_model::acl::{Operation, ResourceType};
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;

/// The handler of an API.
pub(crate) type Serve = fn(&mut Service, Call, Reader, ConnectionState<'_>) -> Dispatched;

/// The definition of a supported API.
pub struct Api {
    /// The API key, which also gives the supported versions.
    pub key: ApiKey,
    /// The listener roles that serve it.
    pub faces: &'static [ListenerRole],
    /// The ACLs that a request may need. Which of them apply depends on the request.
    pub rights: &'static [(Operation, ResourceType)],
    /// The quota that it counts against.
    pub quota: Quota,
    pub(in crate::api) authorization: Authorization,
    pub(in crate::api) throttle_field: ThrottleField,
    /// Captures a request for the audit log; `None` if its effects are not audited.
    pub(in crate::api) audit: Option<Capture>,
    /// Handles a request that a broker forwarded; `None` if the API is not forwarded.
    pub(in crate::api) decide: Option<Decide>,
    /// Whether brokers of Apache Kafka forward it to the quorum leader, where `serve` handles it.
    pub(in crate::api) is_for_quorum_leader: bool,
    pub(in crate::api) serve: Serve,
}

impl Api {
    /// Returns the operation on the cluster that every request needs, if there is one. It is checked before the handler runs.
    #[cfg(test)]
    pub(crate) const fn required_cluster_operation(&self) -> Option<Operation> {
        match self.authorization {
            Authorization::Cluster(operation, _) => Some(operation),
            Authorization::Open | Authorization::InHandler | Authorization::Token(_) => None,
        }
    }

    /// Returns the function that rejects a request if its principal is not authorized for the [`Api::required_cluster_operation`].
    pub(in crate::api) fn cluster_denial(&self, permissions: &Permissions) -> Option<Refuse> {
        match self.authorization {
            Authorization::Cluster(operation, refuse) => (!permissions.grant_cluster(operation)).then_some(refuse),
            Authorization::Open | Authorization::InHandler | Authorization::Token(_) => None,
        }
    }
}

/// Where an API is authorized, and how a request is rejected.
#[derive(Clone, Copy)]
pub(in crate::api) enum Authorization {
    /// Every client may use it.
    Open,
    /// Every request needs this operation on the cluster.
    Cluster(Operation, Refuse),
    /// The handler authorizes each resource of the request.
    InHandler,
    /// Like `InHandler`, but a client that authenticated with a delegation token is rejected.
    Token(Refuse),
}

/// The quota that a request counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quota {
    /// No quota, because a delay would harm the cluster more than the client.
    Exempt,
    /// Request time (`request_percentage`).
    Time,
    /// Produced bytes (`producer_byte_rate`) and request time.
    Produced,
    /// Fetched bytes (`consumer_byte_rate`) and request time.
    Fetched,
    /// Controller mutations (`controller_mutation_rate`) and request time.
    Mutations,
}

/// The position of `throttle_time_ms` in a response.
#[derive(Clone, Copy)]
pub(in crate::api) enum ThrottleField {
    /// It is the first field from version `since` on, and is overwritten in place.
    First { since: i16 },
    /// It follows other fields. The function takes the version and the milliseconds, and encodes the response again.
    Later(fn(&mut Response, i16, i32)),
    /// The response has no such field, or is never throttled.
    Absent,
}

/// Builds the rows. Each starts with its request type and its listeners, followed by these columns:
///
/// | column | value | meaning |
/// |---|---|---|
/// | `acls` | `pipeline[Operation Cluster]` | checked before the handler runs; the request must be `Refusable` |
/// | | `handler[…]` | the handler checks these; a forwarded request must be `Screened` |
/// | | `token[…]` | as `handler`; the request must be a `TokenRequest` |
/// | | `open[]` | no authorization |
/// | `quota` | a [`Quota`] | unless `Exempt`, followed by the [`ThrottleField`]: `first(VERSION)`, `later` or `absent` |
/// | `audit` | `changes` | logs what the request changed; it must implement `Audited` and be served by `later` |
/// | | `created_topics` | logs the topics that the request auto-created |
/// | | `none` | logs only authorization results |
/// | `route` | `controller` | the active controller handles it; the request must be `Forwarded` |
/// | | `leader` | the handler passes it to the quorum leader, which also accepts it in an Envelope |
/// | | `local` | is never accepted in an Envelope |
/// | `serve` | `later HANDLER` | an async function from the decoded request to its response |
/// | | `direct HANDLER` | a function that decodes and encodes by itself |
/// | | `metered HANDLER` | as `direct`, and it also gets the [`ConnectionState`] |
macro_rules! apis {
    ($($module:ident :: $request:ident on $faces:ident {
        acls: $check:ident [$($right:ident $on:ident),*],
        quota: $quota:ident $($field:ident $(($since:literal))?)?,
        audit: $audit:ident,
        route: $route:ident,
        serve: $how:ident $handler:expr,
    })*) => {
        &[$(Api {
            key: <messages::$module::$request as Request>::KEY,
            faces: $faces,
            rights: &[$((Operation::$right, ResourceType::$on)),*],
            quota: Quota::$quota,
            authorization: apis!(@acls $check [$($right $on),*] messages::$module::$request),
            throttle_field: apis!(@quota $quota [$($field $($since)?)?] messages::$module::$request),
            audit: apis!(@audit $audit $how messages::$module::$request),
            decide: apis!(@route $route $check messages::$module::$request),
            is_for_quorum_leader: apis!(@leader $route),
            serve: apis!(@serve $how $handler, messages::$module::$request),
        }),*]
    };

    (@acls open [] $request:ty) => { Authorization::Open };
    (@acls pipeline [$right:ident Cluster] $request:ty) => {
        Authorization::Cluster(Operation::$right, refusals::cluster_authorization_failed::<$request>)
    };
    (@acls handler [$($right:ident $on:ident),+] $request:ty) => { Authorization::InHandler };
    (@acls token [$($right:ident $on:ident),*] $request:ty) => { Authorization::Token(tokens::refuse::<$request>) };

    (@quota Exempt [] $request:ty) => { ThrottleField::Absent };
    (@quota $quota:ident [absent] $request:ty) => { ThrottleField::Absent };
    (@quota $quota:ident [first $since:literal] $request:ty) => { ThrottleField::First { since: $since } };
    (@quota $quota:ident [later] $request:ty) => {
        ThrottleField::Later(|response, version, ms| {
            let set = |message: &mut <$request as Request>::Response| message.throttle_time_ms = ms;
            rewrite(response, <$request as Request>::KEY, version, set);
        })
    };

    (@audit none $how:ident $request:ty) => { None };
    (@audit changes later $request:ty) => { Some(changes::capture::<$request>) };
    (@audit created_topics $how:ident $request:ty) => {
        Some(changes::capture::<messages::create_topics::CreateTopicsRequest>)
    };

    (@route local $check:ident $request:ty) => { None };
    (@route leader $check:ident $request:ty) => { None };
    (@route controller pipeline $request:ty) => { Some(envelopes::decide_whole::<$request>) };
    (@route controller $check:ident $request:ty) => { Some(envelopes::decide_screened::<$request>) };

    (@leader leader) => { true };
    (@leader $route:ident) => { false };

    (@serve metered $handler:expr, $request:ty) => { $handler };
    (@serve direct $handler:expr, $request:ty) => { |service, call, input, _| $handler(service, call, input) };
    (@serve later $handler:expr, $request:ty) => {
        |service, call, input, _| later::<$request, _, _>(service, call, input, $handler)
    };
}

pub(super) use apis;
