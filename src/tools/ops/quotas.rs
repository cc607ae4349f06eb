//! Describes and alters the quotas of users, clients and IP addresses (KIP-546).

use serde::{Deserialize, Serialize};

use crate::{Refusal, Result};
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::SortRows as _;
use logbus_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasRequestEntityData, AlterClientQuotasRequestEntryData, OpData,
};
use logbus_wire::messages::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};

/// A quota entity type (`ClientQuotaEntity`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntityType {
    /// The authenticated user name.
    User,
    /// `client.id`.
    ClientId,
    /// The client's IP address.
    Ip,
}

impl EntityType {
    /// All entity types.
    pub const ALL: [EntityType; 3] = [EntityType::User, EntityType::ClientId, EntityType::Ip];

    /// Returns the name used in the protocol.
    pub const fn name(self) -> &'static str {
        match self {
            EntityType::User => "user",
            EntityType::ClientId => "client-id",
            EntityType::Ip => "ip",
        }
    }
}

/// One component of a quota entity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Part {
    /// The entity type.
    #[serde(rename = "type")]
    pub kind: EntityType,
    /// The name, or `None` for the default, which applies to all names without their own quota.
    pub name: Option<String>,
}

/// The quotas of one entity.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Quotas {
    /// One component, or a user and a client ID.
    pub entity: Vec<Part>,
    /// The quotas, in response order.
    pub values: Vec<Quota>,
}

/// One quota.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Quota {
    /// The key, such as `producer_byte_rate`.
    pub name: String,
    /// The limit.
    pub value: f64,
}

/// A filter on the names of one entity type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filter {
    /// Matches this name.
    Named(String),
    /// Matches the default.
    Default,
    /// Matches every name and the default.
    Any,
}

/// Describes the quotas of the entities that match `filters`. With `exact`, they must have no other components.
pub async fn describe(cluster: &Cluster, filters: &[(EntityType, Filter)], exact: bool) -> Result<Vec<Quotas>> {
    let component = |(kind, filter): &(EntityType, Filter)| ComponentData {
        entity_type: kind.name().to_owned(),
        match_type: match filter {
            Filter::Named(_) => 0,
            Filter::Default => 1,
            Filter::Any => 2,
        },
        match_: match filter {
            Filter::Named(name) => Some(name.clone()),
            Filter::Default | Filter::Any => None,
        },
    };
    let request = DescribeClientQuotasRequest { components: filters.iter().map(component).collect(), strict: exact };
    let response = cluster.request(Target::Any, &request).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot read quotas".into())?;
    let quotas = response.entries.into_iter().flatten().map(|entry| {
        let part = |e: logbus_wire::messages::describe_client_quotas::EntityData| {
            let kind = EntityType::ALL.into_iter().find(|kind| kind.name() == e.entity_type)?;
            Some(Part { kind, name: e.entity_name })
        };
        let mut entity: Vec<Part> = entry.entity.into_iter().filter_map(part).collect();
        entity.sort_rows();
        let values = entry.values.into_iter().map(|v| Quota { name: v.key, value: v.value }).collect();
        Quotas { entity, values }
    });
    Ok(quotas.collect())
}

/// Alters the quotas of one entity. A value of `None` removes the quota. With `validate_only`, only validates the
/// changes.
pub async fn alter(
    cluster: &Cluster,
    entity: &[Part],
    changes: &[(String, Option<f64>)],
    validate_only: bool,
) -> Result<()> {
    let part = |part: &Part| AlterClientQuotasRequestEntityData {
        entity_type: part.kind.name().to_owned(),
        entity_name: part.name.clone(),
    };
    let op = |(key, value): &(String, Option<f64>)| OpData {
        key: key.clone(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
    };
    let request = AlterClientQuotasRequest {
        entries: vec![AlterClientQuotasRequestEntryData {
            entity: entity.iter().map(part).collect(),
            ops: changes.iter().map(op).collect(),
        }],
        validate_only,
    };
    let response = cluster.request(Target::Controller, &request).await?;
    for entry in response.entries {
        Refusal::check(entry.error_code, entry.error_message)
            .map_err(|refusal| refusal.about("cannot change quotas"))?;
    }
    Ok(())
}

/// Parses the value of a quota. A byte rate may be written as a size, such as `1MiB`.
pub fn parse_value(name: &str, value: &str) -> Result<f64, String> {
    let size = || {
        logbus_text::display::parse_size(value).ok().filter(|_| name.ends_with("byte_rate")).map(|bytes| bytes as f64)
    };
    value.parse().ok().filter(|n: &f64| n.is_finite()).or_else(size).ok_or_else(|| format!("{value} is not a number"))
}
