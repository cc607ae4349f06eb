//! Actions behind one type, so that the runner is compiled once instead of once per action.

use std::any::Any;

use crate::{Action, Context, Purpose, Report, Resources, Result, Risk};
use logbus_client::BoxFuture;
use logbus_grants::{Privilege, Resource};
use logbus_model::SuggestedCommand;

/// An action of any type, whose plan and output are each an [`AnyValue`].
pub struct BoxedAction(pub(crate) Box<dyn ErasedAction>);

impl BoxedAction {
    /// Boxes an action.
    pub fn new(action: impl Action) -> BoxedAction {
        BoxedAction(Box::new(Erased(action)))
    }
}

/// The plan or the output of a [`BoxedAction`].
pub struct AnyValue(Box<dyn Any + Send + Sync>);

const WRONG_TYPE: &str = "a plan or an output has the type that its action declares";

impl AnyValue {
    fn new(value: impl Any + Send + Sync) -> AnyValue {
        AnyValue(Box::new(value))
    }

    fn get<T: Any>(&self) -> &T {
        self.0.downcast_ref().expect(WRONG_TYPE)
    }

    /// Returns the value.
    ///
    /// # Panics
    /// Panics if `T` is not the type that the action declares.
    pub fn into_inner<T: Any>(self) -> T {
        let Ok(value) = self.0.downcast() else { panic!("{WRONG_TYPE}") };
        *value
    }
}

/// A report, and the [`Action::Output`] that belongs to it.
pub type AnyOutcome = (Report, AnyValue);

/// The methods of [`Action`], in a form that allows `dyn`.
pub(crate) trait ErasedAction: Send + Sync {
    fn title(&self) -> String;
    fn privilege(&self) -> Privilege;
    fn targets<'a>(&'a self, plan: Option<&'a AnyValue>) -> Vec<Resource<'a>>;
    fn commands(&self, plan: Option<&AnyValue>) -> Vec<SuggestedCommand>;
    fn plan<'a>(&'a self, context: &'a Context, purpose: Purpose) -> BoxFuture<'a, Result<AnyValue>>;
    fn resources(&self, plan: &AnyValue) -> Resources;
    fn audit_details(&self, plan: &AnyValue) -> Option<String>;
    fn journal_title(&self, plan: &AnyValue) -> String;
    fn needs_assessment(&self) -> bool;
    fn worst_risk(&self) -> Risk;
    fn preview<'a>(&'a self, context: &'a Context, plan: &'a AnyValue) -> BoxFuture<'a, Result<AnyOutcome>>;
    fn difference(&self, previewed: &AnyValue, current: &AnyValue) -> Option<String>;
    fn run<'a>(&'a self, context: &'a Context, plan: &'a AnyValue) -> BoxFuture<'a, Result<AnyOutcome>>;
    fn verify<'a>(
        &'a self,
        context: &'a Context,
        plan: &'a AnyValue,
        output: &'a AnyValue,
    ) -> BoxFuture<'a, Result<bool>>;
}

struct Erased<A>(A);

impl<A: Action> ErasedAction for Erased<A> {
    fn title(&self) -> String {
        self.0.title()
    }

    fn privilege(&self) -> Privilege {
        self.0.privilege()
    }

    fn targets<'a>(&'a self, plan: Option<&'a AnyValue>) -> Vec<Resource<'a>> {
        self.0.targets(plan.map(AnyValue::get))
    }

    fn commands(&self, plan: Option<&AnyValue>) -> Vec<SuggestedCommand> {
        self.0.commands(plan.map(AnyValue::get))
    }

    fn plan<'a>(&'a self, context: &'a Context, purpose: Purpose) -> BoxFuture<'a, Result<AnyValue>> {
        Box::pin(async move { self.0.plan(context, purpose).await.map(AnyValue::new) })
    }

    fn resources(&self, plan: &AnyValue) -> Resources {
        self.0.resources(plan.get())
    }

    fn audit_details(&self, plan: &AnyValue) -> Option<String> {
        self.0.audit_details(plan.get())
    }

    fn journal_title(&self, plan: &AnyValue) -> String {
        self.0.journal_title(plan.get())
    }

    fn needs_assessment(&self) -> bool {
        self.0.needs_assessment()
    }

    fn worst_risk(&self) -> Risk {
        self.0.worst_risk()
    }

    fn preview<'a>(&'a self, context: &'a Context, plan: &'a AnyValue) -> BoxFuture<'a, Result<AnyOutcome>> {
        Box::pin(async move { self.0.preview(context, plan.get()).await.map(erase_output) })
    }

    fn difference(&self, previewed: &AnyValue, current: &AnyValue) -> Option<String> {
        self.0.difference(previewed.get(), current.get())
    }

    fn run<'a>(&'a self, context: &'a Context, plan: &'a AnyValue) -> BoxFuture<'a, Result<AnyOutcome>> {
        Box::pin(async move { self.0.run(context, plan.get()).await.map(erase_output) })
    }

    fn verify<'a>(
        &'a self,
        context: &'a Context,
        plan: &'a AnyValue,
        output: &'a AnyValue,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.0.verify(context, plan.get(), output.get()))
    }
}

fn erase_output<T: Any + Send + Sync>((report, output): (Report, T)) -> AnyOutcome {
    (report, AnyValue::new(output))
}

/// Gives the output of a run its type back.
pub(crate) fn restore_output<T: Any + Send>(
    run: BoxFuture<'_, Result<AnyOutcome>>,
) -> BoxFuture<'_, Result<(Report, T)>> {
    Box::pin(async move {
        let (report, output) = run.await?;
        Ok((report, output.into_inner()))
    })
}
