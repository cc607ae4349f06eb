//! `logbus admin explain`.

use std::path::PathBuf;

use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_admin::access::{ClusterGrant, GrantTable, PasswordFile, UserOrigin};
use logbus_config_file::file::{AccessSection, Config};
use logbus_config_file::grants;
use logbus_grants::{Privilege, Resource, Role};
use logbus_model::visible_line;
use logbus_text::table::Table;

/// Explain why a user may or may not do something (exit code 5 if denied)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus admin explain --config admin.yaml --user ann --to read --topic clicks
  logbus admin explain --config admin.yaml --user bob --member-of sre --to operate

Evaluates the grants in the file, and contacts no cluster. A profile's restrictions and
Kafka's ACLs can still deny what a grant allows. With OIDC or LDAP, a user counts as one of
theirs unless the password file has the name. With OIDC and Kafka credentials, pass
--member-of for a user of OIDC.")]
pub(crate) struct Args {
    /// YAML file of the daemon
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// User name [default: an anonymous caller]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// A group of the user at the identity provider; repeat it for several
    #[arg(long, value_name = "GROUP", requires = "user")]
    member_of: Vec<String>,
    /// What the user wants to do
    #[arg(long, value_name = "PRIVILEGE", default_value = "see")]
    to: Wanted,
    /// Name of the cluster in the daemon [default: the only one]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    resource: ResourceArgs,
    #[command(flatten)]
    output: Output,
}

/// Without any of these, the resource is the whole cluster.
#[derive(Debug, clap::Args)]
#[group(multiple = false)]
struct ResourceArgs {
    /// Check this topic [default: the whole cluster]
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Check this consumer group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Check this subject
    #[arg(long, value_name = "NAME")]
    subject: Option<String>,
    /// Check this connector; write CLUSTER/NAME if there are several Connect clusters
    #[arg(long, value_name = "NAME")]
    connector: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Wanted {
    /// See everything except the content of records
    See,
    /// Read records
    Read,
    /// Produce records
    Produce,
    /// Make the changes of the operator role
    Operate,
    /// Make the changes of the admin role
    Administer,
}

#[derive(Serialize)]
struct Explanation {
    user: Option<String>,
    privilege: Wanted,
    resource: String,
    cluster: String,
    allowed: bool,
    /// The verdict of each grant that the user has.
    grants: Vec<Verdict>,
    /// The change that gives a role to a user who has none.
    #[serde(skip)]
    advice: Option<String>,
}

#[derive(Serialize)]
struct Verdict {
    /// The key in the config file.
    key: String,
    allowed: bool,
    reason: String,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let file = Config::load(&self.config)?;
        let names: Vec<&str> = file.clusters.iter().map(|cluster| cluster.name.as_str()).collect();
        let table = grants::table(&file.access, (!names.is_empty()).then_some(&names))?;
        let cluster = self.cluster(&names)?;
        let resource = self.resource.resource();
        let (privilege, verb) = self.to.privilege();
        if matches!(self.to, Wanted::Read | Wanted::Produce)
            && !matches!(resource, Resource::Topic(_) | Resource::Cluster)
        {
            return Err(CliError::usage(format!("{resource} has no records")).with_hint("use --topic NAME"));
        }
        if !file.access.has_method() && table.anonymous.is_empty() {
            return Err(CliError::failed(format!("{} configures no authentication", self.config.display())).with_hint(
                "put access.password_file, oidc, ldap or kafka into the file; without one, everyone may do everything",
            ));
        }

        let origin = self.origin(&file.access, &table)?;
        let mut verdicts = Vec::new();
        for (key, grants) in table.entries_of(self.user.as_deref(), origin, &self.member_of) {
            for (index, grant) in grants.iter().enumerate() {
                let key = if grants.len() > 1 { format!("access.{key}[{index}]") } else { format!("access.{key}") };
                let result = evaluate(grant, cluster, privilege, resource);
                verdicts.push(Verdict { key, allowed: result.is_ok(), reason: result.unwrap_or_else(|reason| reason) });
            }
        }
        let explanation = Explanation {
            user: self.user.clone(),
            privilege: self.to,
            resource: resource.to_string(),
            cluster: cluster.to_owned(),
            allowed: verdicts.iter().any(|verdict| verdict.allowed),
            advice: self.user.as_deref().filter(|_| verdicts.is_empty()).map(|user| origin.how_to_grant(user)),
            grants: verdicts,
        };
        let who = self.user.as_ref().map_or("an anonymous caller".to_owned(), |user| format!("user {user}"));
        let what = match resource {
            Resource::Cluster => format!("{verb} the whole cluster {cluster}"),
            _ => format!("{verb} {resource} in cluster {cluster}"),
        };
        let decision = if explanation.allowed { "allowed" } else { "denied" };
        let text = |_| {
            text(
                &explanation,
                &format!("{decision}: {who} may{} {what}", if explanation.allowed { "" } else { " not" }),
            )
        };
        self.output.show_pages(
            "access-explanation",
            &explanation,
            || vec![decision.to_owned()],
            text,
            |_, _| rows(&explanation),
        )?;
        Ok(if explanation.allowed { Exit::Done } else { Exit::ConditionFails })
    }

    /// Returns where the user's account is, which decides whether the built-in default role applies.
    fn origin(&self, access: &AccessSection, table: &GrantTable) -> Result<UserOrigin, CliError> {
        if access.oidc.is_none() && access.ldap.is_none() {
            return Ok(UserOrigin::Named);
        }
        // Only a provider reports groups.
        if !self.member_of.is_empty() {
            return Ok(UserOrigin::Provider);
        }
        if access.kafka.is_some() {
            return Ok(UserOrigin::Named);
        }

        // Often only the daemon may read the password file, so it is read only if the result depends on it.
        let has_built_in_role = table.is_default_built_in && !table.default.is_empty();
        if let (Some(path), Some(user)) = (&access.password_file, &self.user)
            && has_built_in_role
            && !table.users.contains_key(user)
            && PasswordFile::open(path).map_err(CliError::failed)?.has_user(user) == Ok(true)
        {
            return Ok(UserOrigin::Named);
        }
        Ok(UserOrigin::Provider)
    }

    fn cluster<'a>(&'a self, names: &[&'a str]) -> Result<&'a str, CliError> {
        let hint = match names {
            [] => "pass --cluster NAME with the name that the console shows".to_owned(),
            _ => format!("pass --cluster with one of {}", names.join(", ")),
        };
        match (self.cluster.as_deref(), names) {
            (None, [only]) => Ok(only),
            (Some(name), _) if names.is_empty() || names.contains(&name) => Ok(name),
            (Some(name), _) => Err(CliError::usage(format!("the file has no cluster {name}")).with_hint(hint)),
            (None, _) => Err(CliError::usage("the file does not list exactly one cluster").with_hint(hint)),
        }
    }
}

impl ResourceArgs {
    fn resource(&self) -> Resource<'_> {
        let named = (self.topic.as_deref().map(Resource::Topic))
            .or(self.group.as_deref().map(Resource::Group))
            .or(self.subject.as_deref().map(Resource::Subject))
            .or(self.connector.as_deref().map(connector));
        named.unwrap_or(Resource::Cluster)
    }
}

fn connector(id: &str) -> Resource<'_> {
    id.split_once('/').map_or(Resource::Connector(None, id), |(cluster, name)| Resource::Connector(Some(cluster), name))
}

impl Wanted {
    const fn privilege(self) -> (Privilege, &'static str) {
        match self {
            Wanted::See => (Privilege::See, "see"),
            Wanted::Read => (Privilege::ReadRecords, "read the records of"),
            Wanted::Produce => (Privilege::Produce, "produce to"),
            Wanted::Operate => (Privilege::Change(Role::Operator), "operate"),
            Wanted::Administer => (Privilege::Change(Role::Admin), "administer"),
        }
    }
}

/// Returns why one grant allows a privilege, or why it does not.
fn evaluate(
    scoped: &ClusterGrant,
    cluster: &str,
    privilege: Privilege,
    resource: Resource<'_>,
) -> Result<String, String> {
    let grant = &scoped.grant;
    if !scoped.applies_to(cluster) {
        return Err(format!(
            "applies only to cluster {}",
            scoped.clusters.iter().flatten().cloned().collect::<Vec<_>>().join(", ")
        ));
    }
    let coverage = match (grant.resources.as_ref().map(|patterns| patterns.find(resource)), resource) {
        (None, _) => "covers the whole cluster".to_owned(),
        (Some(Some(pattern)), _) => format!("covers it with `{pattern}`"),
        (Some(None), Resource::Cluster) => return Err("covers only the resources that it names".to_owned()),
        (Some(None), Resource::Topic(name)) if name.starts_with('_') => {
            return Err("has no matching pattern that starts with `_`".to_owned());
        }
        (Some(None), Resource::Connector(None, _)) => {
            return Err(format!("has no pattern for {resource}; with several Connect clusters, pass CLUSTER/NAME"));
        }
        (Some(None), _) => return Err(format!("has no pattern that matches {resource}")),
    };
    if grant.has(privilege) {
        return Ok(coverage);
    }
    Err(match privilege {
        Privilege::ReadRecords => format!("{coverage}, but lacks `read_records: true`"),
        Privilege::Produce => format!("{coverage}, but lacks `produce: true`"),
        Privilege::See | Privilege::Change(_) => format!("{coverage}, but has the {} role", grant.role),
    })
}

fn text(explanation: &Explanation, decision: &str) -> String {
    let mut lines = vec![decision.to_owned()];
    for Verdict { key, allowed, reason } in &explanation.grants {
        lines.push(format!("  {key} {}", if *allowed { "allows it:" } else { "does not:" }));
        lines.push(format!("    it {reason}"));
    }
    if explanation.grants.is_empty() {
        lines.push("  no entry of `access` applies, so this caller is not let in".to_owned());
    }
    lines.extend(explanation.advice.iter().map(|advice| format!("  to grant a role, {advice}")));
    lines.iter().map(|line| format!("{}\n", visible_line(line))).collect()
}

fn rows(explanation: &Explanation) -> Table {
    let mut table = Table::new(&["GRANT", "ALLOWS", "REASON"]);
    for Verdict { key, allowed, reason } in &explanation.grants {
        table.row(vec![key.clone(), allowed.to_string(), reason.clone()]);
    }
    table
}
