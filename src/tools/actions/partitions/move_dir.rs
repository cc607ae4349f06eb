//! Moves replicas between the log directories of a broker.

use std::collections::BTreeMap;
use std::path::Path;

use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role, list};
use logbus_client::{At, ClientError};
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_ops::reassign::name;
use logbus_ops::reassign::requests::{self, LogDirs};

/// The broker's response for each replica.
type Codes = BTreeMap<(At, i32), ErrorCode>;

/// Starts moving each replica to a log directory of its broker. The broker copies it in the background.
pub struct MoveToLogDirs(pub LogDirs);

impl Action for MoveToLogDirs {
    type Plan = ();
    type Output = Codes;

    fn title(&self) -> String {
        format!("move {}", list(self.0.iter().map(|((at, id), to)| format!("{} of broker {id} to {to}", name(at)))))
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, _: Option<&()>) -> Vec<SuggestedCommand> {
        self.0.iter().map(|((at, broker), to)| MoveToLogDirs::command(at, *broker, to)).collect()
    }

    async fn plan(&self, _: &Context, _: Purpose) -> Result<()> {
        Ok(())
    }

    fn resources(&self, (): &()) -> Resources {
        Resources::topics(self.0.keys().map(|((topic, _), _)| topic))
    }

    async fn preview(&self, context: &Context, (): &()) -> Result<(Report, Codes)> {
        let (report, codes) = self.report("would move", requests::try_log_dirs(&context.cluster, &self.0).await?);
        Ok((Report { has_changes: report.has_changes && !self.is_done(context).await, ..report }, codes))
    }

    async fn run(&self, context: &Context, (): &()) -> Result<(Report, Codes)> {
        let was_done = self.is_done(context).await;
        let (report, codes) = self.report("moving", requests::alter_log_dirs(&context.cluster, &self.0).await?);
        Ok((Report { has_changes: report.has_changes && !was_done, ..report }, codes))
    }

    async fn verify(&self, context: &Context, (): &(), codes: &Codes) -> Result<bool> {
        let accepted = codes.iter().filter(|(_, code)| code.is_ok()).map(|(replica, _)| replica.clone()).collect();
        let now = requests::on_disk(&context.cluster, &accepted).await?;
        let destination = |replica| now.get(replica).and_then(|dirs| dirs.future.as_ref().or(dirs.current.as_ref()));
        Ok(accepted.iter().all(|replica| destination(replica).map(Path::new) == self.0.get(replica).map(Path::new)))
    }
}

impl MoveToLogDirs {
    /// Returns the command that moves one replica.
    pub fn command((topic, partition): &At, broker: i32, to: &str) -> SuggestedCommand {
        let command = SuggestedCommand::new("partitions move-dir").arg(format!("{topic}:{partition}"));
        command.option("--broker", broker).option("--to", to)
    }

    /// Returns whether every replica is known to be in its directory.
    async fn is_done(&self, context: &Context) -> bool {
        let now = requests::on_disk(&context.cluster, &self.0.keys().cloned().collect()).await.unwrap_or_default();
        self.0.iter().all(|(replica, to)| {
            let current = now.get(replica).filter(|dirs| dirs.future.is_none()).and_then(|dirs| dirs.current.as_ref());
            current.map(Path::new) == Some(Path::new(to))
        })
    }

    fn report(&self, verb: &str, codes: Codes) -> (Report, Codes) {
        let mut report = Report::default();
        for (replica @ (at, broker), to) in &self.0 {
            let result = match codes.get(replica).copied().unwrap_or(ErrorCode::UnknownServerError) {
                ErrorCode::None => Ok(format!("{verb} {} of broker {broker} to {to}", name(at))),
                code @ ErrorCode::LogDirNotFound => {
                    let error = ActionError::failed(format!("broker {broker} has no log directory {to}"));
                    Err(error.with_code(code).with_hint("`logbus brokers log-dirs` lists its log directories"))
                }
                code => {
                    let refused = ClientError::refused(format!("cannot move {}", name(at)), code, None);
                    Err(crate::error::or_hint("`logbus brokers log-dirs` lists the replicas")(refused.into()))
                }
            };
            report.add(&name(at), result);
        }
        (report, codes)
    }
}
