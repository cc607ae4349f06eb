//! Distinguishes logbus from Apache Kafka by the configs of a broker.

use std::fmt;

use serde::Serialize;

use super::Resource;
use logbus_client::Cluster;

/// A config that every logbus broker has. Kafka describes a config that it does not know as sensitive.
const LOGBUS_CONFIG: &str = "logbus.admin.listener";

/// The software that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Software {
    /// Apache Kafka.
    Kafka,
    /// logbus.
    Logbus,
}

impl Software {
    /// Returns the other software.
    pub const fn other(self) -> Software {
        match self {
            Software::Kafka => Software::Logbus,
            Software::Logbus => Software::Kafka,
        }
    }
}

impl fmt::Display for Software {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Software::Kafka => "Kafka",
            Software::Logbus => "logbus",
        })
    }
}

pub(crate) async fn broker_software(cluster: &Cluster, id: i32) -> Result<Software, String> {
    let failed = |cause: &dyn std::fmt::Display| format!("cannot describe its configs: {cause}");
    let described = super::describe(cluster, &[Resource::broker(Some(id))], false).await.map_err(|e| failed(&e))?;
    let described = described.into_iter().next().ok_or_else(|| failed(&"the response is empty"))?;
    let entries = described.result.map_err(|refusal| failed(&refusal.text()))?;
    let is_logbus = entries.iter().any(|entry| entry.name == LOGBUS_CONFIG && !entry.sensitive);
    Ok(if is_logbus { Software::Logbus } else { Software::Kafka })
}
