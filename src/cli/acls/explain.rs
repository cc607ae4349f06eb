//! `logbus acls explain`.

use std::net::IpAddr;

use serde::Serialize;

use super::{Resources, line, parse_principal, table};
use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use logbus_broker::runtime::access::{
    AccessPolicy, AccessRules, OPEN_WITHOUT_ENTRIES, SUPER_USERS, Verdict, address_text,
};
use logbus_model::{Principal, SuggestedCommand};
use logbus_ops::acls::{Acl, Entry, Operation, Pattern, PatternType, Permission, ResourceType};
use logbus_ops::rights::{self, Known, Seen};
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
pub struct Args {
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
    connect: Connect,
    #[command(flatten)]
    output: Listing,
}

/// Reason that an operation is allowed or denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Because {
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
    because: Because,
    /// ACL that decides the result.
    entry: Option<Acl>,
    /// ACL that would allow the operation.
    missing: Option<Acl>,
    /// Configs that could change the result, but that the brokers do not report.
    hidden_settings: Vec<&'static str>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let resource = self.resource()?;
        if self.operation == Operation::All {
            return Err(CliError::usage("cannot explain all operations at once")
                .with_hint("specify one operation, such as --operation read"));
        }
        resource.kind.check(self.operation).map_err(CliError::usage)?;
        self.output.validate(&(), |_, _| table(&[]))?;
        let asked = resource.clone();
        let known = self.connect.run(|cluster| async move {
            rights::about(&cluster, &asked, &[SUPER_USERS, OPEN_WITHOUT_ENTRIES]).await
        })?;
        let told = self.explain(&resource, &known)?;
        let entries: Vec<Acl> = told.entry.iter().cloned().collect();
        let names = || vec![yes_or_no(&told).to_owned()];
        self.output.show_pages("acl-explanation", &told, names, |_| self.text(&told), |_, _| table(&entries))?;
        if told.allowed {
            return Ok(Exit::Done);
        }
        let error = format!("{} is not authorized to {} {resource}", self.principal, self.operation.typed());
        Err(CliError::failed(error).with_exit(Exit::ConditionFails).with_hint(self.hint(&told)))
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
        let records: Vec<AccessControlEntryRecord> = known.entries.iter().flatten().map(record).collect();
        let rules = AccessRules::new(&records);
        // The default address matches only ACLs that apply to all hosts.
        let host = self.host.unwrap_or(IpAddr::from([0, 0, 0, 0]));
        let verdict = rules.judge(rules.whose(&principal, host), self.operation, resource.kind, &resource.name);
        let (allowed, because, entry) = match verdict {
            _ if known.entries.is_none() => (true, Because::NoAuthorizer, None),
            _ if policy.is_super_user(&principal) => (true, Because::SuperUser, None),
            Verdict::Allowed(entry) => (true, Because::Entry, Some(acl(entry))),
            Verdict::Denied(entry) => (false, Because::Entry, Some(acl(entry))),
            Verdict::NotAllowed => (false, Because::NothingAllows, None),
            Verdict::NoEntry => (policy.is_open, Because::NoEntry, None),
        };
        let may_decide =
            [(super_users, SUPER_USERS, !allowed), (is_open, OPEN_WITHOUT_ENTRIES, because == Because::NoEntry)];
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

    fn text(&self, told: &Explanation) -> String {
        let reason = match (&told.entry, told.because) {
            (Some(entry), _) => line(entry),
            (None, Because::NoAuthorizer) => "the cluster has no authorizer, so all operations are allowed".to_owned(),
            (None, Because::SuperUser) => format!("{SUPER_USERS} includes {}", self.principal),
            (None, Because::NoEntry) if told.allowed => {
                format!("the resource has no ACLs, and {OPEN_WITHOUT_ENTRIES} is true")
            }
            (None, Because::NoEntry) => "the resource has no ACLs".to_owned(),
            (None, _) => "no ACL allows the operation".to_owned(),
        };
        let mut text = format!("{}: {reason}\n", yes_or_no(told));
        for setting in &told.hidden_settings {
            let otherwise = match *setting {
                SUPER_USERS => format!("if it includes {}, all operations are allowed", self.principal),
                _ => "if it is true, the operation is allowed".to_owned(),
            };
            text += &format!("The brokers do not report {setting}: {otherwise}.\n");
        }
        text
    }

    /// Suggests the command that would allow the operation.
    fn hint(&self, told: &Explanation) -> String {
        match &told.entry {
            Some(entry) => {
                let remove = with_resource(SuggestedCommand::new("acls remove"), &entry.pattern)
                    .option("--principal", &entry.entry.principal)
                    .option("--host", &entry.entry.host)
                    .option("--operation", entry.entry.operation.typed())
                    .flag("--denying --yes");
                format!("`{remove}` removes the ACL")
            }
            None => {
                let mut add =
                    with_resource(SuggestedCommand::new("acls add"), &told.resource).option("--allow", &self.principal);
                if let Some(host) = self.host {
                    add = add.option("--host", address_text(host));
                }
                format!("`{}` allows the operation", add.option("--operation", self.operation.typed()))
            }
        }
    }
}

const fn yes_or_no(told: &Explanation) -> &'static str {
    if told.allowed { "allowed" } else { "not allowed" }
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

fn record(acl: &Acl) -> AccessControlEntryRecord {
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

fn acl(record: &AccessControlEntryRecord) -> Acl {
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
        let told = args.explain(&resource, &Known { entries, settings: settings.into() }).unwrap();
        let hint = args.hint(&told);
        (told, hint)
    }

    const READ: &str = "--principal User:alice --operation read --topic orders";

    #[test]
    fn reports_the_deciding_acl_or_suggests_the_missing_one() {
        let unset = || [Seen::Unset, Seen::Unset];
        let (told, _) = explained(READ, Some(&[("User:alice", Permission::Allow)]), unset());
        assert!(told.allowed && told.because == Because::Entry && told.entry.is_some());
        let (told, hint) = explained(READ, Some(&[("User:*", Permission::Deny)]), unset());
        assert_eq!((told.allowed, told.because), (false, Because::Entry));
        assert!(hint.contains("acls remove --topic orders --principal 'User:*'"), "{hint}");
        let (told, hint) = explained(READ, Some(&[("User:bob", Permission::Allow)]), unset());
        assert_eq!((told.allowed, told.because), (false, Because::NothingAllows));
        assert_eq!(hint, "`logbus acls add --topic orders --allow User:alice --operation read` allows the operation");
        assert!(explained(READ, None, unset()).0.allowed);
    }

    #[test]
    fn applies_visible_configs_and_lists_hidden_ones() {
        let told = |settings| explained(READ, Some(&[]), settings).0;
        let admin = Seen::Value("User:admin;User:alice".to_owned());
        assert_eq!(told([admin, Seen::Unset]).because, Because::SuperUser);
        let open = told([Seen::Unset, Seen::Value("true".to_owned())]);
        assert!(open.allowed && open.because == Because::NoEntry);
        let hidden = told([Seen::Hidden, Seen::Hidden]);
        assert!(!hidden.allowed);
        assert_eq!(hidden.hidden_settings, [SUPER_USERS, OPEN_WITHOUT_ENTRIES]);
    }
}
