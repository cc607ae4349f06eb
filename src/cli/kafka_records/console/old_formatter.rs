//! The text that the coordinator formatters of Kafka 2.8 to 3.9 print: one `KEY::VALUE` line per record, with values as
//! Scala 2.13 shows them.

use serde_json::Value;

use logbus_client::At;
use logbus_kafka_common::java::{hash_map_order, partition_map_order};
use logbus_offline::dump::{CoordinatorRecord, CoordinatorTopic, GROUP_METADATA};

/// Formats an offset commit, a classic group or a transaction, with its newline.
pub(super) fn line(topic: CoordinatorTopic, record: &CoordinatorRecord) -> String {
    let field = |name: &str| text(&record.key[name]);
    let (key, format_value): (String, fn(&str, &Value) -> String) = match (topic, record.ty) {
        (CoordinatorTopic::Transactions, _) => (field("transactionalId"), transaction),
        (_, GROUP_METADATA) => (field("group"), group),
        _ => (format!("[{},{},{}]", field("group"), field("topic"), field("partition")), |_, value| commit(value)),
    };
    let value = record.value.as_ref().map_or_else(|| "NULL".to_owned(), |(_, value)| format_value(&key, value));
    format!("{key}::{value}\n")
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn option(value: Option<impl std::fmt::Display>) -> String {
    value.map_or_else(|| "None".to_owned(), |value| format!("Some({value})"))
}

fn commit(value: &Value) -> String {
    let set = |name: &str| value[name].as_i64().filter(|number| *number != -1);
    format!(
        "OffsetAndMetadata(offset={}, leaderEpoch={}, metadata={}, commitTimestamp={}, expireTimestamp={})",
        value["offset"],
        set("leaderEpoch").map_or_else(|| "Optional.empty".to_owned(), |epoch| format!("Optional[{epoch}]")),
        text(&value["metadata"]),
        value["commitTimestamp"],
        option(set("expireTimestamp")),
    )
}

fn group(id: &str, value: &Value) -> String {
    let mut members: Vec<&Value> = items(&value["members"]).collect();
    hash_map_order(&mut members, |member| member["memberId"].as_str().unwrap_or_default());
    let member = |member: &&Value| {
        format!(
            "{id} -> MemberMetadata(memberId={id}, groupInstanceId={}, clientId={}, clientHost={}, \
             sessionTimeoutMs={}, rebalanceTimeoutMs={}, supportedProtocols=List({}))",
            option(member["groupInstanceId"].as_str()),
            text(&member["clientId"]),
            text(&member["clientHost"]),
            member["sessionTimeout"],
            member.get("rebalanceTimeout").unwrap_or(&member["sessionTimeout"]),
            text(&value["protocol"]),
            id = text(&member["memberId"]),
        )
    };
    format!(
        "GroupMetadata(groupId={id}, generation={}, protocolType={}, currentState={}, members=HashMap({}))",
        value["generation"],
        option(value["protocolType"].as_str().filter(|name| !name.is_empty())),
        if members.is_empty() { "Empty" } else { "Stable" },
        members.iter().map(member).collect::<Vec<_>>().join(", "),
    )
}

fn transaction(id: &str, value: &Value) -> String {
    let mut partitions: Vec<At> = Vec::new();
    for topic in items(&value["transactionPartitions"]) {
        let indexes = items(&topic["partitionIds"]).filter_map(|index| i32::try_from(index.as_i64()?).ok());
        partitions.extend(indexes.map(|index| (text(&topic["topic"]), index)));
    }
    partition_map_order(&mut partitions, |at| at);
    let partitions: Vec<String> = partitions.iter().map(|(topic, index)| format!("{topic}-{index}")).collect();
    format!(
        "TransactionMetadata(transactionalId={id}, producerId={}, producerEpoch={}, txnTimeoutMs={}, state={}, \
         pendingState=None, topicPartitions=HashSet({}), txnStartTimestamp={}, txnLastUpdateTimestamp={})",
        value["producerId"],
        value["producerEpoch"],
        value["transactionTimeoutMs"],
        text(&value["transactionStatus"]),
        partitions.join(", "),
        value["transactionStartTimestampMs"],
        value["transactionLastUpdateTimestampMs"],
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_commit_and_its_tombstone_have_the_old_format() {
        let key = json!({"group": "g", "topic": "t", "partition": 3});
        let value = json!({"offset": 7, "leaderEpoch": 0, "metadata": "", "commitTimestamp": 9});
        let shown = |value| line(CoordinatorTopic::Offsets, &CoordinatorRecord { ty: 1, key: key.clone(), value });
        assert_eq!(
            shown(Some((3, value))),
            "[g,t,3]::OffsetAndMetadata(offset=7, leaderEpoch=Optional[0], metadata=, commitTimestamp=9, \
             expireTimestamp=None)\n"
        );
        assert_eq!(shown(None), "[g,t,3]::NULL\n");
    }
}
