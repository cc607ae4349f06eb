//! AlterClientQuotas (`ClientQuotaControlManager.java`).

use std::collections::{BTreeMap, BTreeSet};

use super::decision::{Context, Decision, MAX_RECORDS, Refusal};
use crate::metadata::QuotaEntity;
use logbus_model::{CollectRows as _, ErrorCode, SortRows as _};
use logbus_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasRequestEntryData, AlterClientQuotasResponse,
    AlterClientQuotasResponseEntityData, AlterClientQuotasResponseEntryData,
};
use logbus_wire::records::metadata::{ClientQuotaRecord, EntityData, MetadataRecord};

/// Entity types, in the order that Java prints them.
const ENTITY_TYPES: [&str; 3] = ["client-id", "user", "ip"];

/// Range of values that a quota accepts.
#[derive(Clone, Copy)]
enum ValueType {
    Whole { max: f64, java: &'static str },
    Any,
}

const LONG: ValueType = ValueType::Whole { max: i64::MAX as f64, java: "a LONG" };
const INT: ValueType = ValueType::Whole { max: i32::MAX as f64, java: "an INT" };

/// User and client ID quotas (`QuotaConfig.userAndClientQuotaConfigs`).
const CLIENT_QUOTAS: [(&str, ValueType); 4] = [
    ("producer_byte_rate", LONG),
    ("consumer_byte_rate", LONG),
    ("request_percentage", ValueType::Any),
    ("controller_mutation_rate", ValueType::Any),
];
/// IP quotas.
const IP_QUOTAS: [(&str, ValueType); 1] = [("connection_creation_rate", INT)];

fn invalid(text: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, text)
}

/// Alters client quotas. `unresolved` holds the request's IP entities that are neither an address nor a resolvable host
/// name.
///
/// # Errors
/// POLICY_VIOLATION if the request needs too many records.
pub fn alter_client_quotas(
    ctx: &Context<'_>,
    request: &AlterClientQuotasRequest,
    unresolved: &BTreeSet<String>,
) -> Result<Decision<AlterClientQuotasResponse>, Refusal> {
    let mut records = Vec::new();
    let mut outcomes: BTreeMap<QuotaEntity, Result<(), Refusal>> = BTreeMap::new();
    for entry in &request.entries {
        let entity = parse_entity(entry);
        let mut is_duplicate = outcomes.contains_key(&entity);
        let mut ops: BTreeMap<&str, Option<f64>> = BTreeMap::new();
        for op in &entry.ops {
            is_duplicate |= ops.insert(&op.key, (!op.remove).then_some(op.value)).is_some();
        }
        let outcome = if is_duplicate {
            // The same message is used for an entity that lists a quota key twice.
            Err(invalid(format!("Ignoring duplicate entity {}", format_entity(&entity))))
        } else {
            quota_records(ctx, &entity, &ops, unresolved).map(|mut new| records.append(&mut new))
        };
        outcomes.insert(entity, outcome);
    }
    if records.len() > MAX_RECORDS {
        return Err(Refusal::too_large());
    }
    let entries = outcomes.into_iter().map(|(entity, outcome)| {
        let refusal = outcome.err();
        AlterClientQuotasResponseEntryData {
            error_code: refusal.as_ref().map_or(0, |refusal| refusal.code.code()),
            error_message: refusal.map(|refusal| refusal.text()),
            entity: entity
                .into_iter()
                .map(|(entity_type, entity_name)| AlterClientQuotasResponseEntityData { entity_type, entity_name })
                .collect(),
        }
    });
    let response = AlterClientQuotasResponse { entries: entries.collect(), ..AlterClientQuotasResponse::default() };
    Ok(Decision { records, answer: response }.dry(request.validate_only))
}

/// Returns the entry's quota entity. If an entity type is repeated, the last name wins.
fn parse_entity(entry: &AlterClientQuotasRequestEntryData) -> QuotaEntity {
    let parts = entry.entity.iter().map(|part| (part.entity_type.clone(), part.entity_name.clone()));
    parts.to_map().into_iter().collect()
}

/// Formats an entity as `ClientQuotaEntity.toString` does.
fn format_entity(entity: &QuotaEntity) -> String {
    let mut parts: Vec<&(String, Option<String>)> = entity.iter().collect();
    parts.sort_rows_by_key(|(kind, _)| ENTITY_TYPES.iter().position(|known| known == kind));
    let part = |(kind, name): &&(String, Option<String>)| format!("{kind}={}", name.as_deref().unwrap_or("null"));
    format!("ClientQuotaEntity(entries={{{}}})", parts.iter().map(part).collect::<Vec<_>>().join(", "))
}

/// Returns the records that alter one entity's quotas, skipping unchanged values.
fn quota_records(
    ctx: &Context<'_>,
    entity: &QuotaEntity,
    ops: &BTreeMap<&str, Option<f64>>,
    unresolved: &BTreeSet<String>,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let known = valid_quotas(entity, unresolved)?;
    let current = ctx.image.quotas_of(entity);
    let mut records = Vec::new();
    for (key, value) in ops {
        let current = current.and_then(|values| values.get(*key)).copied();
        if let Some(value) = value {
            validate_value(known, key, *value)?;
        }
        if current == *value {
            continue;
        }
        let part = |(entity_type, entity_name): &(String, Option<String>)| EntityData {
            entity_type: entity_type.clone(),
            entity_name: entity_name.clone(),
        };
        records.push(MetadataRecord::ClientQuotaRecord(ClientQuotaRecord {
            entity: entity.iter().map(part).collect(),
            key: (*key).to_owned(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
        }));
    }
    Ok(records)
}

/// Validates an entity and returns the quota keys that it accepts.
fn valid_quotas(
    entity: &QuotaEntity,
    unresolved: &BTreeSet<String>,
) -> Result<&'static [(&'static str, ValueType)], Refusal> {
    if entity.is_empty() {
        return Err(invalid("Invalid empty client quota entity".to_owned()));
    }
    for (kind, name) in entity {
        if !ENTITY_TYPES.contains(&kind.as_str()) {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if name.as_deref() == Some("") {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
    }
    match entity.iter().find(|(kind, _)| kind == "ip") {
        None => Ok(&CLIENT_QUOTAS),
        Some(_) if entity.len() > 1 => {
            // The missing space is in Kafka's message too.
            let text = "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId";
            Err(invalid(text.to_owned()))
        }
        Some((_, Some(address))) if unresolved.contains(address) => {
            Err(invalid(format!("{address} is not a valid IP or resolvable host.")))
        }
        Some(_) => Ok(&IP_QUOTAS),
    }
}

fn validate_value(known: &[(&str, ValueType)], key: &str, value: f64) -> Result<(), Refusal> {
    let Some((_, number)) = known.iter().find(|(name, _)| *name == key) else {
        return Err(invalid(format!("Invalid configuration key {key}")));
    };
    if !value.is_finite() {
        return Err(invalid(format!("Quota {key} must be a finite number")));
    }
    if value <= 0.0 {
        return Err(invalid(format!("Quota {key} must be greater than 0")));
    }
    match number {
        ValueType::Whole { max, java } if value > *max => {
            Err(invalid(format!("Proposed value for {key} is too large for {java}.")))
        }
        ValueType::Whole { .. } if value % 1.0 > 1e-6 => Err(invalid(format!("{key} cannot be a fractional value."))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::*;
    use logbus_wire::messages::alter_client_quotas::{AlterClientQuotasRequestEntityData, OpData};

    type Op<'a> = (&'a str, Option<f64>);

    fn entry(entity: &[(&str, Option<&str>)], ops: &[Op<'_>]) -> AlterClientQuotasRequestEntryData {
        let part = |(kind, name): &(&str, Option<&str>)| AlterClientQuotasRequestEntityData {
            entity_type: (*kind).to_owned(),
            entity_name: name.map(str::to_owned),
        };
        let op = |(key, value): &Op<'_>| OpData {
            key: (*key).to_owned(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
        };
        AlterClientQuotasRequestEntryData {
            entity: entity.iter().map(part).collect(),
            ops: ops.iter().map(op).collect(),
        }
    }

    /// Returns each entity's error message, if any, and the number of records written.
    fn alter(cluster: &mut Cluster, entries: Vec<AlterClientQuotasRequestEntryData>) -> (Vec<Option<String>>, usize) {
        let request = AlterClientQuotasRequest { entries, validate_only: false };
        let decision = alter_client_quotas(&cluster.ctx(), &request, &BTreeSet::from(["nowhere".to_owned()])).unwrap();
        cluster.apply(&decision.records);
        (decision.answer.entries.into_iter().map(|entry| entry.error_message).collect(), decision.records.len())
    }

    #[test]
    fn sets_alters_and_removes_quotas_and_skips_unchanged_values() {
        let mut cluster = Cluster::with_brokers(1);
        let alice = [("user", Some("alice"))];
        let both = [("producer_byte_rate", Some(5.0)), ("request_percentage", Some(0.5))];
        assert_eq!(alter(&mut cluster, vec![entry(&alice, &both)]), (vec![None], 2));
        assert_eq!(alter(&mut cluster, vec![entry(&alice, &both)]), (vec![None], 0));
        let gone = [("producer_byte_rate", None), ("nothing", None), ("request_percentage", Some(1.0))];
        assert_eq!(alter(&mut cluster, vec![entry(&alice, &gone)]), (vec![None], 2));
        let left: Vec<_> = cluster.image.quotas().map(|(_, values)| values.clone()).collect();
        assert_eq!(left, [BTreeMap::from([("request_percentage".to_owned(), 1.0)])]);
    }

    #[test]
    fn rejects_invalid_quotas_with_kafkas_messages() {
        let rate = [("producer_byte_rate", Some(5.0))];
        let mut cluster = Cluster::with_brokers(1);
        let connections = |value| [("connection_creation_rate", Some(value))];
        let alice = [("user", Some("alice"))];
        let home = [("ip", Some("127.0.0.1"))];
        for (entity, ops, text) in [
            (&[][..], &rate[..], "Invalid empty client quota entity"),
            (&[("group", Some("g"))], &rate, "Unhandled client quota entity type: group"),
            (&[("user", Some(""))], &rate, "Empty user not supported"),
            (
                &[("user", None), ("ip", None)],
                &rate,
                "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId",
            ),
            (&[("ip", Some("nowhere"))], &connections(1.0), "nowhere is not a valid IP or resolvable host."),
            (&home, &rate, "Invalid configuration key producer_byte_rate"),
            (&home, &connections(1e10), "Proposed value for connection_creation_rate is too large for an INT."),
            (&alice, &connections(1.0), "Invalid configuration key connection_creation_rate"),
            (&alice, &[("producer_byte_rate", Some(f64::NAN))], "Quota producer_byte_rate must be a finite number"),
            (&alice, &[("producer_byte_rate", Some(0.0))], "Quota producer_byte_rate must be greater than 0"),
            (&alice, &[("producer_byte_rate", Some(1.5))], "producer_byte_rate cannot be a fractional value."),
            (
                &alice,
                &[("producer_byte_rate", Some(1e19))],
                "Proposed value for producer_byte_rate is too large for a LONG.",
            ),
        ] {
            assert_eq!(alter(&mut cluster, vec![entry(entity, ops)]), (vec![Some(text.to_owned())], 0));
        }
    }

    #[test]
    fn duplicate_entity_fails_without_affecting_others() {
        let rate = [("producer_byte_rate", Some(5.0))];
        let mut cluster = Cluster::with_brokers(1);
        let both = [("user", None), ("client-id", Some("c"))];
        let entries = vec![entry(&both, &rate), entry(&both, &rate), entry(&[("user", None)], &[])];
        let text = "Ignoring duplicate entity ClientQuotaEntity(entries={client-id=c, user=null})";
        assert_eq!(alter(&mut cluster, entries), (vec![Some(text.to_owned()), None], 1));
        let twice = entry(&[("user", Some("u"))], &[rate[0], rate[0]]);
        let text = "Ignoring duplicate entity ClientQuotaEntity(entries={user=u})";
        assert_eq!(alter(&mut cluster, vec![twice]), (vec![Some(text.to_owned())], 0));
    }
}
