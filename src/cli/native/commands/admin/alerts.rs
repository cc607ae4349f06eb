//! The options for alerts.

use std::path::PathBuf;

use crate::error::CliError;
use logbus_admin::ClusterConfig;
use logbus_client::Secret;
use logbus_config_file::alerts::AlertSection;

#[derive(clap::Args)]
pub(super) struct AlertArgs {
    /// Post a message to this URL when a failure starts and when it ends
    #[arg(long, value_name = "URL", help_heading = "Alerts")]
    alert_webhook: Option<String>,
    /// Like --alert-webhook, with the URL in a file, which keeps it out of the process list
    #[arg(long, value_name = "FILE", conflicts_with = "alert_webhook", help_heading = "Alerts")]
    alert_webhook_file: Option<PathBuf>,
    /// How long a failure must last before it is sent [default: 2m]
    #[arg(long, value_name = "DURATION", help_heading = "Alerts")]
    alert_delay: Option<String>,
}

/// Leaves out the URL, which is a secret.
impl std::fmt::Debug for AlertArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AlertArgs").field("alert_delay", &self.alert_delay).finish_non_exhaustive()
    }
}

impl AlertArgs {
    /// Combines the options with the config file, and gives each cluster its receivers.
    pub(super) fn apply(self, file: AlertSection, clusters: &mut [ClusterConfig]) -> Result<(), CliError> {
        let webhook = self.alert_webhook.map(Secret::Text).or(self.alert_webhook_file.map(Secret::File));
        Ok(file.apply(webhook, self.alert_delay, clusters)?)
    }
}
