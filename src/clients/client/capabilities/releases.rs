//! The Kafka release that introduced each API version, for messages.

use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;

/// The oldest release that the tools support. It has every API version that [`first_release`] does not list.
const OLDEST: &str = "2.8";

/// Returns a sentence such as `a dry run needs Kafka 3.3 or later`.
pub(crate) fn needs(what: &str, api: ApiKey, version: i16) -> String {
    let needs_kraft = matches!(
        api,
        ApiKey::DescribeQuorum | ApiKey::UnregisterBroker | ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter
    );
    let mode = if needs_kraft { " in KRaft mode" } else { "" };
    format!("{what} needs Kafka {} or later{mode}", first_release(api, version))
}

/// Returns the broker's message, or what a group protocol needs if the broker only says that it is not supported. Kafka
/// advertises these APIs some releases before it enables them.
pub(crate) fn explain_disabled(api: ApiKey, code: ErrorCode, message: Option<String>) -> Option<String> {
    if code != ErrorCode::UnsupportedVersion || message.as_deref().is_some_and(|text| text != code.message()) {
        return message;
    }
    let text = match api {
        ApiKey::ShareGroupHeartbeat => {
            "share groups are disabled: they need Kafka 4.1 or later, and the feature share.version=1"
        }
        ApiKey::ConsumerGroupHeartbeat => {
            "the consumer protocol is disabled: it needs Kafka 4.0 or later, and the feature group.version=1"
        }
        _ => return message,
    };
    Some(text.to_owned())
}

/// Returns the first release in which the API version is ready for production.
const fn first_release(api: ApiKey, version: i16) -> &'static str {
    match (api, version) {
        (ApiKey::StreamsGroupHeartbeat | ApiKey::StreamsGroupDescribe, 1..)
        | (ApiKey::StreamsGroupTopologyDescriptionUpdate | ApiKey::UnregisterController, _) => "4.4",
        (ApiKey::ListOffsets, 11..)
        | (ApiKey::ShareFetch | ApiKey::ShareAcknowledge, 2..)
        | (ApiKey::DescribeShareGroupOffsets | ApiKey::AddRaftVoter, 1..)
        | (ApiKey::StreamsGroupHeartbeat | ApiKey::StreamsGroupDescribe, _) => "4.2",
        (ApiKey::ListTransactions, 2..)
        | (ApiKey::AlterPartitionReassignments | ApiKey::ListConfigResources, 1..)
        | (
            ApiKey::ShareGroupHeartbeat | ApiKey::ShareGroupDescribe | ApiKey::ShareFetch | ApiKey::ShareAcknowledge,
            _,
        )
        | (ApiKey::DescribeShareGroupOffsets | ApiKey::AlterShareGroupOffsets | ApiKey::DeleteShareGroupOffsets, _) => {
            "4.1"
        }
        (ApiKey::ListOffsets, 10)
        | (ApiKey::DescribeCluster, 2..)
        | (ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe, _) => "4.0",
        (ApiKey::ListOffsets, 9) | (ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter, _) => "3.9",
        (ApiKey::ListGroups, 5..)
        | (ApiKey::ListTransactions, 1)
        | (ApiKey::AddPartitionsToTxn, 5..)
        | (ApiKey::DescribeTopicPartitions, _) => "3.8",
        (ApiKey::DescribeCluster, 1)
        | (ApiKey::ListConfigResources | ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry, _) => "3.7",
        (ApiKey::AddPartitionsToTxn, 4) => "3.6",
        (ApiKey::ListOffsets, 8) => "3.5",
        (ApiKey::CreateDelegationToken, 3..)
        | (ApiKey::UpdateFeatures, 1..)
        | (ApiKey::DescribeQuorum | ApiKey::UnregisterBroker, _) => "3.3",
        (ApiKey::ListOffsets, 7)
        | (ApiKey::OffsetFetch, 8..)
        | (ApiKey::FindCoordinator, 4..)
        | (ApiKey::ListTransactions | ApiKey::DescribeTransactions, _) => "3.0",
        _ => OLDEST,
    }
}
