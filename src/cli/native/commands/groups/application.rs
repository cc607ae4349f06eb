//! Recognizes the groups of Kafka Connect and Kafka Streams, which their own tools should manage.

use serde::Serialize;

use logbus_cli_common::terminal::cell;
use logbus_model::SuggestedCommand;
use logbus_ops::groups::{DescribedGroup, PartitionLag};

/// The framework that a group belongs to.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub(crate) enum Application {
    /// The workers of a Connect cluster.
    ConnectWorkers,
    /// The tasks of a sink connector.
    ConnectSink {
        connector: String,
        /// Whether the group's name is the only evidence.
        by_name_only: bool,
    },
    /// A Streams application.
    Streams,
}

impl Application {
    /// Returns the framework that a group belongs to, if any.
    pub fn of(group: &DescribedGroup, offsets: &[PartitionLag]) -> Option<Application> {
        if group.protocol_type == "connect" {
            return Some(Application::ConnectWorkers);
        }
        // A classic group has no assignor while it is empty, but it keeps the offsets of its repartition topics.
        let is_own_repartition_topic = |row: &PartitionLag| {
            row.topic
                .strip_prefix(&group.group)
                .is_some_and(|rest| rest.starts_with('-') && rest.ends_with("-repartition"))
        };
        if group.kind == "Streams" || group.assignor == "stream" || offsets.iter().any(is_own_repartition_topic) {
            return Some(Application::Streams);
        }
        // A sink task's client ID is `connector-consumer-NAME-TASK`, even if the connector overrides the group ID.
        let from_client = group.members.iter().find_map(|member| {
            let (connector, task) = member.client_id.strip_prefix("connector-consumer-")?.rsplit_once('-')?;
            task.parse::<u32>().is_ok().then_some(connector)
        });
        let connector = from_client.or_else(|| group.group.strip_prefix("connect-")).filter(|name| !name.is_empty())?;
        Some(Application::ConnectSink { connector: connector.to_owned(), by_name_only: from_client.is_none() })
    }

    /// Returns the lines that describe the group to people.
    pub fn description(&self) -> String {
        match self {
            Application::ConnectWorkers => {
                let list = crate::follow_up::with_options(SuggestedCommand::new("connect list"));
                format!("The members are the workers of a Kafka Connect cluster.\nnext: {list}\n")
            }
            Application::ConnectSink { connector, by_name_only } => format!(
                "{} belongs to the Kafka Connect sink {}.\nnext: {}\n",
                if *by_name_only { "By its name, this group" } else { "This group" },
                cell(connector),
                crate::follow_up::with_options(SuggestedCommand::new("connect describe").arg(connector))
            ),
            Application::Streams => "This group belongs to a Kafka Streams application.\n".to_owned(),
        }
    }
}
