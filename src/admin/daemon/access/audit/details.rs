//! Extracts from a request body what it changes. Only listed fields are kept, so no secret or record reaches the log.

use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use serde_json::{Map, Value};

/// The fields that name a resource or an operation.
#[rustfmt::skip] // as many as fit
const NAMING_FIELDS: &[&str] = &[
    "action", "all_topics", "broker", "by_duration", "connector", "create", "election_type", "entity_name",
    "entity_type", "force", "group", "host", "kind", "name", "operation", "partition", "partitions", "partitions_count",
    "pattern_type", "permission", "principal", "replication_factor", "resource_name", "resource_type", "shift_by",
    "to_datetime", "to_earliest", "to_latest", "to_offset", "topic", "topic_name", "transactional_id", "user",
    "validate_only",
];
/// The fields whose content is chosen by the user, and may therefore use the names above.
const OPAQUE_FIELDS: &[&str] = &["config", "headers", "key", "record", "records", "value"];
/// Bodies that are larger than this are not summarized.
const MAX_BODY_BYTES: usize = 64 << 10;

/// A copy of a request body, as far as the handler has read it.
#[derive(Default)]
pub(super) struct Details(Arc<Mutex<Vec<u8>>>);

impl Details {
    /// Returns the body, which is now copied while it is read.
    pub(super) fn watch(&self, body: Body) -> Body {
        if body.is_end_stream() {
            return body;
        }
        let copy = Arc::clone(&self.0);
        Body::new(body.map_frame(move |frame| {
            if let Some(data) = frame.data_ref() {
                let mut copy = copy.lock();
                let free = MAX_BODY_BYTES - copy.len();
                copy.extend_from_slice(&data[..data.len().min(free)]);
            }
            frame
        }))
    }

    pub(super) fn summary(&self) -> Option<Value> {
        filter(serde_json::from_slice(&self.0.lock()).ok()?, false)
    }
}

fn filter(value: Value, is_listed: bool) -> Option<Value> {
    match value {
        Value::Object(fields) => {
            let open = fields.into_iter().filter(|(name, _)| !OPAQUE_FIELDS.contains(&name.as_str()));
            let kept = open.filter_map(|(name, value)| {
                filter(value, NAMING_FIELDS.contains(&name.as_str())).map(|value| (name, value))
            });
            Some(kept.collect::<Map<_, _>>()).filter(|kept| !kept.is_empty()).map(Value::Object)
        }
        Value::Array(items) => {
            let kept: Vec<Value> = items.into_iter().filter_map(|item| filter(item, is_listed)).collect();
            (!kept.is_empty()).then_some(Value::Array(kept))
        }
        scalar => is_listed.then_some(scalar),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keeps_names_and_drops_values_passwords_and_records() {
        let body = json!({
            "topic_name": "orders",
            "partitions": [1, 2],
            "password": "secret",
            "data": [{"name": "ssl.key.password", "value": "secret"}, {"other": "secret"}],
            "value": {"name": "secret"},
            "name": {"nested": "secret"},
        });
        let kept = json!({"topic_name": "orders", "partitions": [1, 2], "data": [{"name": "ssl.key.password"}]});
        assert_eq!(filter(body, false), Some(kept));
        assert_eq!(filter(json!("secret"), false), None);
    }
}
