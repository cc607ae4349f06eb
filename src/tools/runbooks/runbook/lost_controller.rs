//! Restores the metadata quorum.

use std::time::Duration;

use super::{Conclusion, Outcome, Result, Run, Runbook, of_kind};
use crate::hook::Hook;
use logbus_actions::list;
use logbus_client::{ClientError, Cluster, Connection, ErrorKind};
use logbus_findings::snapshot::NoController;
use logbus_findings::{Kind, Snapshot, degraded_quorum};
use logbus_model::plural;
use logbus_ops::OpsError;
use logbus_ops::cluster::Side;
use logbus_ops::evidence::Evidence;
use logbus_ops::health::voters_not_following;
use logbus_ops::quorum::{Quorum, QuorumNode, describe_soon};

/// Time that a voter has to accept a connection.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const NO_CONTROLLER: &str = "there is no active controller";

/// Starts the voters that are down, and waits until all of them follow a leader.
pub struct LostController {
    /// The ID and address of each voter, for when no broker reports them.
    pub controllers: Vec<(i32, String)>,
    /// The command that starts controller `$ID`.
    pub start_with: Option<Hook>,
}

struct Survey {
    /// The quorum, if it has a leader.
    quorum: Option<Quorum>,
    knows_voters: bool,
    down: Vec<i32>,
}

impl Survey {
    fn conclude(&self, success: Outcome) -> Conclusion {
        match &self.quorum {
            None => Outcome::Unresolved.because(NO_CONTROLLER),
            Some(Quorum { leader_id, voters, .. }) if self.down.is_empty() => success
                .because(format!("controller {leader_id} is active, with {} in sync", plural(voters.len(), "voter"))),
            Some(Quorum { leader_id, .. }) => {
                let down = list(self.down.iter().map(i32::to_string));
                Outcome::Unresolved.because(format!("controller {leader_id} is active, but voters are missing: {down}"))
            }
        }
    }
}

impl Runbook for LostController {
    const NAME: &str = "lost-controller";
    const NEEDS_BROKER: bool = false;

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let survey = self.survey(&run.cluster()).await?;
        let before = survey.conclude(Outcome::Healthy);
        if before.outcome.is_success() {
            return Ok(before);
        }
        report(run, &survey);
        if !survey.knows_voters {
            run.next("pass the value of controller.quorum.voters with --controllers");
            return Ok(before);
        }
        if self.start_with.is_none() && !survey.down.is_empty() {
            survey.down.iter().for_each(|id| run.next(format!("start controller {id} (--start-with does it)")));
            return Ok(before);
        }
        for (id, hook) in survey.down.iter().zip(self.start_with.iter().cycle()) {
            let is_back = |now: Survey| now.knows_voters && !now.down.contains(id);
            if run.changed && self.survey(&run.cluster()).await.is_ok_and(is_back) {
                run.note(format!("controller {id} is already back"));
            } else {
                run.hook(&format!("start controller {id}"), hook, &[("ID", &id.to_string())]).await?;
            }
        }
        run.wait("every voter follows an active controller", async |cluster| {
            let now = self.survey(cluster).await?.conclude(Outcome::Fixed);
            if !now.outcome.is_success() {
                return Ok(Some(now.summary));
            }
            // A combined node votes before its broker accepts connections.
            Ok(Evidence::gather(cluster).await?.missing.first().map(ToString::to_string))
        })
        .await?;
        run.end_preview()?;
        Ok(self.survey(&run.cluster()).await?.conclude(Outcome::Fixed))
    }
}

impl LostController {
    async fn survey(&self, cluster: &Cluster) -> Result<Survey> {
        let voters = match Box::pin(describe_soon(cluster, Side::Brokers)).await {
            Ok(quorum) if quorum.is_led() => {
                return Ok(Survey { down: voters_not_following(&quorum), knows_voters: true, quorum: Some(quorum) });
            }
            Ok(quorum) if self.controllers.is_empty() => quorum.nodes.iter().filter_map(address).collect(),
            Ok(_) => self.controllers.clone(),
            Err(OpsError::Client(e)) if e.is_unreachable() && !self.controllers.is_empty() => self.controllers.clone(),
            // A cluster with ZooKeeper has no quorum, and describing one needs an ACL.
            Err(error) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Denied) => {
                return Err(Outcome::Unknown.because(error));
            }
            Err(error) => return Err(error.into()),
        };
        let mut config = cluster.config().clone();
        let mut down = Vec::new();
        config.set_timeout(PROBE_TIMEOUT);
        for (id, address) in &voters {
            // A voter that rejects the client's credentials is running.
            if Connection::open(address, &config).await.as_ref().is_err_and(ClientError::is_unreachable) {
                down.push(*id);
            }
        }
        Ok(Survey { quorum: None, knows_voters: !voters.is_empty(), down })
    }
}

fn address(node: &QuorumNode) -> Option<(i32, String)> {
    Some((node.id, node.endpoints.first()?.split_once("://")?.1.to_owned()))
}

fn report(run: &mut Run<'_>, survey: &Survey) {
    let state = if let Some(quorum) = &survey.quorum {
        run.findings.extend(degraded_quorum(quorum));
        "does not follow the leader"
    } else {
        let mut snapshot = Snapshot { now_ms: logbus_model::TimestampMs::now().0, ..Snapshot::default() };
        snapshot.nodes.no_controller =
            Some(NoController { why: NO_CONTROLLER.to_owned(), lacks_zookeeper: false, since: None });
        of_kind(&snapshot.evaluate(), Kind::NoController).for_each(|finding| run.finding(finding));
        "does not respond"
    };
    survey.down.iter().for_each(|id| run.found(format!("controller {id} {state}")));
}
