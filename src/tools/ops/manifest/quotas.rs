//! Reads and alters client quotas for manifests (KIP-546).

use super::spec::{DeclaredQuota, Quota};
use crate::Result;
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::CollectRows;
use logbus_model::SortRows as _;
use logbus_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasRequestEntityData, AlterClientQuotasRequestEntryData, OpData,
};
use logbus_wire::messages::describe_client_quotas::DescribeClientQuotasRequest;

/// Reads every quota.
pub(super) async fn read(cluster: &Cluster) -> Result<Vec<DeclaredQuota>> {
    let connection = cluster.connection(Target::Any).await?;
    let response = connection.send(&DescribeClientQuotasRequest { components: Vec::new(), strict: false }).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot read the quotas".into())?;
    let quota = |entry: logbus_wire::messages::describe_client_quotas::EntryData| DeclaredQuota {
        entity: entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name)).to_map(),
        limits: entry.values.into_iter().map(|value| (value.key, value.value)).to_map(),
    };
    let mut found: Vec<DeclaredQuota> = response.entries.unwrap_or_default().into_iter().map(quota).collect();
    found.sort_rows_by(|a, b| a.entity.cmp(&b.entity));
    Ok(found)
}

/// Sets or removes one quota of one entity.
pub(super) async fn alter(
    cluster: &Cluster,
    entity: &Quota,
    key: &str,
    value: Option<f64>,
    validate_only: bool,
) -> Result<()> {
    let part = |(kind, name): (&String, &Option<String>)| AlterClientQuotasRequestEntityData {
        entity_type: kind.clone(),
        entity_name: name.clone(),
    };
    let entry = AlterClientQuotasRequestEntryData {
        entity: entity.iter().map(part).collect(),
        ops: vec![OpData { key: key.to_owned(), value: value.unwrap_or_default(), remove: value.is_none() }],
    };
    let request = AlterClientQuotasRequest { entries: vec![entry], validate_only };
    let response = cluster.request(Target::Controller, &request).await?;
    for entry in response.entries {
        ClientError::check(entry.error_code, entry.error_message.as_deref(), || "cannot change the quota".into())?;
    }
    Ok(())
}
