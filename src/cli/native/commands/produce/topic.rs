//! Checks that the topic exists before the user types anything, and creates it only on request.

use std::time::Duration;

use super::Args;
use crate::actions::{ensure, print_warnings};
use crate::error::CliError;
use logbus_actions::topics::CreateTopics;
use logbus_actions::{Consent, Mode};
use logbus_client::{Cluster, Producer, Topics};
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_ops::topics::NewTopic;

/// A broker learns of a new topic a moment after the controller has confirmed it.
const RETRIES: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Args {
    /// Prepares the producer. Returns `false` if the topic must be created first.
    pub(super) async fn find_topic(&self, producer: &mut Producer) -> Result<bool, CliError> {
        let topic = &self.topic;
        for _ in 0..=RETRIES {
            match producer.prepare(topic).await {
                Err(error) if error.code() != Some(ErrorCode::UnknownTopicOrPartition) => return Err(error.into()),
                Err(_) if self.create => return Ok(false),
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
                Ok(()) => return Ok(true),
            }
        }

        let error = CliError::failed(format!("cannot produce to {topic}: the topic does not exist"));
        let create = SuggestedCommand::new("topics create").arg(topic);
        Err(if self.tombstone { error } else { error.with_hint(format!("create it with `{create}`, or add --create")) })
    }

    /// Creates the topic as `topics create` does, and prepares the producer.
    pub(super) async fn create_topic(&self, cluster: &Cluster, producer: &mut Producer) -> Result<(), CliError> {
        let topics = vec![NewTopic { name: self.topic.clone(), ..NewTopic::default() }];
        let action = CreateTopics { topics, if_not_exists: true };
        let (report, created) = ensure(&self.connect.context()?, action, Mode::Run(Consent::Absent)).await?;

        print_warnings(&report);
        if let Some(error) = report.items.into_iter().find_map(|item| item.error) {
            return Err(error.into());
        }
        if !created.is_empty() && !self.quiet {
            note!("created topic {}", self.topic);
        }

        // This request waits until the producer's own broker knows the topic.
        cluster.metadata(Topics::NamedOrCreated(std::slice::from_ref(&self.topic))).await?;
        Ok(producer.prepare(&self.topic).await?)
    }
}
