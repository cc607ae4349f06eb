//! Creates and deletes one ACL.

use super::{check_unchanged, outcome, preview, wait_until_visible};
use crate::acls::{line, parse_principal, table};
use crate::error::CliError;
use crate::interactive::Report;
use logbus_admin::actions::{AclBinding, Action, ActionContext, Preview};
use logbus_client::Cluster;
use logbus_model::SuggestedCommand;
use logbus_ops::acls::{
    self, Acl, CLUSTER_NAME, Entry, Filter, Operation, Pattern, PatternType, Permission, ResourceType,
};
use logbus_ops::authorization::{self, Seen};
use logbus_ops::cluster::Side;

/// The config that decides about access to a resource without ACLs.
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The facts that decide what adding or removing an ACL does.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Situation {
    exists: bool,
    /// Whether other ACLs apply to every resource that this one applies to.
    has_others: bool,
}

impl Situation {
    async fn read(cluster: &Cluster, acl: &Acl) -> Result<Situation, CliError> {
        let matching = Filter::about(&Pattern { pattern: PatternType::Match, ..acl.pattern.clone() });
        let found = acls::list(cluster, Side::Brokers, &matching).await?;
        // A literal ACL whose name equals a prefix covers only one of the resources with that prefix.
        let covers = |other: &Pattern| {
            acl.pattern.pattern == PatternType::Literal || other.pattern == PatternType::Prefixed || other.name == "*"
        };
        let has_others = found.iter().any(|other| other != acl && covers(&other.pattern));
        Ok(Situation { exists: found.contains(acl), has_others })
    }

    async fn check(self, cluster: &Cluster, acl: &Acl) -> Result<(), CliError> {
        let current = Situation::read(cluster, acl).await?;
        check_unchanged(current == self, &format!("the ACLs on {} changed", acl.pattern))
    }
}

pub(super) async fn create(context: &ActionContext, binding: AclBinding) -> Result<Preview, CliError> {
    let acl = parse(&binding)?;
    let Acl { pattern, entry } = &acl;
    parse_principal(&entry.principal).map_err(CliError::usage)?;
    pattern.kind.check(entry.operation).map_err(CliError::usage)?;
    if pattern.kind == ResourceType::Cluster
        && (pattern.name != CLUSTER_NAME || pattern.pattern != PatternType::Literal)
    {
        return Err(CliError::usage(format!("an ACL on the cluster must have the literal name {CLUSTER_NAME}")));
    }
    let situation = Situation::read(&context.cluster, &acl).await?;
    let denies = entry.permission == Permission::Deny;
    let mut report = Report::new("this ACL already exists");
    if !situation.exists {
        report = Report { can_run: true, ..Report::new(format!("would add {}", line(&acl))) };
        if !situation.has_others
            && let Some(condition) = open_without_acls(&context.cluster, pattern).await
        {
            report.warnings.push(format!(
                "this is the first ACL on {pattern}: {condition}, every principal that no ACL allows loses its access \
                 to it, except super users"
            ));
        }
        if denies {
            let who = if entry.principal == "User:*" { "every user" } else { &entry.principal };
            report.warnings.push(format!("a DENY overrides every ACL that allows this operation to {who}"));
        }
    }
    report.table = Some(table(std::slice::from_ref(&acl)));
    let is_destructive = !report.warnings.is_empty();
    let command = command("acls add", if denies { "--deny" } else { "--allow" }, &acl);
    let preview = preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        situation.check(&cluster, &acl).await?;
        for (_, result) in acls::add(&cluster, Side::Brokers, std::slice::from_ref(&acl)).await? {
            result.map_err(|refusal| refusal.about("cannot add the ACL"))?;
        }
        wait_until_changed(&cluster, &acl, situation).await;
        Ok(outcome(Report::new(format!("added {}", line(&acl))), Some(Action::DeleteAcl(binding))))
    });
    Ok(Preview { is_destructive, ..preview })
}

pub(super) async fn delete(context: &ActionContext, binding: AclBinding) -> Result<Preview, CliError> {
    let acl = parse(&binding)?;
    let Acl { pattern, entry } = &acl;
    let situation = Situation::read(&context.cluster, &acl).await?;
    let denies = entry.permission == Permission::Deny;
    let mut report = Report::new("this ACL does not exist");
    if situation.exists {
        report = Report { can_run: true, ..Report::new(format!("would remove {}", line(&acl))) };
        if !situation.has_others
            && let Some(condition) = open_without_acls(&context.cluster, pattern).await
        {
            let warning = format!("this is the last ACL on {pattern}: {condition}, every principal gains access to it");
            report.warnings.push(warning);
        }
        if denies {
            let who = &entry.principal;
            report.warnings.push(format!("removing a DENY grants access: {who} regains what other ACLs allow"));
        } else if pattern.kind == ResourceType::Cluster && matches!(entry.operation, Operation::Alter | Operation::All)
        {
            let warning = "this ACL allows changing ACLs: if the console depends on it, the undo will be refused";
            report.warnings.push(warning.to_owned());
        }
    }
    report.table = Some(table(std::slice::from_ref(&acl)));
    let command = command("acls remove", "--principal", &acl);
    let command = command.flag(if denies { "--denying" } else { "--allowing" }).flag("--yes");
    let preview = preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        situation.check(&cluster, &acl).await?;
        for result in acls::remove(&cluster, Side::Brokers, &[Filter::exactly(&acl.pattern, &acl.entry)]).await? {
            result.map_err(|refusal| refusal.about("cannot remove the ACL"))?;
        }
        wait_until_changed(&cluster, &acl, situation).await;
        Ok(outcome(Report::new(format!("removed {}", line(&acl))), Some(Action::CreateAcl(binding))))
    });
    Ok(Preview { is_destructive: true, ..preview })
}

async fn wait_until_changed(cluster: &Cluster, acl: &Acl, before: Situation) {
    // An error also ends the wait, because the change may have revoked the caller's own access.
    wait_until_visible(|| async { before.check(cluster, acl).await.is_err() }).await;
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

/// Parses an ACL. It rejects the wildcards of filters, with which a deletion could match several ACLs.
fn parse(binding: &AclBinding) -> Result<Acl, CliError> {
    Ok(Acl {
        pattern: Pattern {
            kind: parse_word("resource_type", &binding.resource_type, ResourceType::ALL)?,
            name: binding.resource_name.clone(),
            pattern: parse_word("pattern_type", &binding.pattern_type, PatternType::ALL)?,
        },
        entry: Entry {
            principal: binding.principal.clone(),
            host: binding.host.clone(),
            operation: parse_word("operation", &binding.operation, Operation::ALL)?,
            permission: parse_word("permission", &binding.permission, Permission::ALL)?,
        },
    })
}

fn parse_word<T: Copy + ToString>(field: &str, text: &str, all: &[T]) -> Result<T, CliError> {
    let valid = || all.iter().filter(|word| !["UNKNOWN", "ANY", "MATCH"].contains(&word.to_string().as_str()));
    valid().find(|word| word.to_string() == text).copied().ok_or_else(|| {
        let names: Vec<String> = valid().map(T::to_string).collect();
        CliError::usage(format!("invalid {field} `{text}`: expected one of {}", names.join(", ")))
    })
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
    let command = if pattern.pattern == PatternType::Prefixed { command.flag("--prefixed") } else { command };
    command
        .option(principal_option, &entry.principal)
        .option("--host", &entry.host)
        .option("--operation", entry.operation.typed())
}
