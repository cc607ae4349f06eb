//! The definition of an action, and the context in which it runs.

use std::future::Future;
use std::sync::Arc;

use crate::journal::Journal;
use crate::partitions::ReassignmentWatcher;
use crate::{Report, Resources, Result, Risk};
use logbus_client::Cluster;
use logbus_connect::ConnectClient;
use logbus_findings::declarations::PolicyConfig;
use logbus_grants::{Privilege, Resource, Role};
use logbus_model::SuggestedCommand;
use logbus_registry::RegistryClient;

/// A change to a cluster. The type that implements it holds the user's input. Only the runner calls the async methods.
pub trait Action: Send + Sync + 'static {
    /// The exact change, and the state of the cluster that it depends on.
    type Plan: Send + Sync;
    /// The predicted or actual result, for the frontends' JSON.
    type Output: Send + Sync;

    /// Returns a short imperative description, without secrets or the content of records.
    fn title(&self) -> String;

    /// Returns the role that the action requires.
    fn role(&self) -> Role {
        Role::Admin
    }

    /// Returns the privilege that the action requires on each of its targets.
    fn privilege(&self) -> Privilege {
        Privilege::Change(self.role())
    }

    /// Returns the resources that a caller's grants must cover. The runner asks before and after it has a plan.
    fn targets<'a>(&'a self, _plan: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Cluster]
    }

    /// Returns the equivalent commands. There is no plan if the cluster's state blocks the action.
    fn commands(&self, plan: Option<&Self::Plan>) -> Vec<SuggestedCommand>;

    /// Reads the cluster and decides what to change. For [`Purpose::Run`], it reads only what the run needs, so
    /// that a script depends on no further broker or ACL.
    fn plan(&self, context: &Context, purpose: Purpose) -> impl Future<Output = Result<Self::Plan>> + Send;

    /// Returns the resources that the plan touches.
    fn resources(&self, _plan: &Self::Plan) -> Resources {
        Resources::default()
    }

    /// Returns what the audit log records after the title.
    fn audit_details(&self, _plan: &Self::Plan) -> Option<String> {
        None
    }

    /// Returns the description for `logbus undo`.
    fn journal_title(&self, _plan: &Self::Plan) -> String {
        self.title()
    }

    /// Returns whether a preview can have warnings that the run does not find by itself.
    fn needs_assessment(&self) -> bool {
        true
    }

    /// Returns the harm that the change can do at worst. The runner assumes it if there is no preview to say more.
    fn worst_risk(&self) -> Risk {
        Risk::None
    }

    /// Describes the plan's effect, and changes nothing. The runner adds its warnings to those of the run.
    fn preview(
        &self,
        context: &Context,
        plan: &Self::Plan,
    ) -> impl Future<Output = Result<(Report, Self::Output)>> + Send;

    /// Says how a new plan differs from the previewed one, if the user has to see the preview again. The runner
    /// itself compares the IDs of the topics.
    fn difference(&self, _previewed: &Self::Plan, _current: &Self::Plan) -> Option<String> {
        None
    }

    /// Makes the change, and reports its undo.
    fn run(&self, context: &Context, plan: &Self::Plan) -> impl Future<Output = Result<(Report, Self::Output)>> + Send;

    /// Returns whether the cluster reports the parts of the change that it accepted. The runner polls this.
    fn verify(
        &self,
        context: &Context,
        plan: &Self::Plan,
        output: &Self::Output,
    ) -> impl Future<Output = Result<bool>> + Send;
}

/// What a plan is made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A preview, which may be followed by a run.
    Preview,
    /// A run without a preview, for which the risks and the old values are wanted too.
    Assess,
    /// The same run, with only what it needs.
    Run,
}

impl Purpose {
    /// Returns whether the plan has everything that a preview shows.
    pub(crate) fn is_detailed(self) -> bool {
        self != Purpose::Run
    }
}

/// A caller's access to a cluster.
#[derive(Clone)]
pub struct Context {
    /// The caller's own client, so that their ACLs and their profile apply.
    pub cluster: Cluster,
    /// The caller's role, which applies unless the client has grants.
    pub role: Role,
    /// Options that select the cluster in a command, such as ` -C prod`.
    pub command_options: String,
    /// The client for Kafka Connect.
    pub connect: Option<ConnectClient>,
    /// The client for the Schema Registry.
    pub registry: Option<RegistryClient>,
    /// Runs a reassignment to its end, in a process that keeps running.
    pub watcher: Option<Arc<ReassignmentWatcher>>,
    /// Records the changes for `logbus undo`.
    pub journal: Option<Journal>,
    /// What the caller's profile or the daemon's file says about groups, which overrides a declaration.
    pub lag_policy: PolicyConfig,
    /// Receives the description of a run, whether or not it succeeds. The last one is the most detailed.
    pub audit: Arc<dyn Fn(String) + Send + Sync>,
}

impl Context {
    /// Creates the context of a command, which only ACLs and the profile restrict. The brokers audit its requests.
    pub fn new(cluster: Cluster) -> Context {
        Context {
            cluster,
            role: Role::Admin,
            command_options: String::new(),
            connect: None,
            registry: None,
            watcher: None,
            journal: None,
            lag_policy: PolicyConfig::default(),
            audit: Arc::new(drop),
        }
    }

    /// Returns how others see the process that runs a reassignment in this context.
    pub(crate) fn runner_name(&self) -> String {
        self.watcher.as_ref().map_or_else(logbus_reassignment::user_name, |watcher| watcher.name())
    }
}
