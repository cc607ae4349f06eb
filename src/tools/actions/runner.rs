//! The steps that every action goes through: authorize, find the risks, demand consent to a permanent change, confirm
//! that the preview still holds, run, verify, record and audit.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::consent::{refusal_of, refusal_of_unassessed};
use crate::erased::{AnyOutcome, AnyValue, BoxedAction, ErasedAction, restore_output};
use crate::report::without_repeats;
use crate::resources::TopicIds;
use crate::{Action, ActionError, Consent, Context, Mode, Purpose, Report, Result, Risk, Role, record};
use logbus_client::{BoxFuture, ErrorKind, check_grant};
use logbus_grants::{Grant, Grants, Privilege, Resource};
use logbus_model::Warning;

/// Time that a broker may take to report a change that the cluster has accepted.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time to find the risks of a change that has no preview. A slow broker must not prevent a confirmed change.
const ASSESS_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum interval between two checks of a result.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// An action whose effect can be shown before it runs.
pub struct Preview<A: Action> {
    /// The effect in words.
    pub report: Report,
    /// The predicted result.
    pub output: A::Output,
    change: PreviewedChange,
}

/// What the run of a preview needs.
pub(crate) struct PreviewedChange {
    pub(crate) action: Box<dyn ErasedAction>,
    pub(crate) plan: AnyValue,
    warnings: Vec<Warning>,
    /// The error of a run without consent, if the change needs it.
    refusal: Option<ActionError>,
    topic_ids: TopicIds,
    privilege: Privilege,
}

/// An action that is about to run without a preview.
pub struct Pending {
    /// The report that its preview would have had.
    pub report: Report,
    action: Box<dyn ErasedAction>,
    plan: AnyValue,
    purpose: Purpose,
    /// The error of a run without consent, if the change needs it.
    refusal: Option<ActionError>,
}

/// Previews an action without changing anything. A caller who may not run it still gets the preview, with the reason.
pub async fn preview<A: Action>(context: &Context, action: A) -> Result<Preview<A>> {
    let ((report, output), change) = BoxedAction::new(action).preview(context).await?;
    Ok(Preview { report, output: output.into_inner(), change })
}

/// Runs an action that needs no consent.
pub fn run<A: Action>(context: &Context, action: A) -> BoxFuture<'_, Result<(Report, A::Output)>> {
    preview_or_run(context, action, Mode::Run(Consent::Absent))
}

/// Previews an action, or runs it without a preview.
pub fn preview_or_run<A: Action>(
    context: &Context,
    action: A,
    mode: Mode,
) -> BoxFuture<'_, Result<(Report, A::Output)>> {
    restore_output(BoxedAction::new(action).preview_or_run(context, mode))
}

/// Returns the warnings of an action's preview, for a caller that makes the same change in another way.
pub(crate) async fn risks_of(context: &Context, action: BoxedAction) -> Vec<Warning> {
    match assess(context, &*action.0).await {
        Ok((_, report)) => report.warnings,
        Err(error) => Vec::from_iter(unknown_risks(&error)),
    }
}

impl BoxedAction {
    pub(crate) fn preview(self, context: &Context) -> BoxFuture<'_, Result<(AnyOutcome, PreviewedChange)>> {
        Box::pin(plan_and_describe(context, self.0, true))
    }

    /// Like [`preview_or_run`].
    pub fn preview_or_run(self, context: &Context, mode: Mode) -> BoxFuture<'_, Result<AnyOutcome>> {
        match mode {
            Mode::Preview => Box::pin(async move {
                let (outcome, _) = plan_and_describe(context, self.0, false).await?;
                Ok(outcome)
            }),
            Mode::Run(consent) => Box::pin(async move { self.prepare(context).await?.run(context, consent).await }),
        }
    }

    /// Plans the action for a run without a preview, and finds its risks as far as the caller may see them.
    pub fn prepare(self, context: &Context) -> BoxFuture<'_, Result<Pending>> {
        Box::pin(prepare(context, self.0))
    }
}

/// `is_run_later` is false for a dry run, whose real run will not have a preview.
async fn plan_and_describe(
    context: &Context,
    action: Box<dyn ErasedAction>,
    is_run_later: bool,
) -> Result<(AnyOutcome, PreviewedChange)> {
    check_grants(context, Privilege::See, &action.targets(None))?;
    let plan = action.plan(context, Purpose::Preview).await?;
    check_grants(context, Privilege::See, &action.targets(Some(&plan)))?;

    let resources = action.resources(&plan);
    let topic_ids = TopicIds::read(&context.cluster, &resources.topics).await?;
    let (mut report, output) = action.preview(context, &plan).await?;

    // Only a preview counts the records that a config change deletes, and so only it can require more for them.
    let privilege = if is_run_later && report.risk == Risk::DeletesRecords {
        Privilege::Change(Role::Admin)
    } else {
        action.privilege()
    };
    report.denied = match authorize(context, privilege, &action.targets(Some(&plan))) {
        Ok(()) => resources.authorize(&context.cluster).await.err(),
        Err(denial) => Some(denial),
    };

    let refusal = refusal_of(&action.title(), &report);
    let change = PreviewedChange { action, plan, warnings: report.warnings.clone(), refusal, topic_ids, privilege };
    Ok(((report, output), change))
}

impl<A: Action> Preview<A> {
    /// Makes the change right after its preview, without reading the cluster again. No user may have been asked.
    pub fn run_at_once(self, context: &Context, consent: Consent) -> BoxFuture<'_, Result<(Report, A::Output)>> {
        restore_output(self.change.run_checking(context, consent, false))
    }

    /// Makes exactly the change that was previewed. Fails without a change if the preview no longer holds.
    pub fn run(self, context: &Context, consent: Consent) -> BoxFuture<'_, Result<(Report, A::Output)>> {
        restore_output(self.change.run(context, consent))
    }
}

impl PreviewedChange {
    pub(crate) fn run(self, context: &Context, consent: Consent) -> BoxFuture<'_, Result<AnyOutcome>> {
        self.run_checking(context, consent, true)
    }

    fn run_checking(
        self,
        context: &Context,
        consent: Consent,
        may_be_stale: bool,
    ) -> BoxFuture<'_, Result<AnyOutcome>> {
        let PreviewedChange { action, plan, warnings, refusal, topic_ids, privilege } = self;
        Box::pin(async move {
            (context.audit)(action.title());
            authorize(context, privilege, &action.targets(Some(&plan)))?;
            if may_be_stale {
                recheck(context, &*action, &plan, &topic_ids, Purpose::Preview).await?;
            }
            execute(context, &*action, &plan, warnings, consent.require(refusal)).await
        })
    }
}

/// Fails if the cluster has changed in a way that the user has to see.
async fn recheck(
    context: &Context,
    action: &dyn ErasedAction,
    plan: &AnyValue,
    ids: &TopicIds,
    purpose: Purpose,
) -> Result<()> {
    let difference = match ids.difference(&context.cluster).await? {
        None => action.difference(plan, &action.plan(context, purpose).await?),
        recreated => recreated,
    };

    if let Some(change) = difference {
        let message = format!("{change} after the preview, so the action was not run");
        return Err(ActionError::blocked(message, "preview it again"));
    }
    Ok(())
}

async fn prepare(context: &Context, action: Box<dyn ErasedAction>) -> Result<Pending> {
    (context.audit)(action.title());
    authorize(context, action.privilege(), &action.targets(None))?;

    let mut plan = action.plan(context, Purpose::Run).await?;
    let mut purpose = Purpose::Run;
    let mut report = Report::default();
    let title = action.title();
    let mut refusal = refusal_of_unassessed(&title, action.worst_risk(), None);

    if action.needs_assessment() {
        check_grants(context, action.privilege(), &action.targets(Some(&plan)))?;
        match assess(context, &*action).await {
            Ok(assessed) => {
                (plan, report) = assessed;
                purpose = Purpose::Assess;
                refusal = refusal_of(&title, &report);
            }
            Err(error) => {
                report.warnings.extend(unknown_risks(&error));
                refusal = refusal_of_unassessed(&title, action.worst_risk(), Some(&error));
            }
        }
    }

    check_grants(context, action.privilege(), &action.targets(Some(&plan)))?;
    Ok(Pending { report, action, plan, purpose, refusal })
}

async fn assess(context: &Context, action: &dyn ErasedAction) -> Result<(AnyValue, Report)> {
    let assessed = timeout(ASSESS_TIMEOUT, async {
        let plan = action.plan(context, Purpose::Assess).await?;
        let (report, _) = action.preview(context, &plan).await?;
        Ok((plan, report))
    });
    assessed.await.unwrap_or_else(|_| Err(ActionError::failed("the cluster did not respond in time")))
}

/// A change that the cluster's state does not allow fails with its own error.
fn unknown_risks(error: &ActionError) -> Option<Warning> {
    if error.is_conflict() {
        return None;
    }
    Some(Warning::convenience(format!("the risks of this change could not be checked: {}", error.message)))
}

impl Pending {
    /// Makes the change.
    pub fn run(self, context: &Context, consent: Consent) -> BoxFuture<'_, Result<AnyOutcome>> {
        let Pending { report, action, plan, refusal, .. } = self;
        Box::pin(async move { execute(context, &*action, &plan, report.warnings, consent.require(refusal)).await })
    }

    /// Fails if the profile or ACLs forbid the change, so that nobody is warned about one that cannot run.
    pub async fn authorize(&self, context: &Context) -> Result<()> {
        self.action.resources(&self.plan).authorize(&context.cluster).await
    }

    /// Makes the change if `confirm` accepts its report, and the cluster has not changed meanwhile. The result leaves out
    /// the warnings that `confirm` got.
    pub async fn run_if<E: From<ActionError>>(
        self,
        context: &Context,
        confirm: impl FnOnce(&Report) -> Result<Consent, E>,
    ) -> Result<AnyOutcome, E> {
        let resources = self.action.resources(&self.plan);
        resources.authorize(&context.cluster).await?;
        let ids = TopicIds::read(&context.cluster, &resources.topics).await?;

        let consent = confirm(&self.report)?;

        recheck(context, &*self.action, &self.plan, &ids, self.purpose).await?;
        Ok(self.run_without_warnings(context, consent).await?)
    }

    /// Makes the change. The result leaves out the warnings of its report, which the caller has shown.
    pub async fn run_without_warnings(self, context: &Context, consent: Consent) -> Result<AnyOutcome> {
        let confirmed = consent.require(self.refusal);
        let (mut report, output) = execute(context, &*self.action, &self.plan, Vec::new(), confirmed).await?;
        report.warnings.retain(|warning| !self.report.warnings.contains(warning));
        Ok((report, output))
    }
}

pub(crate) fn check_grants(context: &Context, privilege: Privilege, targets: &[Resource<'_>]) -> Result<()> {
    let of_role = Grants::from_iter([Grant::of(context.role)]);
    let grants = context.cluster.config().guard.grants().unwrap_or(&of_role);

    for target in targets {
        check_grant(grants, (privilege, *target), "you cannot run this action")?;
    }
    Ok(())
}

fn authorize(context: &Context, privilege: Privilege, targets: &[Resource<'_>]) -> Result<()> {
    check_grants(context, privilege, targets)?;
    Ok(context.cluster.config().guard.check_change("this action")?)
}

/// `warnings` are those of the preview. A denial comes before the error of `confirmed`, because consent would not help.
async fn execute(
    context: &Context,
    action: &dyn ErasedAction,
    plan: &AnyValue,
    warnings: Vec<Warning>,
    confirmed: Result<()>,
) -> Result<AnyOutcome> {
    if let Some(details) = action.audit_details(plan) {
        (context.audit)(format!("{}: {details}", action.title()));
    }
    action.resources(plan).authorize(&context.cluster).await?;
    confirmed?;

    let (mut report, output) = action.run(context, plan).await?;
    if report.has_changes && report.failure().is_none() {
        let verified = verify(VERIFY_TIMEOUT, &|| action.verify(context, plan, &output)).await;
        report.problems.extend(verified.err());
    }

    if report.failure().is_none() {
        report.warnings = without_repeats(warnings.into_iter().chain(std::mem::take(&mut report.warnings)));
        Box::pin(record(context, action.journal_title(plan), &mut report)).await;
    }
    Ok((report, output))
}

/// Polls until the cluster reports the change, so that the caller's next request sees it too.
async fn verify<'a>(timeout: Duration, is_applied: &(dyn Fn() -> BoxFuture<'a, Result<bool>> + Sync)) -> Result<()> {
    let deadline = Instant::now() + timeout;
    let mut pause = Duration::from_millis(2);
    let mut reason = "no broker responded".to_owned();

    while Instant::now() < deadline {
        match timeout_at(deadline, is_applied()).await {
            Ok(Ok(true)) => return Ok(()),
            // A principal may change what it may not describe. The cluster's response is then the only evidence.
            Ok(Err(error)) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Unsupported) => return Ok(()),
            Ok(Err(error)) => reason = error.message,
            Ok(Ok(false)) => reason = "it reports another state".to_owned(),
            Err(_) => break,
        }
        sleep(pause).await;
        pause = MAX_POLL_INTERVAL.min(pause * 2);
    }

    let seconds = timeout.as_secs();
    let message = format!("the cluster accepted the change, but has not confirmed it after {seconds}s: {reason}");
    Err(ActionError::failed(message).with_hint(
        "a broker may be behind, or another client changed it too; check the result before you repeat the change",
    ))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_change_that_the_cluster_never_reports_is_a_problem() {
        let polls = AtomicUsize::new(0);
        assert!(
            verify(VERIFY_TIMEOUT, &|| Box::pin(async { Ok(polls.fetch_add(1, Ordering::Relaxed) == 3) }))
                .await
                .is_ok()
        );
        let unchanged = verify(MAX_POLL_INTERVAL, &|| Box::pin(async { Ok(false) })).await.unwrap_err();
        assert!(unchanged.message.ends_with("it reports another state"));
        let hung = verify(MAX_POLL_INTERVAL, &|| Box::pin(std::future::pending())).await.unwrap_err();
        assert!(hung.message.ends_with("no broker responded"));
    }
}
