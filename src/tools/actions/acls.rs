//! Creates and deletes ACLs.

mod mistakes;

use std::collections::BTreeSet;

use crate::command::Optional as _;
use crate::journal::Step;
use crate::{Action, ActionError, Context, Item, Purpose, Report, Result, Risk, Undo, list};
use logbus_client::Cluster;
use logbus_model::{CollectRows as _, SuggestedCommand, Warning};
use logbus_ops::acls::{self, Acl, Filter, Operation, Pattern, PatternType, Permission, ResourceType};
use logbus_ops::authorization::{self, Seen};
use logbus_ops::cluster::Side;
use logbus_text::table::Table;

/// The config that decides about access to a resource without ACLs.
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// Returns the reasons why some of these ACLs can match no request.
pub fn mistakes(acls: &[Acl]) -> Vec<String> {
    Vec::from_iter(acls.iter().flat_map(mistakes::find).collect::<BTreeSet<_>>())
}

/// Changes ACLs, through the brokers or the controllers.
pub struct ChangeAcls(pub AclChange, pub Side);

/// A change to ACLs.
pub enum AclChange {
    /// Creates these ACLs.
    Create(Vec<Acl>),
    /// Deletes the ACLs that match any of these filters.
    Delete(Vec<Filter>),
}

/// The facts that decide what a change does. A run does not depend on them.
#[derive(Default, PartialEq, Eq)]
pub struct Plan {
    /// The ACLs that would be created or deleted.
    changed: BTreeSet<Acl>,
    /// Their resources to which no other ACL applies.
    uncovered: BTreeSet<Pattern>,
    /// The prefixed pattern that a filter for `NAME` or `NAME*` was probably meant to match.
    meant: Option<Pattern>,
    /// Whether these facts were read.
    is_known: bool,
}

impl Action for ChangeAcls {
    type Plan = Plan;
    type Output = Vec<Acl>;

    fn title(&self) -> String {
        match &self.0 {
            AclChange::Create(all) if all.len() == 1 => format!("create an ACL for {}", all[0].entry.principal),
            AclChange::Create(_) => "create ACLs".to_owned(),
            AclChange::Delete(filters) => match filters.first().and_then(|filter| filter.principal.as_ref()) {
                Some(principal) => format!("delete ACLs of {principal}"),
                None => "delete ACLs".to_owned(),
            },
        }
    }

    fn commands(&self, plan: Option<&Plan>) -> Vec<SuggestedCommand> {
        let add = |acl| command("acls add", if denies(acl) { "--deny" } else { "--allow" }, acl);
        let remove = |acl| {
            command("acls remove", "--principal", acl).flag(if denies(acl) {
                "--denying --execute"
            } else {
                "--allowing --execute"
            })
        };
        match &self.0 {
            AclChange::Create(all) => all.iter().map(add).collect(),
            AclChange::Delete(_) => plan.into_iter().flat_map(|plan| &plan.changed).map(remove).collect(),
        }
    }

    async fn plan(&self, Context { cluster, .. }: &Context, purpose: Purpose) -> Result<Plan> {
        let mut plan = Plan::default();
        if purpose == Purpose::Run {
            return Ok(plan);
        }
        let existing = acls::list(cluster, self.1, &Filter::default()).await?;
        plan.is_known = true;
        match &self.0 {
            AclChange::Create(all) => plan.changed.extend(all.iter().filter(|acl| !existing.contains(acl)).cloned()),
            AclChange::Delete(filters) => {
                let existing = existing.iter().to_set();
                for filter in filters {
                    match only_match(filter) {
                        Some(acl) => plan.changed.extend(existing.contains(&acl).then_some(acl)),
                        None => plan.changed.extend(acls::list(cluster, self.1, filter).await?),
                    }
                }
                plan.meant = filters.iter().find_map(|filter| meant_as_prefix(filter, &existing, &plan.changed));
            }
        }
        let others: BTreeSet<_> =
            existing.iter().filter(|acl| !plan.changed.contains(acl)).map(|acl| &acl.pattern).to_set();
        let patterns = plan.changed.iter().map(|acl| &acl.pattern).to_set().into_iter();
        plan.uncovered =
            patterns.filter(|pattern| !others.iter().any(|other| covers(other, pattern))).cloned().to_set();
        Ok(plan)
    }

    fn audit_details(&self, _: &Plan) -> Option<String> {
        if let AclChange::Create(all) = &self.0 { Some(list(all.iter().map(line))) } else { None }
    }

    async fn preview(&self, context: &Context, plan: &Plan) -> Result<(Report, Vec<Acl>)> {
        let (shown, creates) = match &self.0 {
            AclChange::Create(all) => (all.clone(), true),
            AclChange::Delete(_) => (plan.changed.iter().cloned().collect(), false),
        };
        let mut report =
            Report { has_changes: !plan.changed.is_empty(), table: Some(table(&shown)), ..Report::default() };
        for acl in &shown {
            let suffix = if plan.changed.contains(acl) { "" } else { " (already exists)" };
            report.lines.push(format!("would {} {}{suffix}", if creates { "add" } else { "remove" }, line(acl)));
        }
        report.lines.extend(shown.is_empty().then(|| NO_MATCH.to_owned()));
        report.problems.extend(plan.meant.as_ref().map(prefix_error));
        if creates {
            report.warnings.extend(mistakes(&shown).into_iter().map(Warning::effect));
        }
        if let Some(pattern) = plan.uncovered.first()
            && let Some(condition) = open_without_acls(&context.cluster, pattern).await
        {
            report.warnings.extend(plan.uncovered.iter().map(resources).map(|pattern| match creates {
                true => format!("this is the first ACL on {pattern}: {condition}, every principal that no ACL allows loses its access \
                     to it, except super users"),
                false => format!("this is the last ACL on {pattern}: {condition}, every principal gains access to it"),
            }).map(Warning::effect));
        }
        report.warnings.extend(
            plan.changed
                .iter()
                .filter_map(|acl| warning(acl, creates))
                .collect::<BTreeSet<_>>()
                .into_iter()
                .map(Warning::effect),
        );
        report.risk = if creates && report.warnings.is_empty() { Risk::None } else { Risk::Destructive };
        Ok((report, shown))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        let acl = previewed.changed.iter().chain(&current.changed).next().filter(|_| previewed != current)?;
        Some(format!("the ACLs on {} changed", acl.pattern))
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, Vec<Acl>)> {
        let (verb, past, results) = match &self.0 {
            AclChange::Create(all) => {
                let results = acls::add(&context.cluster, self.1, all).await?.into_iter();
                ("add", "added", results.map(|(acl, result)| result.map(|()| vec![acl])).collect())
            }
            AclChange::Delete(filters) => ("remove", "removed", acls::remove(&context.cluster, self.1, filters).await?),
        };
        let mut report = Report { undo: Some(Undo::Acls), ..Report::default() };
        let mut changed = BTreeSet::new();
        for result in results {
            let error = result.map(|acls| changed.extend(acls)).err();
            report.items.push(Item {
                name: "ACL".to_owned(),
                error: error.map(|e| e.about(format!("cannot {verb} ACLs")).into()),
            });
        }
        let creates = matches!(self.0, AclChange::Create(_));
        let is_new = |acl: &&Acl| !creates || !plan.is_known || plan.changed.contains(*acl);
        report.has_changes = changed.iter().any(|acl| is_new(&acl));
        report.lines.extend(changed.iter().map(|acl| match is_new(&acl) {
            true => format!("{past} {}", line(acl)),
            false => format!("{} already exists", line(acl)),
        }));
        // The undo must not remove an ACL that was there before.
        let revertible = changed.iter().filter(is_new).filter(|_| plan.is_known || !creates);
        report.steps.extend(revertible.map(|acl| Step::acl(acl, creates)));
        report.problems.extend(plan.meant.as_ref().map(prefix_error));
        if report.failure().is_none() {
            report.lines.extend(changed.is_empty().then(|| NO_MATCH.to_owned()));
            (context.audit)(format!("{}: {}", self.title(), list(changed.iter().map(line))));
        }
        Ok((report, changed.into_iter().collect()))
    }

    async fn verify(&self, context: &Context, _: &Plan, changed: &Vec<Acl>) -> Result<bool> {
        let filter = if let [acl] = &changed[..] { Filter::about(&acl.pattern) } else { Filter::default() };
        let existing = BTreeSet::from_iter(acls::list(&context.cluster, self.1, &filter).await?);
        Ok(changed.iter().all(|acl| existing.contains(acl) == matches!(self.0, AclChange::Create(_))))
    }
}

const NO_MATCH: &str = "No ACLs match; nothing was changed.";

/// Returns the ACL that a filter names, if it can match no other.
fn only_match(filter: &Filter) -> Option<Acl> {
    let Filter { kind, name, pattern, principal, host, operation, permission } = filter.clone();
    let is_exact = matches!(pattern, PatternType::Literal | PatternType::Prefixed)
        && kind != ResourceType::Any
        && operation != Operation::Any
        && permission != Permission::Any;
    let entry = acls::Entry { principal: principal?, host: host?, operation, permission };
    is_exact.then_some(Acl { pattern: Pattern { kind, name: name?, pattern }, entry })
}

fn meant_as_prefix(filter: &Filter, existing: &BTreeSet<&Acl>, matched: &BTreeSet<Acl>) -> Option<Pattern> {
    let name = filter.name.as_deref().filter(|name| matched.iter().all(|acl| acl.pattern.name != *name))?;
    let meant = Pattern {
        kind: filter.kind,
        name: name.strip_suffix('*').unwrap_or(name).to_owned(),
        pattern: PatternType::Prefixed,
    };
    let is_selected = |acl: &&Acl| filter.principal.as_ref().is_none_or(|principal| *principal == acl.entry.principal);
    let is_missed = filter.pattern == PatternType::Literal || name.ends_with('*');
    (is_missed && existing.iter().any(|acl| acl.pattern == meant && is_selected(acl))).then_some(meant)
}

fn prefix_error(meant: &Pattern) -> ActionError {
    ActionError::failed(format!("the ACLs on {} stay, because only --prefixed selects a prefix", resources(meant)))
        .with_hint(format!("pass {} with --prefixed", logbus_model::shell_word(&meant.name)))
}

/// Describes the resources of a pattern. A prefix is spelled out, because `NAME*` is also a literal name.
fn resources(pattern: &Pattern) -> String {
    match pattern.pattern {
        PatternType::Prefixed => format!("{}s with prefix {}", pattern.kind.spoken(), pattern.name),
        _ => pattern.to_string(),
    }
}

fn denies(acl: &Acl) -> bool {
    acl.entry.permission == Permission::Deny
}

/// Returns whether `other` applies to every resource that `pattern` applies to.
fn covers(other: &Pattern, pattern: &Pattern) -> bool {
    let is_prefix = other.pattern == PatternType::Prefixed && pattern.name.starts_with(&other.name);
    other.kind == pattern.kind
        && (other == pattern || is_prefix || other.pattern == PatternType::Literal && other.name == "*")
}

fn warning(acl: &Acl, creates: bool) -> Option<String> {
    let who = if acl.entry.principal == "User:*" { "every user" } else { &acl.entry.principal };
    let administers =
        acl.pattern.kind == ResourceType::Cluster && matches!(acl.entry.operation, Operation::Alter | Operation::All);
    match (creates, denies(acl)) {
        (true, true) => Some(format!("a DENY overrides every ACL that allows this operation to {who}")),
        (false, true) => Some(format!("removing a DENY grants access: {who} regains what other ACLs allow")),
        (false, false) if administers => {
            Some("this ACL allows changing ACLs: if you depend on it, the undo will be refused".into())
        }
        _ => None,
    }
}

/// Returns the condition under which everyone has access to a resource without ACLs, or `None` if access is denied.
async fn open_without_acls(cluster: &Cluster, pattern: &Pattern) -> Option<String> {
    let known = authorization::about(cluster, pattern, &[ALLOW_EVERYONE]).await;
    match known.ok().and_then(|known| known.settings.into_iter().next()) {
        Some(Seen::Value(value)) if value.trim().eq_ignore_ascii_case("true") => {
            Some(format!("because {ALLOW_EVERYONE} is true"))
        }
        Some(Seen::Value(_) | Seen::Unset) => None,
        Some(Seen::Hidden) | None => Some(format!("if {ALLOW_EVERYONE} is true")),
    }
}

fn command(subcommand: &'static str, principal_option: &'static str, Acl { pattern, entry }: &Acl) -> SuggestedCommand {
    let command = SuggestedCommand::new(subcommand);
    let command = match pattern.kind {
        ResourceType::Topic => command.option("--topic", &pattern.name),
        ResourceType::Group => command.option("--group", &pattern.name),
        ResourceType::TransactionalId => command.option("--transactional-id", &pattern.name),
        ResourceType::DelegationToken => command.option("--token", &pattern.name),
        ResourceType::User => command.option("--user", &pattern.name),
        ResourceType::Cluster | ResourceType::Any | ResourceType::Unknown => command.flag("--cluster"),
    };
    command
        .flag_if(pattern.pattern == PatternType::Prefixed, "--prefixed")
        .option(principal_option, &entry.principal)
        .option("--host", &entry.host)
        .option("--operation", entry.operation.typed())
}

/// Returns a table with one row per ACL.
pub fn table(found: &[Acl]) -> Table {
    let mut table = Table::new(&["RESOURCE", "NAME", "PATTERN", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"]);
    for Acl { pattern, entry } in found {
        table.row([
            pattern.kind.word().to_owned(),
            pattern.name.clone(),
            pattern.pattern.word().to_lowercase(),
            entry.principal.clone(),
            entry.host.clone(),
            entry.operation.word().to_owned(),
            entry.permission.word().to_lowercase(),
        ]);
    }
    table
}

/// Formats an ACL as one line.
pub fn line(Acl { pattern, entry }: &Acl) -> String {
    let host = if entry.host == "*" { String::new() } else { format!(" from {}", entry.host) };
    let verb = entry.permission.word().to_lowercase();
    format!("{verb} {} {} on {}{host}", entry.principal, entry.operation.word(), resources(pattern))
}

/// Parses a principal such as `User:alice`.
pub fn parse_principal(text: &str) -> Result<String, String> {
    acls::parse_principal(text)
        .map(|_| text.to_owned())
        .map_err(|_| format!("invalid principal `{text}`: expected TYPE:NAME, such as User:alice"))
}
