//! Cordons a broker with its drain, so that new partitions stay off it (KIP-1066).

use std::time::Duration;

use super::fields::{ConfigResource, Scalar};
use super::render::preview_action;
use super::request::Request;
use super::runner::{Preview, Run};
use super::sentences::sentences;
use crate::clusters::ClusterContext;
use logbus_ops::log_dirs;

const CORDON_CONFIG: &str = "cordoned.log.dirs";
/// Time to wait for the broker. A drain must not depend on a broker that hangs.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Adds the cordon to the preview and the run of a drain. It is a config change, with the role that one needs.
pub(super) async fn add_to_drain(caller: &ClusterContext, broker: i32, preview: &mut Preview, drain: Run) -> Run {
    let timed = tokio::time::timeout(TIMEOUT, prepare(caller, broker)).await;
    let (command, cordon) = match timed.unwrap_or_else(|_| Err("it does not respond".to_owned())) {
        Ok(Some(prepared)) => prepared,
        Ok(None) => return drain,
        Err(reason) => {
            preview.warnings.extend(sentences([not_cordoned(broker, &reason)]));
            return drain;
        }
    };

    preview.lines.push(format!("Would cordon broker {broker}, so that it gets no new partitions."));
    preview.command = format!("{command} && {}", preview.command);

    Box::new(move |context| {
        Box::pin(async move {
            // A drain that is refused must not leave a cordon behind.
            let mut response = drain(context.clone()).await?;

            match cordon(context).await {
                Ok(cordoned) if cordoned.has_errors => {
                    response.lines.extend(cordoned.lines);
                    response.has_errors = true;
                }
                Ok(cordoned) => {
                    let line = format!("Cordoned broker {broker}. To use it again, delete its config {CORDON_CONFIG}.");
                    response.lines.push(line);
                    response.before_undo = cordoned.undo;
                }
                Err(problem) => {
                    response.lines.extend(sentences([not_cordoned(broker, &problem.into_message())]));
                    response.has_errors = true;
                }
            }
            Ok(response)
        })
    })
}

fn not_cordoned(broker: i32, reason: &str) -> String {
    format!("broker {broker} may get new partitions, because it cannot be cordoned: {reason}")
}

/// Returns the command and the run of the cordon, or `None` if the broker is down or already has one.
async fn prepare(caller: &ClusterContext, broker: i32) -> Result<Option<(String, Run)>, String> {
    let metadata = caller.cluster.metadata(logbus_client::Topics::None).await.map_err(|error| error.to_string())?;
    if !metadata.brokers.contains_key(&broker) {
        return Ok(None);
    }

    match log_dirs::cordon(&caller.cluster, broker).await.map_err(|error| error.to_string())? {
        None => return Err("cordons need Kafka 4.3".to_owned()),
        Some(cordon) if cordon.is_whole => return Ok(None),
        Some(_) => {}
    }

    let request = Request::AlterConfigs {
        resource_type: ConfigResource::Broker,
        name: Some(Scalar(broker.to_string())),
        set: [(CORDON_CONFIG.to_owned(), Scalar("*".to_owned()))].into(),
        delete: Vec::new(),
    };
    match preview_action(caller, &request).await.map_err(crate::Problem::into_message)? {
        (preview, Some(run), _) => Ok(Some((preview.command, run))),
        (preview, None, _) => Err(preview.warnings.join(" ")),
    }
}
