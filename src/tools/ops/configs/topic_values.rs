//! Reads one config of many topics.

use std::collections::BTreeMap;

use super::{ResourceType, check_zookeeper};
use logbus_client::{ClientError, Cluster, ErrorKind, Permission, Target};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

const TOPICS_PER_REQUEST: usize = 1_000;

/// Returns the config's value, or the error, for each of the topics that still exists.
pub async fn topic_values(
    cluster: &Cluster,
    topics: &[&str],
    config: &str,
) -> Result<BTreeMap<String, Result<Option<String>, ErrorCode>>, ClientError> {
    let (denied, allowed): (Vec<&str>, Vec<&str>) =
        topics.iter().partition(|topic| cluster.was_denied(&Permission::DescribeTopicConfigs((**topic).to_owned())));
    let mut found: BTreeMap<_, _> =
        denied.into_iter().map(|topic| (topic.to_owned(), Err(ErrorCode::TopicAuthorizationFailed))).to_map();
    check_zookeeper(cluster, &allowed).await?;
    for page in allowed.chunks(TOPICS_PER_REQUEST) {
        let resource = |name: &&str| DescribeConfigsResource {
            resource_type: ResourceType::Topic as i8,
            resource_name: (*name).to_owned(),
            configuration_keys: Some(vec![config.to_owned()]),
        };
        let request = DescribeConfigsRequest { resources: page.iter().map(resource).collect(), ..Default::default() };
        for topic in cluster.request(Target::Any, &request).await?.results {
            let code = ErrorCode::from_code(topic.error_code);
            match ErrorKind::of(code) {
                ErrorKind::Absent => continue,
                ErrorKind::Denied => {
                    cluster.record_denial(Permission::DescribeTopicConfigs(topic.resource_name.clone()))
                }
                _ => {}
            }
            let value = topic.configs.into_iter().find(|entry| entry.name == config).and_then(|entry| entry.value);
            found.insert(topic.resource_name, code.check().map(|()| value));
        }
    }
    Ok(found)
}
