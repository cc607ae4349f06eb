//! What the principal behind a connection may do, as the brokers tell it (KIP-430), and which permission it lacks.

use super::{Health, Step};
use crate::acls::{Operation, ResourceType};
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_wire::messages::describe_groups::DescribeGroupsRequest;
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};

const STEP: &str = "permissions";
/// The last version of DescribeGroups that tells the permissions on a group which nobody has joined yet.
const OF_ANY_GROUP: i16 = 5;

/// Operations as the bits of one number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rights(i32);

impl Rights {
    /// None at all.
    const NONE: Rights = Rights(0);

    /// What a broker tells; brokers that do not, leave the lowest number there.
    pub(super) fn told(bits: i32) -> Option<Rights> {
        (bits != i32::MIN).then_some(Rights(bits))
    }

    pub(super) const fn are_none(self) -> bool {
        self.0 == 0
    }

    pub(super) const fn allow(self, operation: Operation) -> bool {
        self.0 & (1 << operation.code()) != 0
    }

    fn lacking(self, wanted: &[Operation]) -> Vec<Operation> {
        wanted.iter().copied().filter(|operation| !self.allow(*operation)).collect()
    }
}

fn words(operations: &[Operation]) -> String {
    operations.iter().map(|operation| operation.word()).collect::<Vec<_>>().join(", ")
}

/// What may be done to the cluster as a whole. Clients that produce and consume need nothing of it.
pub(super) fn on_cluster(rights: Rights) -> Step {
    // What only brokers do is nothing to miss.
    let of_clients = ResourceType::Cluster.operations().iter().copied().filter(|o| *o != Operation::ClusterAction);
    let missing = rights.lacking(&of_clients.collect::<Vec<_>>());
    if missing.is_empty() {
        return Step::new(STEP, "the cluster", Health::Ok, "every operation is allowed");
    }
    let detail = format!("this principal lacks {} on the cluster", words(&missing));
    Step::new(STEP, "the cluster", Health::Warning, detail)
        .with_hint("who administers the cluster needs them, who produces and consumes does not")
}

/// What has to be allowed on one thing, and is or is not. `who` is the principal, where it is known.
fn on(kind: ResourceType, name: &str, rights: Rights, needed: &[Operation], who: Option<&str>) -> Step {
    let word = kind.word().to_lowercase();
    let subject = format!("{word} {name}");
    let missing = rights.lacking(needed);
    if missing.is_empty() {
        return Step::new(STEP, &subject, Health::Ok, format!("{} allowed", words(needed)));
    }
    // What may be read or written may be described.
    let mut entries: Vec<Operation> = missing.iter().copied().filter(|o| *o != Operation::Describe).collect();
    if entries.is_empty() {
        entries.push(Operation::Describe);
    }
    let listed = entries.iter().map(|operation| operation.typed()).collect::<Vec<_>>().join(",");
    let option = if kind == ResourceType::Group { "--group" } else { "--topic" };
    let command = |subcommand| SuggestedCommand::new(subcommand).option(option, name);
    let who = who.unwrap_or("User:NAME");
    let add = command("acls add").option("--allow", who).option("--operation", listed);
    let explain = command("acls explain").option("--principal", who).option("--operation", entries[0].typed());
    let hint = format!(
        "whoever administers the cluster grants it: `{add}`; where that does not help, `{explain}` says whether one denies it"
    );
    let detail = format!("this principal lacks {} on {subject}", words(&missing));
    Step::new(STEP, &subject, Health::Failed, detail).with_hint(hint)
}

/// The principal that a login leads to. The name that a certificate stands for is the broker's to say.
fn principal(cluster: &Cluster) -> Option<String> {
    cluster.config().security.sasl.as_ref()?.user().map(|user| format!("User:{user}"))
}

/// Whether a topic may be read, and written where that is wanted; `None` when there is no such topic, or nobody tells.
pub(super) async fn on_topic(cluster: &Cluster, name: &str, write: bool) -> Option<Step> {
    let wanted = MetadataRequestTopic { name: Some(name.to_owned()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![wanted]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let topic = cluster.request(Target::Any, &request).await.ok()?.topics.into_iter().next()?;
    let rights = match ErrorCode::from_code(topic.error_code) {
        // A topic that may not be described is not told from one that is not there.
        ErrorCode::TopicAuthorizationFailed => Rights::NONE,
        ErrorCode::UnknownTopicOrPartition => return None,
        _ => Rights::told(topic.topic_authorized_operations)?,
    };
    let needed = [Operation::Describe, Operation::Read, Operation::Write];
    let needed = if write { &needed } else { &needed[..2] };
    Some(on(ResourceType::Topic, name, rights, needed, principal(cluster).as_deref()))
}

/// Whether a client may consume as a member of a group, which need not be there yet.
pub(super) async fn on_group(cluster: &Cluster, name: &str) -> Step {
    let request = DescribeGroupsRequest { groups: vec![name.to_owned()], include_authorized_operations: true };
    let told = match cluster.request_up_to(Target::Group(name), &request, OF_ANY_GROUP).await {
        Ok(answer) => answer.groups.into_iter().next(),
        Err(e) if e.code() == Some(ErrorCode::GroupAuthorizationFailed) => None,
        Err(e) => return Step::failed(STEP, &format!("group {name}"), &e),
    };
    let rights = match told.map(|group| (ErrorCode::from_code(group.error_code), group.authorized_operations)) {
        None | Some((ErrorCode::GroupAuthorizationFailed, _)) => Rights::NONE,
        Some((ErrorCode::None, bits)) => match Rights::told(bits) {
            Some(rights) => rights,
            None => return Step::new(STEP, &format!("group {name}"), Health::Ok, "the broker does not tell them"),
        },
        Some((code, _)) => {
            let error = ClientError::refused(format!("cannot describe group {name}"), code, None);
            return Step::failed(STEP, &format!("group {name}"), &error);
        }
    };
    let needed = [Operation::Describe, Operation::Read];
    on(ResourceType::Group, name, rights, &needed, principal(cluster).as_deref())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rights(operations: &[Operation]) -> Rights {
        Rights(operations.iter().map(|operation| 1 << operation.code()).sum())
    }

    #[test]
    fn what_is_missing_is_named_with_the_command_that_grants_it() {
        let step = on(
            ResourceType::Topic,
            "clicks",
            rights(&[Operation::Describe]),
            &[Operation::Describe, Operation::Read, Operation::Write],
            Some("User:al ice"),
        );
        assert_eq!(
            (step.health, step.detail.as_str()),
            (Health::Failed, "this principal lacks Read, Write on topic clicks")
        );
        let hint = step.hint.unwrap();
        assert!(hint.contains("acls add --topic clicks --allow 'User:al ice' --operation read,write`"), "{hint}");
        assert!(hint.contains("acls explain --topic clicks --principal 'User:al ice' --operation read`"), "{hint}");
        let step = on(ResourceType::Group, "g", Rights::NONE, &[Operation::Describe], None);
        assert!(step.hint.unwrap().contains("acls add --group g --allow User:NAME --operation describe`"));
    }

    #[test]
    fn what_only_brokers_do_is_not_missed() {
        let mut all = ResourceType::Cluster.operations().to_vec();
        all.retain(|operation| *operation != Operation::ClusterAction);
        assert_eq!(on_cluster(rights(&all)).health, Health::Ok);
        assert_eq!(on_cluster(rights(&all[1..])).health, Health::Warning);
        assert_eq!(Rights::told(i32::MIN), None);
    }
}
