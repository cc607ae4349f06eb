//! Creates topics, adds partitions and deletes topics.

use std::collections::{BTreeMap, BTreeSet};

use super::{block, check_key, check_unchanged, outcome, preview, text, wait_until_visible};
use crate::configs::impact::min_isr_warning;
use crate::error::CliError;
use crate::interactive::{self, Report, commands};
use crate::topics::alter::{KEY_MAPPING_NOTE, partitions_summary};
use crate::topics::{create::summary, delete::not_found, topic_error};
use logbus_admin::actions::{ActionContext, Preview, Scalar};
use logbus_client::{ClientError, Cluster, Topic, Topics};
use logbus_model::{ErrorCode, SuggestedCommand, Uuid, plural};
use logbus_ops::configs::no_effect;
use logbus_ops::topics::{self, NewPartitions, NewTopic};
use logbus_wire::messages::delete_topics::DeleteTopicsRequest;

/// Returns the current metadata of a topic, and never creates it.
pub(super) async fn fetch(cluster: &Cluster, name: &str) -> Result<Topic, CliError> {
    let found = cluster.metadata(Topics::Named(&[name.to_owned()])).await?.topics.remove(name);
    match found.filter(|topic| topic.error != ErrorCode::UnknownTopicOrPartition) {
        Some(topic) if topic.error.is_ok() => Ok(topic),
        Some(topic) => Err(ClientError::refused(format!("cannot describe topic {name}"), topic.error, None).into()),
        None => Err(not_found(name)),
    }
}

/// The IDs of the topics in a preview. They reveal a topic that was recreated under the same name.
#[derive(Default)]
pub(super) struct TopicIds(BTreeMap<String, Uuid>);

impl TopicIds {
    pub(super) fn of(topic: &Topic) -> TopicIds {
        TopicIds(BTreeMap::from([(topic.name.clone(), topic.id)]))
    }

    pub(super) async fn read(cluster: &Cluster, names: BTreeSet<&String>) -> Result<TopicIds, CliError> {
        if names.is_empty() {
            return Ok(TopicIds::default());
        }
        let names: Vec<String> = names.into_iter().cloned().collect();
        let topics = cluster.metadata(Topics::Named(&names)).await?.topics;
        Ok(TopicIds(topics.into_iter().filter(|(_, t)| t.error.is_ok()).map(|(name, t)| (name, t.id)).collect()))
    }

    /// Fails if one of the topics was deleted or recreated.
    pub(super) async fn check(&self, cluster: &Cluster) -> Result<(), CliError> {
        let current = TopicIds::read(cluster, self.0.keys().collect()).await?;
        self.0.iter().try_for_each(|(name, id)| {
            check_unchanged(current.0.get(name) == Some(id), &format!("topic {name} was deleted or recreated"))
        })
    }
}

pub(super) async fn create(
    context: &ActionContext,
    name: String,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    configs: BTreeMap<String, Scalar>,
) -> Result<Preview, CliError> {
    // The protocol reads -1 as the cluster's default.
    if partitions.is_some_and(|n| n < 1) || replication_factor.is_some_and(|n| n < 1) {
        return Err(CliError::usage("the number of partitions and the replication factor must be at least 1"));
    }
    configs.keys().try_for_each(|key| check_key(key))?;
    let configs = configs.into_iter().map(|(key, value)| (key, value.0)).collect();
    let topic = NewTopic { name, partitions, replication_factor, configs, ..NewTopic::default() };
    let report = create_topic(&context.cluster, &topic, true).await?;

    let mut command = SuggestedCommand::new("topics create").arg(&topic.name);
    command = partitions.into_iter().fold(command, |command, n| command.option("--partitions", n));
    command = replication_factor.into_iter().fold(command, |command, n| command.option("--replication-factor", n));
    for (key, value) in &topic.configs {
        command = command.option("--config", format!("{key}={value}"));
    }
    Ok(preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        let report = create_topic(&cluster, &topic, false).await?;
        wait_until_visible(|| async { fetch(&cluster, &topic.name).await.is_ok() }).await;
        Ok(outcome(report, None))
    }))
}

async fn create_topic(cluster: &Cluster, topic: &NewTopic, dry_run: bool) -> Result<Report, CliError> {
    let (outcomes, min_isr) = topics::create_checking_min_isr(cluster, std::slice::from_ref(topic), dry_run).await?;
    let mut report = Report { can_run: true, ..Report::default() };
    for outcome in outcomes {
        let created = outcome.result.map_err(|refusal| topic_error("create", &topic.name, &refusal))?;
        report.lines.push(summary(&topic.name, &created, dry_run));
    }
    report.warnings.extend(min_isr_warning(&min_isr).map(|warning| text::join_list(&warning)));
    report.warnings.extend(no_effect::of_new_topics(cluster, &topic.configs).await);
    Ok(report)
}

pub(super) async fn add_partitions(context: &ActionContext, name: String, count: i32) -> Result<Preview, CliError> {
    let topic = fetch(&context.cluster, &name).await?;
    let (ids, current) = (TopicIds::of(&topic), topic.partitions.len());
    let mut report = create_partitions(&context.cluster, &name, count, true).await?;
    report.lines.push(format!("it has {} now", plural(current, "partition")));
    report.warnings = vec![KEY_MAPPING_NOTE.to_owned(), "partitions cannot be removed again".to_owned()];
    let command = SuggestedCommand::new("topics alter").arg(&name).option("--partitions", count);
    let preview = preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        ids.check(&cluster).await?;
        let is_same = fetch(&cluster, &name).await?.partitions.len() == current;
        check_unchanged(is_same, &format!("topic {name} got more partitions"))?;
        let report = create_partitions(&cluster, &name, count, false).await?;
        wait_until_visible(|| async { fetch(&cluster, &name).await.is_ok_and(|t| t.partitions.len() > current) }).await;
        Ok(outcome(report, None))
    });
    Ok(Preview { confirm_with: Some(topic.name), ..preview })
}

async fn create_partitions(cluster: &Cluster, name: &str, count: i32, dry_run: bool) -> Result<Report, CliError> {
    let wanted = [NewPartitions { topic: name.to_owned(), count, assignment: Vec::new() }];
    for outcome in topics::create_partitions(cluster, &wanted, dry_run).await? {
        outcome.result.map_err(|refusal| topic_error("alter", name, &refusal))?;
    }
    Ok(Report { can_run: true, ..Report::new(partitions_summary(name, count, dry_run)) })
}

pub(super) async fn delete(context: &ActionContext, name: String) -> Result<Preview, CliError> {
    let topic = fetch(&context.cluster, &name).await?;
    let mut report = interactive::preview_topic_deletion(&context.cluster, &name).await?;
    report.warnings.insert(0, "the topic's records are deleted permanently".to_owned());
    if topic.internal {
        report.warnings.push("this is an internal topic: the cluster keeps the state of its clients in it".to_owned());
    }
    let (ids, command) = (TopicIds::of(&topic), commands::delete_topic(&name));
    let request = DeleteTopicsRequest { topic_names: vec![name.clone()], ..DeleteTopicsRequest::default() };
    let mut preview = preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        ids.check(&cluster).await?;
        let report = interactive::delete_topic(&cluster, &name).await?;
        wait_until_visible(|| async { ids.check(&cluster).await.is_err() }).await;
        Ok(outcome(report, None))
    });
    if let Err(error) = context.cluster.config().guard.check(&request) {
        block(&mut preview, &error.into());
    }
    Ok(Preview { confirm_with: Some(topic.name), is_destructive: true, deletes_records: true, ..preview })
}
