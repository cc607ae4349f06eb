//! Declares what is expected of the groups that match a name or a pattern, for everyone who uses the cluster.

use std::collections::BTreeMap;

use crate::command::Optional as _;
use crate::journal::Step;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Role, Undo, list};
use logbus_client::{
    ClientError, Cluster, DECLARATIONS_TOPIC, ErrorKind, Producer, ProducerConfig, ProducerRecord, Topic, Topics,
    check_grant,
};
use logbus_findings::declarations::{self, Stored, own_client, record};
use logbus_grants::{Privilege, Resource, glob_matches};
use logbus_lag::{Declaration, DeclaredRole, Origin};
use logbus_model::{ErrorCode, SuggestedCommand, Warning, plural};
use logbus_ops::topic_patterns::is_pattern;
use logbus_ops::{OpsError, groups};
use logbus_transfer::transfer::keyed_topic;

const MAX_REPLICAS: usize = 3;
/// The protocol's limit on the length of a group ID.
const MAX_PATTERN_BYTES: usize = i16::MAX as usize;

/// Stores or removes the declaration of a group or a pattern.
pub struct DeclareGroups {
    /// The name of a group, or a pattern with `*` and `?`.
    pub pattern: String,
    /// The new declaration, or `None` to remove it.
    pub declaration: Option<Declaration>,
    /// Whether to accept a name that looks like a typo of an existing group.
    pub is_forced: bool,
}

/// The state before the change.
pub struct Plan {
    stored: Stored,
    /// The groups that match, and whether they are all that do. A plain run does not list them.
    matching: Option<(Vec<String>, bool)>,
}

impl Action for DeclareGroups {
    type Plan = Plan;
    /// The previous declaration.
    type Output = Option<Declaration>;

    fn title(&self) -> String {
        match self.declaration {
            Some(declaration) => format!("declare {} {declaration}", self.subject()),
            None => format!("remove the declaration of {}", self.subject()),
        }
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, _: Option<&'a Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Group(&self.pattern)]
    }

    fn commands(&self, _: Option<&Plan>) -> Vec<SuggestedCommand> {
        let flag = match self.declaration.map(|declaration| declaration.role) {
            Some(DeclaredRole::Service) => "--service",
            Some(DeclaredRole::Job) => "--job",
            Some(DeclaredRole::Ignored) => "--ignore",
            None => "--remove",
        };
        let command = SuggestedCommand::new("groups declare").arg(&self.pattern).flag(flag);
        vec![command.options("--limit", self.declaration.and_then(Declaration::limit_text))]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Plan> {
        let cluster = &context.cluster;
        if self.declaration.is_some() && !(1..=MAX_PATTERN_BYTES).contains(&self.pattern.len()) {
            return Err(ActionError::usage(format!("the name of a group must have 1 to {MAX_PATTERN_BYTES} bytes")));
        }
        self.declaration.map_or(Ok(()), Declaration::validate).map_err(ActionError::usage)?;
        self.check_pattern_is_granted(cluster)?;

        let stored = declarations::read(cluster).await.map_err(with_acl_hint)?;
        if stored.is_hidden {
            let subject = format!("topic {DECLARATIONS_TOPIC}");
            return Err(with_acl_hint(ClientError::refused(subject, ErrorCode::TopicAuthorizationFailed, None).into()));
        }

        if !stored.declarations.contains_key(&self.pattern) {
            self.check_spelling(cluster).await?;
        }

        let matching = if purpose.is_detailed() { Some(self.matching_groups(cluster).await?) } else { None };
        Ok(Plan { stored, matching })
    }

    fn audit_details(&self, plan: &Plan) -> Option<String> {
        self.previous(plan).map(|previous| format!("it was {previous}"))
    }

    async fn preview(&self, context: &Context, plan: &Plan) -> Result<(Report, Self::Output)> {
        let mut report = self.report(plan, true);
        report.warnings = self.warnings(context, plan);

        if report.has_changes && !plan.stored.exists() {
            report.lines.push(format!("would create topic {DECLARATIONS_TOPIC}, which holds the declarations"));
        }
        // Its configs may be hidden, which does not prevent a declaration.
        let deletes = plan.stored.exists()
            && keyed_topic::deletes_old_records(&own_client(&context.cluster), DECLARATIONS_TOPIC).await?;
        if deletes {
            report.warnings.push(Warning::observation(format!(
                "declarations expire with the retention of topic {DECLARATIONS_TOPIC}; set its cleanup.policy to compact"
            )));
        }
        Ok((report, self.previous(plan)))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        let has_changed = self.previous(previewed) != self.previous(current);
        has_changed.then(|| format!("the declaration of {} was changed", self.subject()))
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, Self::Output)> {
        let mut report = self.report(plan, false);
        let previous = self.previous(plan);
        if !report.has_changes {
            return Ok((report, previous));
        }

        let cluster = own_client(&context.cluster);
        if !plan.stored.exists() {
            create_topic(&cluster).await.map_err(with_acl_hint)?;
            report.lines.push(format!("created topic {DECLARATIONS_TOPIC}, which holds the declarations"));
        }
        self.write(cluster).await.map_err(with_acl_hint)?;

        if previous != self.declaration {
            report.undo = Some(Undo::Declaration(previous));
            report.steps.push(Step::Declaration {
                pattern: self.pattern.clone(),
                old: previous,
                new: self.declaration,
            });
        }
        Ok((report, previous))
    }

    async fn verify(&self, context: &Context, _: &Plan, _: &Self::Output) -> Result<bool> {
        let stored = declarations::read(&context.cluster).await?;
        Ok(stored.exists() && !self.would_change(&stored))
    }
}

impl DeclareGroups {
    fn subject(&self) -> String {
        let noun = if is_pattern(&self.pattern) { "pattern" } else { "group" };
        format!("{noun} {}", self.pattern)
    }

    fn previous(&self, plan: &Plan) -> Option<Declaration> {
        plan.stored.declarations.get(&self.pattern).copied()
    }

    fn would_change(&self, stored: &Stored) -> bool {
        stored.declarations.get(&self.pattern) != self.declaration.as_ref()
            || stored.invalid.contains_key(&self.pattern)
    }

    /// The runner checks the pattern as if it were a name, which a grant with `?` can match without covering it.
    fn check_pattern_is_granted(&self, cluster: &Cluster) -> Result<()> {
        let Some(grants) = cluster.config().guard.grants() else { return Ok(()) };

        for privilege in [Privilege::See, self.privilege()] {
            if grants.allow(privilege, Resource::Group(&self.pattern)) && !grants.allow_groups(privilege, &self.pattern)
            {
                let subject = format!("{} can match groups beyond your grants", self.subject());
                check_grant(grants, (privilege, Resource::Cluster), &subject)?;
            }
        }
        Ok(())
    }

    /// A group may be declared before its first run. A typo, however, would leave the real one undeclared.
    async fn check_spelling(&self, cluster: &Cluster) -> Result<()> {
        let name = &self.pattern;
        if self.is_forced || self.declaration.is_none() || is_pattern(name) {
            return Ok(());
        }

        // A group that is not listed cannot be what was meant.
        let known = groups::list(cluster, &[], &[]).await.unwrap_or_default().best_effort();
        match logbus_config::table::nearest_of(name, known.iter().map(|listed| listed.group.as_str())) {
            Some(nearest) if nearest != name => {
                let error = ActionError::failed(format!("group {name} does not exist, but {nearest} does"));
                let hint = "to declare a group before its first run, add --force";
                Err(error.with_code(ErrorCode::GroupIdNotFound).with_hint(hint))
            }
            _ => Ok(()),
        }
    }

    async fn matching_groups(&self, cluster: &Cluster) -> Result<(Vec<String>, bool)> {
        let (listed, shortfalls) = groups::list(cluster, &[], &[]).await?.into_parts();
        let names = listed.into_iter().map(|listed| listed.group).filter(|group| glob_matches(&self.pattern, group));
        Ok((names.collect(), shortfalls.is_empty()))
    }

    fn report(&self, plan: &Plan, is_preview: bool) -> Report {
        let subject = self.subject();
        let has_changes = self.would_change(&plan.stored);
        let summary = match (self.declaration, has_changes, is_preview) {
            (Some(declaration), true, true) => format!("would declare {subject} {declaration}"),
            (Some(declaration), true, false) => format!("declared {subject} {declaration}"),
            (Some(declaration), false, _) => format!("{subject} is already declared {declaration}"),
            (None, true, true) => format!("would remove the declaration of {subject}"),
            (None, true, false) => format!("removed the declaration of {subject}"),
            (None, false, _) => format!("{subject} has no declaration in the cluster"),
        };

        let mut report = Report::default();
        report.add(&self.pattern, Ok(summary));
        report.has_changes = has_changes;

        if let Some(previous) = self.previous(plan).filter(|_| has_changes) {
            report.lines.push(if is_preview { format!("it is now {previous}") } else { format!("it was {previous}") });
        }
        if let Some((groups, _)) = &plan.matching
            && is_pattern(&self.pattern)
            && !groups.is_empty()
        {
            report.lines.push(format!(
                "it matches {}: {}",
                plural(groups.len(), "group"),
                list(groups.iter().cloned())
            ));
        }
        report
    }

    fn warnings(&self, context: &Context, plan: &Plan) -> Vec<Warning> {
        let mut warnings = Vec::new();
        if let Some(reason) = plan.stored.invalid.get(&self.pattern) {
            warnings.push(Warning::effect(format!("this replaces a record that no undo can restore: {reason}")));
        }

        let Some((groups, is_complete)) = &plan.matching else { return warnings };
        if groups.is_empty() && *is_complete {
            warnings.extend(
                self.declaration.map(|declaration| self.no_match_warning(declaration)).map(Warning::observation),
            );
        }

        let groups = if groups.is_empty() { std::slice::from_ref(&self.pattern) } else { groups };
        warnings.extend(self.overrides(context, plan, groups).into_iter().map(Warning::observation));
        warnings
    }

    fn no_match_warning(&self, declaration: Declaration) -> String {
        let effect = match declaration.role {
            DeclaredRole::Service => "`logbus health` warns until one does",
            DeclaredRole::Job | DeclaredRole::Ignored => "the declaration applies when one does",
        };
        format!("no group matches {}; {effect}", self.pattern)
    }

    /// Returns a warning for each rule that decides about some of the groups in place of this change.
    fn overrides(&self, context: &Context, plan: &Plan, groups: &[String]) -> Vec<String> {
        let mut stored = plan.stored.clone();
        stored.declarations.remove(&self.pattern);
        stored.declarations.extend(self.declaration.map(|declaration| (self.pattern.clone(), declaration)));

        let mut policy = context.lag_policy.with(&stored);
        if let Some(grants) = context.cluster.config().guard.grants() {
            policy = policy.visible_to(grants);
        }

        let mut by_rule: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for group in groups {
            if self.declaration.is_some_and(|declaration| policy.fulfills(group, declaration)) {
                continue;
            }
            let rule = match policy.origin(group) {
                Some(Origin::Config(_)) => "your profile or the daemon's config".to_owned(),
                Some(Origin::Cluster(Some(pattern))) => format!("the declaration of {pattern}"),
                Some(Origin::Cluster(None)) => "another declaration".to_owned(),
                Some(Origin::BuiltIn) if self.declaration.is_some() => "the rule that ignores tools' groups".to_owned(),
                Some(Origin::BuiltIn) | None => continue,
            };
            by_rule.entry(rule).or_default().push(group.clone());
        }

        let verb = if self.declaration.is_some() { "takes precedence for" } else { "still applies to" };
        by_rule.into_iter().map(|(rule, groups)| format!("{rule} {verb} {}", list(groups))).collect()
    }

    async fn write(&self, cluster: Cluster) -> Result<(), OpsError> {
        // A repeated record is harmless, and idempotence needs another ACL before Kafka 2.8.
        let delivery_timeout = cluster.config().api_timeout;
        let config = ProducerConfig { idempotent: false, delivery_timeout, ..ProducerConfig::default() };
        let mut producer = Producer::new(cluster, config);

        let key = Some(self.pattern.as_bytes());
        let value = self.declaration.map(record::encode);
        let record = ProducerRecord {
            topic: DECLARATIONS_TOPIC,
            partition: Some(0),
            key,
            value: value.as_deref(),
            ..Default::default()
        };
        producer.send(&record).await?;
        Ok(producer.flush().await?)
    }
}

/// Creates the topic. It gets the replicas of the groups' offsets, or else no more than another topic has, so that it
/// does not block a drain by itself. If a topic policy refuses that number, it gets three, or the cluster's default.
async fn create_topic(cluster: &Cluster) -> Result<(), OpsError> {
    let metadata = cluster.metadata(Topics::All).await?;
    let max_replicas = metadata.brokers.len().min(MAX_REPLICAS);
    let replicas =
        |topic: &Topic| topic.partitions.first().map(|first| first.replicas.len()).filter(|count| *count > 0);
    let of_offsets = metadata.topics.get("__consumer_offsets").and_then(replicas);
    let in_use = of_offsets.or_else(|| metadata.topics.values().filter_map(replicas).max());

    let preferred = in_use.unwrap_or(max_replicas).min(max_replicas);
    let mut factors = vec![i16::try_from(preferred).ok(), i16::try_from(max_replicas).ok(), None];
    factors.dedup();

    let mut first_refusal = None;
    for replication_factor in factors {
        match keyed_topic::create(cluster, DECLARATIONS_TOPIC, replication_factor).await {
            // Managed services and policies report their refusals with various error codes.
            Err(error) if !error.is_retriable() && error.kind() != ErrorKind::Denied => {
                first_refusal.get_or_insert(error);
            }
            result => return result,
        }
    }
    first_refusal.map_or(Ok(()), Err)
}

fn with_acl_hint(error: OpsError) -> ActionError {
    let error = ActionError::from(error);
    if error.kind() != ErrorKind::Denied {
        return error;
    }
    error.with_hint(format!(
        "a declaration needs Read and Write on topic {DECLARATIONS_TOPIC}, and the first one also Create"
    ))
}
