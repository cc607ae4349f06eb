//! The parts that all API resources share: kind, URL and links to related resources.

use std::convert::Infallible;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::StatusCode;
use axum::http::request::Parts;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Problem;
use crate::clusters::SelectedEntry;
use crate::http::public_url::Site;

/// A resource: its kind and metadata, followed by its own fields.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Resource<T> {
    /// The resource kind, such as `KafkaTopic`.
    kind: &'static str,
    metadata: Metadata,
    #[serde(flatten)]
    pub data: T,
}

/// The location of a resource.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ResourceMetadata))]
pub(crate) struct Metadata {
    /// The URL of the resource.
    #[serde(rename = "self")]
    pub link: String,
    /// The resource name, which does not depend on where the API is served.
    #[serde(skip_serializing_if = "Option::is_none")]
    resource_name: Option<String>,
}

/// A list of resources. Only record lists are paginated; for all others `next` is null.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Collection<T> {
    /// The list kind, such as `KafkaTopicList`.
    kind: &'static str,
    metadata: CollectionMetadata,
    data: Vec<Resource<T>>,
}

/// The location of a list.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ResourceCollectionMetadata))]
pub(crate) struct CollectionMetadata {
    /// The URL of the list.
    #[serde(rename = "self")]
    link: String,
    /// The URL of the next page.
    next: Option<String>,
}

/// A link to a related resource.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Relationship {
    /// The URL of the related resource.
    related: String,
}

impl<T> Resource<T> {
    /// Creates a resource at a path.
    pub(crate) fn new(kind: &'static str, place: &ResourcePath, data: T) -> Resource<T> {
        let metadata = Metadata { link: place.url(), resource_name: Some(place.name()) };
        Resource { kind, metadata, data }
    }

    /// Creates a resource that is addressed by a filter URL and has no resource name.
    pub(crate) fn with_link(kind: &'static str, link: String, data: T) -> Resource<T> {
        Resource { kind, metadata: Metadata { link, resource_name: None }, data }
    }

    /// Returns the URL of the resource.
    pub(crate) fn link(&self) -> &str {
        &self.metadata.link
    }
}

impl<T> Collection<T> {
    /// Creates a complete list.
    pub(crate) fn new(kind: &'static str, place: &ResourcePath, data: Vec<Resource<T>>) -> Collection<T> {
        Collection { kind, metadata: CollectionMetadata { link: place.url(), next: None }, data }
    }

    /// Marks the list as one page, given the query string of the next page.
    pub(crate) fn with_next_page(mut self, query: &str) -> Collection<T> {
        self.metadata.next = Some(format!("{}?{query}", self.metadata.link));
        self
    }
}

/// An API path, from which the URL, the resource name and related links are derived.
#[derive(Clone, Debug)]
pub(crate) struct ResourcePath {
    base: String,
    path: String,
    name: String,
}

impl ResourcePath {
    /// Returns the path of a cluster.
    pub(crate) fn cluster(base: &Base, id: &str) -> ResourcePath {
        let path = format!("/v3/clusters/{}", percent_encode(base.cluster_name.as_deref().unwrap_or(id)));
        ResourcePath { base: base.url.clone(), path, name: format!("crn:///kafka={id}") }
    }

    /// Returns the path of an item in a child collection. `segment` names the collection in URLs, and `noun` in
    /// resource names.
    pub(crate) fn child(&self, segment: &str, noun: &str, id: &str) -> ResourcePath {
        ResourcePath {
            base: self.base.clone(),
            path: format!("{}/{segment}/{}", self.path, percent_encode(id)),
            name: format!("{}/{noun}={id}", self.name),
        }
    }

    /// Returns the path of a child that has no id.
    pub(crate) fn join(&self, segment: &str) -> ResourcePath {
        ResourcePath {
            base: self.base.clone(),
            path: format!("{}/{segment}", self.path),
            name: format!("{}/{segment}", self.name),
        }
    }

    /// Returns a link to a child.
    pub(crate) fn link_to(&self, segment: &str) -> Relationship {
        Relationship { related: format!("{}/{segment}", self.url()) }
    }

    /// Returns a link to this path.
    pub(crate) fn related(&self) -> Relationship {
        Relationship { related: self.url() }
    }

    /// Returns the URL of this path with a query string.
    pub(crate) fn url_with_query(&self, query: &[(&str, &str)]) -> String {
        let pairs: Vec<String> =
            query.iter().map(|(name, value)| format!("{name}={}", percent_encode(value))).collect();
        format!("{}?{}", self.url(), pairs.join("&"))
    }

    fn url(&self) -> String {
        format!("{}{}", self.base, self.path)
    }

    fn name(&self) -> String {
        self.name.clone()
    }
}

/// The daemon's URL as the caller sees it, which prefixes all links. Without a valid `Host` header, links are only paths.
#[derive(Clone, Debug, Default)]
pub(crate) struct Base {
    url: String,
    /// The name that replaces the cluster ID in links.
    cluster_name: Option<String>,
}

impl Base {
    /// Returns the path of the cluster list.
    pub(crate) fn clusters(&self) -> ResourcePath {
        ResourcePath { base: self.url.clone(), path: "/v3/clusters".to_owned(), name: String::new() }
    }
}

impl<S: Sync> FromRequestParts<S> for Base {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Base, Infallible> {
        let entry = parts.extensions.get::<SelectedEntry>().filter(|entry| entry.is_linked_by_name);
        Ok(Base { url: Site::of(parts).url, cluster_name: entry.map(|entry| entry.name.clone()) })
    }
}

/// The serde default of `validate_only` for changes that should be previewed first.
pub(crate) const fn yes() -> bool {
    true
}

/// An optional JSON body.
#[derive(Debug)]
pub(crate) struct Body<T>(pub T);

impl<S: Send + Sync, T: Default + DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Body<T>, Problem> {
        let bytes = Bytes::from_request(request, state).await.map_err(JsonRejection::from)?;
        if bytes.is_empty() {
            return Ok(Body(T::default()));
        }
        // serde would accept an array for a struct whose fields are all optional.
        if bytes.trim_ascii_start().starts_with(b"[") {
            return Err(Problem::new(
                StatusCode::BAD_REQUEST,
                400,
                "the request body must be a JSON object, not an array",
            ));
        }
        let Json(body) = Json::<Option<T>>::from_bytes(&bytes)?;
        Ok(Body(body.unwrap_or_default()))
    }
}

/// Percent-encodes everything in a path segment except the unreserved characters of RFC 3986.
fn percent_encode(segment: &str) -> String {
    // Unescaped, these would mean the current path, the parent path and all resources.
    match segment {
        "." => "%2E".to_owned(),
        ".." => "%2E%2E".to_owned(),
        "-" => "%2D".to_owned(),
        _ => logbus_model::percent_encoded(segment),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_urls_and_resource_names() {
        let cluster = ResourcePath::cluster(&Base { url: "http://h:8082".into(), cluster_name: None }, "c1");
        let partition = cluster.child("topics", "topic", "t").child("partitions", "partition", "0");
        assert_eq!(partition.url(), "http://h:8082/v3/clusters/c1/topics/t/partitions/0");
        assert_eq!(partition.name(), "crn:///kafka=c1/topic=t/partition=0");
        assert_eq!(cluster.link_to("brokers").related, "http://h:8082/v3/clusters/c1/brokers");
    }

    #[test]
    fn ids_are_escaped_in_urls() {
        let group = ResourcePath::cluster(&Base::default(), "c").child("consumer-groups", "consumer-group", "a/b ü");
        assert_eq!(group.url(), "/v3/clusters/c/consumer-groups/a%2Fb%20%C3%BC");
        assert_eq!(["..", ".", "...", "a.b"].map(percent_encode), ["%2E%2E", "%2E", "...", "a.b"]);
        let search = ResourcePath::cluster(&Base::default(), "c")
            .join("acls")
            .url_with_query(&[("principal", "User:a&b"), ("host", "*")]);
        assert_eq!(search, "/v3/clusters/c/acls?principal=User%3Aa%26b&host=%2A");
    }

    #[tokio::test]
    async fn rejects_an_array_even_if_all_fields_are_optional() {
        #[derive(Debug, Default, PartialEq, serde::Deserialize)]
        #[serde(default)]
        struct Options {
            validate_only: bool,
        }
        let read = async |body: &'static str| {
            Body::<Options>::from_request(Request::new(body.into()), &()).await.map(|Body(target)| target.validate_only)
        };
        assert_eq!(read(r#"{"validate_only": true}"#).await.ok(), Some(true));
        assert_eq!((read("").await.ok(), read("null").await.ok()), (Some(false), Some(false)));
        assert!(read("[]").await.is_err() && read(" [true]").await.is_err());
    }
}
