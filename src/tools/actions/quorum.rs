//! Adds and removes the voters of the metadata quorum.

mod checks;

use self::checks::{check_addition, check_dynamic, check_majority, is_static};
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Result};
use logbus_model::{ErrorCode, SuggestedCommand, Uuid, plural};
use logbus_ops::OpsError;
use logbus_ops::cluster::{Side, unregister};
use logbus_ops::quorum::{self, NewVoter, Quorum};

/// Makes an observer a voter.
pub struct AddVoter(pub NewVoter, pub Side);

impl Action for AddVoter {
    type Plan = ();
    type Output = ();

    fn title(&self) -> String {
        format!("add controller {} to the quorum", self.0.id)
    }

    fn commands(&self, _: Option<&()>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("quorum add").flag("--config FILE --execute")]
    }

    async fn plan(&self, _: &Context, _: Purpose) -> Result<()> {
        Ok(())
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    async fn preview(&self, context: &Context, (): &()) -> Result<(Report, ())> {
        check_addition(&context.cluster, self.1, &self.0).await?;
        Ok((self.report("would add"), ()))
    }

    async fn run(&self, context: &Context, (): &()) -> Result<(Report, ())> {
        let was_absent = self.is_voter(context).await == Some(false);

        if let Err(error) = quorum::add_voter(&context.cluster, self.1, &self.0).await {
            // The request is sent again if the leader pauses, and then finds the result of its own first attempt.
            let may_be_repeated = was_absent && has_code(&error, ErrorCode::DuplicateVoter);
            if !may_be_repeated || self.is_voter(context).await != Some(true) {
                return Err(with_unknown_outcome(error));
            }
        }
        Ok((self.report("added"), ()))
    }

    async fn verify(&self, context: &Context, (): &(), (): &()) -> Result<bool> {
        Ok(quorum::describe(&context.cluster, self.1).await?.voters.iter().any(|voter| voter.id == self.0.id))
    }
}

impl AddVoter {
    /// Returns whether the controller is a voter with this directory ID, or `None` if the quorum does not say.
    async fn is_voter(&self, context: &Context) -> Option<bool> {
        let AddVoter(new, side) = self;
        let quorum = quorum::describe_soon(&context.cluster, *side).await.ok()?;
        Some(quorum.voters.iter().any(|voter| voter.id == new.id && voter.directory_id == new.directory_id))
    }

    fn report(&self, verb: &str) -> Report {
        let (NewVoter { id, directory_id, .. }, mut report) = (&self.0, Report::default());
        let addresses = self.0.addresses().join(", ");
        report.add(
            &id.to_string(),
            Ok(format!("{verb} controller {id} with directory ID {directory_id} at {addresses}")),
        );
        report
    }
}

/// Removes a voter.
pub struct RemoveVoter {
    /// Its node ID.
    pub id: i32,
    /// Its directory ID, if it has to match.
    pub directory_id: Option<Uuid>,
    /// Whether to unregister the controller too.
    pub unregisters: bool,
    /// The nodes to send the requests to.
    pub side: Side,
}

/// The quorum before a removal.
pub struct Removal {
    quorum: Quorum,
    directory_id: Uuid,
}

impl Action for RemoveVoter {
    type Plan = Removal;
    type Output = ();

    fn title(&self) -> String {
        format!("remove controller {} from the quorum", self.id)
    }

    fn commands(&self, _: Option<&Removal>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("quorum remove").arg(self.id).options("--directory-id", self.directory_id);
        vec![command.flag_if(self.unregisters, "--unregister").flag("--execute")]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<Removal> {
        let id = self.id;
        let quorum = quorum::describe(cluster, self.side).await?;
        let mut same_id = quorum.voters.iter().filter(|voter| voter.id == id).map(|voter| voter.directory_id);
        let directory_id =
            same_id.find(|own| self.directory_id.is_none_or(|wanted| wanted == *own)).ok_or_else(|| {
                let voters = Vec::from_iter(quorum.voters.iter().map(|voter| voter.id.to_string())).join(", ");
                ActionError::failed(format!("controller {id} is not a voter (current voters: {voters})"))
                    .with_hint("`logbus quorum describe -o wide` shows node IDs and directory IDs")
            })?;
        if quorum.voters.len() == 1 {
            let hint = "add another controller first: `logbus quorum add`";
            return Err(ActionError::failed(format!("controller {id} is the only voter")).with_hint(hint));
        }
        if !is_static(&quorum) {
            // Apache Kafka's leader does not check this, and would stop the quorum.
            check_majority(cluster, self.side, &quorum, id).await?;
        }
        Ok(Removal { quorum, directory_id })
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    async fn preview(&self, _: &Context, plan: &Removal) -> Result<(Report, ())> {
        check_dynamic(&plan.quorum, &format!("remove controller {}", self.id))?;
        let mut report = self.report("would remove", plan);
        if self.unregisters {
            report.add(&self.id.to_string(), Ok(format!("would unregister controller {}", self.id)));
        }
        Ok((report, ()))
    }

    async fn run(&self, Context { cluster, .. }: &Context, plan: &Removal) -> Result<(Report, ())> {
        // The plan found this voter, so only a repeated request misses it.
        if let Err(error) = quorum::remove_voter(cluster, self.side, self.id, plan.directory_id).await
            && !has_code(&error, ErrorCode::VoterNotFound)
        {
            return Err(with_unknown_outcome(error));
        }

        let mut report = self.report("removed", plan);
        if self.unregisters {
            let unregistered = unregister(cluster, self.side, Side::Controllers, self.id).await;
            let line = unregistered.map(|()| format!("unregistered controller {}", self.id));
            report.add(&self.id.to_string(), line.map_err(ActionError::from));
        }
        Ok((report, ()))
    }

    /// The leader responds only after the new voters have committed the change, and it may be the one that leaves.
    async fn verify(&self, _: &Context, _: &Removal, (): &()) -> Result<bool> {
        Ok(true)
    }
}

impl RemoveVoter {
    fn report(&self, verb: &str, Removal { quorum, directory_id }: &Removal) -> Report {
        let id = self.id;
        let left = plural(quorum.voters.len() - 1, "voter");
        let mut report = Report::default();
        report.add(
            &id.to_string(),
            Ok(format!("{verb} controller {id} with directory ID {directory_id}, leaving {left}")),
        );
        report
    }
}

fn has_code(error: &OpsError, code: ErrorCode) -> bool {
    matches!(error, OpsError::Client(error) if error.code() == Some(code))
}

/// Converts the error of a change. A leader that timed out or lost its role may already have appended it.
fn with_unknown_outcome(error: OpsError) -> ActionError {
    let interruptions = [ErrorCode::RequestTimedOut, ErrorCode::NotLeaderOrFollower, ErrorCode::NotController];
    let is_interrupted = interruptions.into_iter().any(|code| has_code(&error, code));
    let is_unanswered = matches!(&error, OpsError::Client(error) if error.is_transport());

    let mut error = ActionError::from(error);
    if is_interrupted || is_unanswered {
        error.details.push("check with `logbus quorum describe` whether the change took effect".into());
    }
    error
}
