//! DescribeClientQuotas (48) and AlterClientQuotas (49).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::call::Call;
use super::refusals::Refusable;
use crate::runtime::broker::Broker;
use logbus_model::ErrorCode;
use logbus_state::controller::Refusal;
use logbus_state::metadata::{MetadataImage, QuotaEntity};
use logbus_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterClientQuotasResponseEntityData,
    AlterClientQuotasResponseEntryData,
};
use logbus_wire::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData, EntryData, ValueData,
};

const ENTITY_TYPES: [&str; 3] = ["user", "client-id", "ip"];

impl Refusable for DescribeClientQuotasRequest {
    fn refused(&self, refusal: &Refusal) -> DescribeClientQuotasResponse {
        DescribeClientQuotasResponse {
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
            entries: None,
            ..DescribeClientQuotasResponse::default()
        }
    }
}

impl Refusable for AlterClientQuotasRequest {
    fn refused(&self, refusal: &Refusal) -> AlterClientQuotasResponse {
        let entries = self.entries.iter().map(|entry| AlterClientQuotasResponseEntryData {
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
            entity: entry
                .entity
                .iter()
                .map(|part| AlterClientQuotasResponseEntityData {
                    entity_type: part.entity_type.clone(),
                    entity_name: part.entity_name.clone(),
                })
                .collect(),
        });
        AlterClientQuotasResponse { entries: entries.collect(), ..AlterClientQuotasResponse::default() }
    }
}

/// The names that a filter component matches.
enum Match<'a> {
    /// One name, or the default entity for `None`.
    Exactly(Option<&'a str>),
    Any,
}

/// Validates and parses a filter (`ClientQuotasImage.describe`).
fn filter(components: &[ComponentData]) -> Result<BTreeMap<&str, Match<'_>>, Refusal> {
    let invalid = |text: String| Err(Refusal::new(ErrorCode::InvalidRequest, text));
    let mut filter: BTreeMap<&str, Match<'_>> = BTreeMap::new();
    for ComponentData { entity_type: kind, match_type, match_: name } in components {
        if kind.is_empty() {
            return invalid("Invalid empty entity type.".to_owned());
        }
        if filter.contains_key(kind.as_str()) {
            return invalid(format!("Entity type {kind} cannot appear more than once in the filter."));
        }
        if !ENTITY_TYPES.contains(&kind.as_str()) {
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, format!("Unsupported entity type {kind}")));
        }
        let wanted = match (match_type, name) {
            (0, Some(name)) => Match::Exactly(Some(name)),
            (0, None) => {
                return invalid("Request specified MATCH_TYPE_EXACT, but set match string to null.".to_owned());
            }
            (1, None) => Match::Exactly(None),
            (2, None) => Match::Any,
            (1 | 2, Some(_)) => {
                let kind = if *match_type == 1 { "DEFAULT" } else { "SPECIFIED" };
                return invalid(format!("Request specified MATCH_TYPE_{kind}, but also specified a match string."));
            }
            _ => return invalid(format!("Unknown match type {match_type}")),
        };
        filter.insert(kind, wanted);
    }
    if filter.contains_key("ip") && filter.len() > 1 {
        let text = "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.";
        return invalid(text.to_owned());
    }
    Ok(filter)
}

fn matches(entity: &QuotaEntity, filter: &BTreeMap<&str, Match<'_>>, strict: bool) -> bool {
    let has = |(kind, wanted): (&&str, &Match<'_>)| {
        let part = entity.iter().find(|(known, _)| known == kind);
        part.is_some_and(|(_, name)| match wanted {
            Match::Exactly(wanted) => name.as_deref() == *wanted,
            Match::Any => true,
        })
    };
    (!strict || entity.len() == filter.len()) && filter.iter().all(has)
}

fn describe_in(image: &MetadataImage, request: &DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
    let filter = match filter(&request.components) {
        Ok(filter) => filter,
        Err(refusal) => return request.refused(&refusal),
    };
    let found = image.quotas().filter(|(entity, _)| matches(entity, &filter, request.strict));
    let entries = found.map(|(entity, values)| EntryData {
        entity: entity
            .iter()
            .map(|(kind, name)| EntityData { entity_type: kind.clone(), entity_name: name.clone() })
            .collect(),
        values: values.iter().map(|(key, value)| ValueData { key: key.clone(), value: *value }).collect(),
    });
    DescribeClientQuotasResponse { entries: Some(entries.collect()), ..DescribeClientQuotasResponse::default() }
}

/// Handles DescribeClientQuotas.
pub(crate) async fn describe(
    broker: Arc<Broker>,
    _: Call,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    describe_in(&broker.metadata.image(), &request)
}

/// Handles AlterClientQuotas.
pub(crate) async fn alter(
    broker: Arc<Broker>,
    call: Call,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    match broker.controller.forward(&call.origin, request.clone()).await {
        Ok(done) => done.answer,
        Err(refusal) => request.refused(&refusal),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_state::metadata::MetadataChanges;
    use logbus_wire::records::metadata::{self, ClientQuotaRecord, MetadataRecord};

    fn image() -> MetadataImage {
        let mut image = MetadataImage::default();
        for parts in [
            &[("user", Some("alice"))][..],
            &[("user", None)],
            &[("user", Some("alice")), ("client-id", Some("app"))],
            &[("user", Some("alice")), ("client-id", None)],
            &[("client-id", Some("app"))],
            &[("ip", Some("10.0.0.1"))],
        ] {
            let entity = parts.iter().map(|(kind, name)| metadata::EntityData {
                entity_type: (*kind).to_owned(),
                entity_name: name.map(str::to_owned),
            });
            let record =
                ClientQuotaRecord { entity: entity.collect(), key: "k".into(), value: 1.0, ..Default::default() };
            image.apply(&MetadataRecord::ClientQuotaRecord(record), &mut MetadataChanges::default()).unwrap();
        }
        image
    }

    fn describe_with(components: &[(&str, i8, Option<&str>)], strict: bool) -> DescribeClientQuotasResponse {
        let component = |(kind, match_type, name): &(&str, i8, Option<&str>)| ComponentData {
            entity_type: (*kind).to_owned(),
            match_type: *match_type,
            match_: name.map(str::to_owned),
        };
        let request = DescribeClientQuotasRequest { components: components.iter().map(component).collect(), strict };
        describe_in(&image(), &request)
    }

    #[test]
    fn strict_filters_match_only_entities_without_other_components() {
        let found = |components: &[_], strict| describe_with(components, strict).entries.unwrap().len();
        assert_eq!([found(&[], false), found(&[], true)], [6, 0]);
        let alice = ("user", 0, Some("alice"));
        assert_eq!([found(&[alice], false), found(&[alice], true)], [3, 1]);
        assert_eq!([found(&[("user", 1, None)], false), found(&[("user", 2, None)], true)], [1, 2]);
        assert_eq!(found(&[alice, ("client-id", 2, None)], true), 2);
        assert_eq!(found(&[alice, ("client-id", 1, None)], true), 1);
        assert_eq!(found(&[("ip", 2, None)], true), 1);
    }

    #[test]
    fn rejects_invalid_filters() {
        let name = Some("x");
        for (components, code) in [
            (&[("", 2, None)][..], ErrorCode::InvalidRequest),
            (&[("user", 2, None), ("user", 1, None)], ErrorCode::InvalidRequest),
            (&[("group", 2, None)], ErrorCode::UnsupportedVersion),
            (&[("user", 0, None)], ErrorCode::InvalidRequest),
            (&[("user", 1, name)], ErrorCode::InvalidRequest),
            (&[("user", 2, name)], ErrorCode::InvalidRequest),
            (&[("user", 3, None)], ErrorCode::InvalidRequest),
            (&[("ip", 2, None), ("user", 2, None)], ErrorCode::InvalidRequest),
        ] {
            let response = describe_with(components, true);
            assert_eq!((response.error_code, response.entries), (code.code(), None), "{components:?}");
        }
    }
}
