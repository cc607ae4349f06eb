//! Checks whether a subject would accept a schema.

use crate::client::RegistryClient;
use crate::error::Result;
use crate::types::Definition;

/// Returns the reasons why a subject would reject a schema, or `None` if the subject does not exist. Without `against`,
/// the subject's compatibility level selects the versions.
///
/// # Errors
/// Also fails if the schema is invalid.
pub async fn rejections(
    registry: &RegistryClient,
    subject: &str,
    definition: &Definition,
    against: Option<i32>,
) -> Result<Option<Vec<String>>> {
    let Some(verdict) = registry.check(subject, definition, against).await? else {
        return registry.check_first_version(subject, definition).await.map(|()| None);
    };
    Ok(Some(match reasons(&verdict.messages) {
        _ if verdict.is_compatible => Vec::new(),
        reasons if reasons.is_empty() => vec!["the registry gave no reason".to_owned()],
        reasons => reasons,
    }))
}

/// Returns the reasons among a registry's messages. Confluent's format wraps them, and appends the whole old schema.
pub fn reasons(messages: &[String]) -> Vec<String> {
    let is_context = |message: &str| {
        ["{oldSchema", "{validateFields", "{compatibility"].iter().any(|start| message.starts_with(start))
    };
    let reason = |message: &String| {
        let description =
            message.split_once("description:").map(|(_, rest)| rest.split(", additionalInfo:").next().unwrap_or(rest));
        description
            .map_or(message.as_str(), |text| text.trim_start_matches(['\'', '"']).trim_end_matches(['}', '\'', '"']))
            .to_owned()
    };
    messages.iter().filter(|message| !is_context(message)).map(reason).collect()
}
