//! `logbus acls explain`.

use std::net::IpAddr;

use serde::Serialize;

use super::{Resources, line, parse_principal, table};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use logbus_broker::runtime::security::access::{
    AccessPolicy, AccessRules, OPEN_WITHOUT_ENTRIES, SUPER_USERS, Verdict, address_text,
};
use logbus_model::{Principal, SuggestedCommand};
use logbus_ops::acls::{Acl, Entry, Operation, Pattern, PatternType, Permission, ResourceType};
use logbus_ops::authorization::{self, Known, Seen};
use logbus_wire::records::metadata::AccessControlEntryRecord;

/// Explain why an operation is allowed or denied (exit code 5 if denied)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus acls explain --principal User:alice --operation read --topic clicks
  logbus acls explain --principal User:alice --operation read --topic clicks --host 10.0.0.7 -o json

Reads the cluster's ACLs and evaluates them as a logbus or Apache Kafka broker does. The result
also depends on super.users and allow.everyone.if.no.acl.found. If the brokers do not report
these configs, the output says so.")]
pub(crate) struct Args {
    /// Principal to check, as User:NAME
    #[arg(long, value_name = "PRINCIPAL", value_parser = parse_principal)]
    principal: String,
    /// Operation to check, such as read, write or describe
    #[arg(long, value_name = "OPERATION", value_parser = Operation::parse)]
    operation: Operation,
    #[command(flatten)]
    resources: Resources,
    /// Client address [default: an address that no ACL names]
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// Reason that an operation is allowed or denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum DecisionReason {
    /// The cluster has no authorizer.
    NoAuthorizer,
    /// The principal is a super user.
    SuperUser,
    /// An ACL allows or denies the operation.
    Entry,
    /// The resource has ACLs, but none allows the operation.
    NothingAllows,
    /// The resource has no ACLs, so `allow.everyone.if.no.acl.found` decides.
    NoEntry,
}

/// An authorization decision and its reason.
#[derive(Debug, Serialize)]
struct Explanation {
    principal: String,
    operation: Operation,
    #[serde(flatten)]
    resource: Pattern,
    allowed: bool,
    because: DecisionReason,
    /// ACL that decides the result.
    entry: Option<Acl>,
    /// ACL that would allow the operation.
    missing: Option<Acl>,
    /// Configs that could change the result, but that the brokers do not report.
    hidden_settings: Vec<&'static str>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let resource = self.resource()?;
        if self.operation == Operation::All {
            return Err(CliError::usage("cannot explain all operations at once")
                .with_hint("specify one operation, such as --operation read"));
        }
        resource.kind.check(self.operation).map_err(CliError::usage)?;
        self.output.validate(&(), |_, _| table(&[]))?;
        let requested = resource.clone();
        let known = self.connect.run(|cluster| async move {
            authorization::about(&cluster, &requested, &[SUPER_USERS, OPEN_WITHOUT_ENTRIES]).await
        })?;
        let explanation = self.explain(&resource, &known)?;
        let entries: Vec<Acl> = explanation.entry.iter().cloned().collect();
        let names = || vec![decision_label(&explanation).to_owned()];
        reporter.show_pages(
            "acl-explanation",
            &explanation,
            names,
            |_| self.text(&explanation),
            |_, _| table(&entries),
        )?;
        if explanation.allowed {
            return Ok(());
        }
        let error = format!("{} is not authorized to {} {resource}", self.principal, self.operation.typed());
        Err(CliError::failed(error).with_exit(Exit::ConditionFails).with_hint(self.hint(&explanation)))
    }

    fn resource(&self) -> Result<Pattern, CliError> {
        match &self.resources.patterns(PatternType::Literal)[..] {
            [one] => Ok(one.clone()),
            _ => Err(CliError::usage("exactly one resource must be specified").with_hint(
                "use --topic NAME, --group NAME, --transactional-id ID, --cluster, --token ID or --user PRINCIPAL",
            )),
        }
    }

    /// Reproduces a broker's decision from the ACLs and configs that the cluster reports.
    fn explain(&self, resource: &Pattern, known: &Known) -> Result<Explanation, CliError> {
        let (kind, name) = self.principal.split_once(':').unwrap_or(("User", &self.principal));
        let principal = Principal { kind: kind.to_owned(), name: name.to_owned() };
        let [super_users, is_open] = &known.settings[..] else {
            return Err(CliError::failed("the broker did not return its configuration").with_hint("try another broker"));
        };
        let value = |setting: &Seen| match setting {
            Seen::Value(value) => Some(value.clone()),
            Seen::Unset | Seen::Hidden => None,
        };
        let policy = AccessPolicy::parse(value(super_users).as_deref(), value(is_open).as_deref())
            .map_err(|e| CliError::failed(e).with_hint("correct this setting in the broker configuration"))?;
        let records: Vec<AccessControlEntryRecord> = known.entries.iter().flatten().map(to_record).collect();
        let rules = AccessRules::new(&records);
        // The default address matches only ACLs that apply to all hosts.
        let host = self.host.unwrap_or(IpAddr::from([0, 0, 0, 0]));
        let verdict = rules.authorize(rules.resolve(&principal, host), self.operation, resource.kind, &resource.name);
        let (allowed, because, entry) = match verdict {
            _ if known.entries.is_none() => (true, DecisionReason::NoAuthorizer, None),
            _ if policy.is_super_user(&principal) => (true, DecisionReason::SuperUser, None),
            Verdict::Allowed(entry) => (true, DecisionReason::Entry, Some(from_record(entry))),
            Verdict::Denied(entry) => (false, DecisionReason::Entry, Some(from_record(entry))),
            Verdict::NotAllowed => (false, DecisionReason::NothingAllows, None),
            Verdict::NoEntry => (policy.is_open, DecisionReason::NoEntry, None),
        };
        let may_decide =
            [(super_users, SUPER_USERS, !allowed), (is_open, OPEN_WITHOUT_ENTRIES, because == DecisionReason::NoEntry)];
        let hidden = may_decide.into_iter().filter(|(setting, _, decides)| **setting == Seen::Hidden && *decides);
        let host = self.host.map_or_else(|| "*".to_owned(), address_text);
        let missing = (!allowed && entry.is_none()).then(|| Acl {
            pattern: resource.clone(),
            entry: Entry {
                principal: self.principal.clone(),
                host,
                operation: self.operation,
                permission: Permission::Allow,
            },
        });
        Ok(Explanation {
            principal: self.principal.clone(),
            operation: self.operation,
            resource: resource.clone(),
            allowed,
            because,
            entry,
            missing,
            hidden_settings: hidden.map(|(_, name, _)| name).collect(),
        })
    }

    fn text(&self, explanation: &Explanation) -> String {
        let reason = match (&explanation.entry, explanation.because) {
            (Some(entry), _) => line(entry),
            (None, DecisionReason::NoAuthorizer) => {
                "the cluster has no authorizer, so all operations are allowed".to_owned()
            }
            (None, DecisionReason::SuperUser) => format!("{SUPER_USERS} includes {}", self.principal),
            (None, DecisionReason::NoEntry) if explanation.allowed => {
                format!("the resource has no ACLs, and {OPEN_WITHOUT_ENTRIES} is true")
            }
            (None, DecisionReason::NoEntry) => "the resource has no ACLs".to_owned(),
            (None, _) => "no ACL allows the operation".to_owned(),
        };
        let mut text = format!("{}: {reason}\n", decision_label(explanation));
        for setting in &explanation.hidden_settings {
            let otherwise = match *setting {
                SUPER_USERS => format!("if it includes {}, all operations are allowed", self.principal),
                _ => "if it is true, the operation is allowed".to_owned(),
            };
            text += &format!("The brokers do not report {setting}: {otherwise}.\n");
        }
        text
    }

    /// Suggests the command that would allow the operation.
    fn hint(&self, explanation: &Explanation) -> String {
        match &explanation.entry {
            Some(entry) => {
                let remove = with_resource(SuggestedCommand::new("acls remove"), &entry.pattern)
                    .option("--principal", &entry.entry.principal)
                    .option("--host", &entry.entry.host)
                    .option("--operation", entry.entry.operation.typed())
                    .flag("--denying --execute");
                format!("`{remove}` removes the ACL")
            }
            None => {
                let mut add = with_resource(SuggestedCommand::new("acls add"), &explanation.resource)
                    .option("--allow", &self.principal);
                if let Some(host) = self.host {
                    add = add.option("--host", address_text(host));
                }
                format!("`{}` allows the operation", add.option("--operation", self.operation.typed()))
            }
        }
    }
}

const fn decision_label(explanation: &Explanation) -> &'static str {
    if explanation.allowed { "allowed" } else { "not allowed" }
}

/// Adds the flags that select a resource.
fn with_resource(command: SuggestedCommand, pattern: &Pattern) -> SuggestedCommand {
    let option = match pattern.kind {
        ResourceType::Cluster => return command.flag("--cluster"),
        ResourceType::Group => "--group",
        ResourceType::TransactionalId => "--transactional-id",
        ResourceType::DelegationToken => "--token",
        ResourceType::User => "--user",
        ResourceType::Topic | ResourceType::Unknown | ResourceType::Any => "--topic",
    };
    let command = command.option(option, &pattern.name);
    if pattern.pattern == PatternType::Prefixed { command.flag("--prefixed") } else { command }
}

fn to_record(acl: &Acl) -> AccessControlEntryRecord {
    AccessControlEntryRecord {
        resource_type: acl.pattern.kind.code(),
        resource_name: acl.pattern.name.clone(),
        pattern_type: acl.pattern.pattern.code(),
        principal: acl.entry.principal.clone(),
        host: acl.entry.host.clone(),
        operation: acl.entry.operation.code(),
        permission_type: acl.entry.permission.code(),
        ..AccessControlEntryRecord::default()
    }
}

fn from_record(record: &AccessControlEntryRecord) -> Acl {
    Acl {
        pattern: Pattern {
            kind: ResourceType::from_code(record.resource_type),
            name: record.resource_name.clone(),
            pattern: PatternType::from_code(record.pattern_type),
        },
        entry: Entry {
            principal: record.principal.clone(),
            host: record.host.clone(),
            operation: Operation::from_code(record.operation),
            permission: Permission::from_code(record.permission_type),
        },
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    fn explained(words: &str, entries: Option<&[(&str, Permission)]>, settings: [Seen; 2]) -> (Explanation, String) {
        let args = Line::parse_from(["explain"].into_iter().chain(words.split(' '))).args;
        let resource = args.resource().unwrap();
        let entry = |(principal, permission): &(&str, Permission)| Acl {
            pattern: resource.clone(),
            entry: Entry {
                principal: (*principal).to_owned(),
                host: "*".to_owned(),
                operation: Operation::Read,
                permission: *permission,
            },
        };
        let entries = entries.map(|entries| entries.iter().map(entry).collect());
        let explanation = args.explain(&resource, &Known { entries, settings: settings.into() }).unwrap();
        let hint = args.hint(&explanation);
        (explanation, hint)
    }

    const READ: &str = "--principal User:alice --operation read --topic orders";

    #[test]
    fn reports_the_deciding_acl_or_suggests_the_missing_one() {
        let unset = || [Seen::Unset, Seen::Unset];
        let (explanation, _) = explained(READ, Some(&[("User:alice", Permission::Allow)]), unset());
        assert!(explanation.allowed && explanation.because == DecisionReason::Entry && explanation.entry.is_some());
        let (explanation, hint) = explained(READ, Some(&[("User:*", Permission::Deny)]), unset());
        assert_eq!((explanation.allowed, explanation.because), (false, DecisionReason::Entry));
        assert!(hint.contains("acls remove --topic orders --principal 'User:*'"), "{hint}");
        let (explanation, hint) = explained(READ, Some(&[("User:bob", Permission::Allow)]), unset());
        assert_eq!((explanation.allowed, explanation.because), (false, DecisionReason::NothingAllows));
        assert_eq!(hint, "`logbus acls add --topic orders --allow User:alice --operation read` allows the operation");
        assert!(explained(READ, None, unset()).0.allowed);
    }

    #[test]
    fn applies_visible_configs_and_lists_hidden_ones() {
        let explanation = |settings| explained(READ, Some(&[]), settings).0;
        let admin = Seen::Value("User:admin;User:alice".to_owned());
        assert_eq!(explanation([admin, Seen::Unset]).because, DecisionReason::SuperUser);
        let open = explanation([Seen::Unset, Seen::Value("true".to_owned())]);
        assert!(open.allowed && open.because == DecisionReason::NoEntry);
        let hidden = explanation([Seen::Hidden, Seen::Hidden]);
        assert!(!hidden.allowed);
        assert_eq!(hidden.hidden_settings, [SUPER_USERS, OPEN_WITHOUT_ENTRIES]);
    }
}
