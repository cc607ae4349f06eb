//! `kafka-acls.sh` (`org.apache.kafka.tools.AclCommand`).
//!
//! Kafka's tool prints unordered sets. This tool sorts its output.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use crate::tool::{Grammar, Tool};
use logbus_client::{Cluster, Properties};
use logbus_kafka_common::cluster::{Failure, admin_config, block_on, load};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version};
use logbus_kafka_common::java::read_reply;
use logbus_kafka_common::report;
use logbus_model::CollectRows as _;
use logbus_ops::OpsError;
use logbus_ops::acls::{
    self, Acl, CLUSTER_NAME, Entry, Filter, Operation, Pattern, PatternType, Permission, ResourceType,
};
use logbus_ops::cluster::Side;

/// `kafka-acls`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-acls",
    classes: &["org.apache.kafka.tools.AclCommand", "kafka.admin.AclCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["acls", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::flag("add", "Add ACLs."),
    Opt::required(
        "allow-host",
        Type::String,
        "allow-host",
        "The IP address from which --allow-principal is allowed access. Defaults to all hosts ('*').",
    ),
    Opt::required(
        "allow-principal",
        Type::String,
        "allow-principal",
        "The principal to allow, as type:name. User:'*' matches all users. May be repeated.",
    ),
    Opt::required(
        "bootstrap-controller",
        Type::String,
        "controller to connect to",
        "HOST:PORT of one or more controllers; this or --bootstrap-server is REQUIRED.",
    ),
    Opt::required(
        "bootstrap-server",
        Type::String,
        "server to connect to",
        "HOST:PORT of one or more brokers; this or --bootstrap-controller is REQUIRED.",
    ),
    Opt::flag("cluster", "Select the cluster resource."),
    Opt::optional("command-config", Type::String, "command-config", "A properties file for the admin client."),
    Opt::flag("consumer", "Shortcut for a consumer's ACLs: READ and DESCRIBE on topics, READ on groups."),
    Opt::required("delegation-token", Type::String, "delegation-token", "A delegation token, or '*' for all tokens."),
    Opt::required(
        "deny-host",
        Type::String,
        "deny-host",
        "The IP address from which --deny-principal is denied access. Defaults to all hosts ('*').",
    ),
    Opt::required(
        "deny-principal",
        Type::String,
        "deny-principal",
        "The principal to deny, as type:name. A deny ACL overrides any allow ACL. Access is denied unless it is \
         allowed, so use this only for exceptions.",
    ),
    Opt::flag("force", "Do not ask for confirmation."),
    Opt::required("group", Type::String, "group", "A group, or '*' for all groups."),
    HELP,
    Opt::flag("idempotent", "With --producer: allow idempotent writes, for producers without a transactional ID."),
    Opt::flag(
        "list",
        "Show the ACLs of all resources, or of those selected with options such as --topic, --group and --cluster.",
    ),
    Opt::required(
        "operation",
        Type::String,
        "",
        "The operation to allow or deny; may be repeated. One of: All, Read, Write, Create, Delete, Alter, Describe, \
         ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens, DescribeTokens, TwoPhaseCommit.",
    )
    .or("All"),
    Opt::optional(
        "principal",
        Type::String,
        "principal",
        "With --list: show only this principal's ACLs; may be repeated.",
    ),
    Opt::flag("producer", "Shortcut for a producer's ACLs: WRITE, DESCRIBE and CREATE on topics."),
    Opt::flag("remove", "Remove ACLs."),
    Opt::required(
        "resource-pattern-type",
        Type::String,
        "ANY|MATCH|LITERAL|PREFIXED",
        "How resource names are matched: literal or prefixed. With --list and --remove, you can also use any (this \
         exact name, with either pattern type) or match (all patterns that apply to the name).",
    )
    .or("LITERAL"),
    Opt::required("topic", Type::String, "topic", "A topic, or '*' for all topics."),
    Opt::required(
        "transactional-id",
        Type::String,
        "transactional-id",
        "A transactional ID, or '*' for all transactional IDs.",
    ),
    Opt::required(
        "user-principal",
        Type::String,
        "user-principal",
        "A user as the ACL's resource, for the CreateTokens and DescribeTokens operations.",
    ),
    VERSION,
];

const PRODUCER: &str = "With --producer you must specify a --topic";
const CONSUMER: &str = "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified.";
const NO_RESOURCE: &str = "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>";

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    help_or_version(&options, args.is_empty(), "This tool helps to manage acls on kafka.", streams)?;
    validate_options(&options)?;
    match block_on(async { Ok(run_action(&options, streams).await) })? {
        Ok(()) => Ok(()),
        Err(AclsError::Stop(stop)) => Err(stop),
        Err(AclsError::Failed { failure, wrapped }) => {
            let message = if wrapped { failure.to_string() } else { failure.message.clone() };
            writeln!(streams.out, "Error while executing ACL command: {message}")?;
            if wrapped {
                writeln!(streams.out, "java.util.concurrent.ExecutionException: {failure}\nCaused by: {failure}\n")?;
            } else {
                writeln!(streams.out, "{failure}\n")?;
            }
            Err(Stop::Exit(1))
        }
        Err(AclsError::Caused { failure, cause }) => {
            writeln!(streams.out, "Error while executing ACL command: {}", failure.message)?;
            writeln!(streams.out, "{failure}\nCaused by: {cause}\n")?;
            Err(Stop::Exit(1))
        }
    }
}

/// Validates option combinations.
fn validate_options(options: &Options) -> Result<(), Stop> {
    let has = |name| options.has(name);
    let refuse =
        |is_invalid: bool, message: &str| if is_invalid { Err(Stop::Usage(message.to_owned())) } else { Ok(()) };
    let server = has("bootstrap-server");
    let controller = has("bootstrap-controller");
    refuse(server && controller, "Only one of --bootstrap-server or --bootstrap-controller must be specified")?;
    refuse(!server && !controller, "One of --bootstrap-server or --bootstrap-controller must be specified")?;
    let actions = ["add", "remove", "list"].iter().filter(|action| has(action)).count();
    refuse(actions != 1, "Command must include exactly one action: --list, --add, --remove. ")?;
    let entry_options = ["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"];
    forbid(options, "list", &entry_options)?;
    forbid(options, "producer", &["operation", "deny-principal", "deny-host"])?;
    forbid(options, "consumer", &["operation", "deny-principal", "deny-host"])?;
    refuse(has("principal") && !has("list"), "The --principal option is only available if --list is set")?;
    refuse(has("producer") && !has("topic"), PRODUCER)?;
    refuse(has("idempotent") && !has("producer"), "The --idempotent option is only available if --producer is set")?;
    let has_other_resource = !has("producer") && (has("cluster") || has("transactional-id"));
    refuse(has("consumer") && (!has("topic") || !has("group") || has_other_resource), CONSUMER)
}

/// The reason why an action failed.
enum AclsError {
    Stop(Stop),
    Failed {
        failure: Failure,
        wrapped: bool,
    },
    /// An exception of the tool itself, and its cause.
    Caused {
        failure: Failure,
        cause: Failure,
    },
}

impl From<Stop> for AclsError {
    fn from(stop: Stop) -> AclsError {
        AclsError::Stop(stop)
    }
}

impl From<std::io::Error> for AclsError {
    fn from(error: std::io::Error) -> AclsError {
        AclsError::Stop(error.into())
    }
}

impl From<OptionError> for AclsError {
    fn from(error: OptionError) -> AclsError {
        let exception = format!("joptsimple.{}", error.exception());
        Failure::new(&exception, error.to_string()).into()
    }
}

impl From<Failure> for AclsError {
    fn from(failure: Failure) -> AclsError {
        AclsError::Failed { failure, wrapped: false }
    }
}

fn failed(error: &OpsError, call: &str) -> AclsError {
    AclsError::Failed { failure: Failure::from_ops_error(error, call), wrapped: true }
}

fn usage(message: impl Into<String>) -> AclsError {
    AclsError::Stop(Stop::Usage(message.into()))
}

fn connect(options: &Options) -> Result<(Cluster, Side), AclsError> {
    let properties = match options.value("command-config")? {
        Some(file) => load(file)?,
        None => Properties::default(),
    };
    let (side, list) = match options.value("bootstrap-server")? {
        Some(list) => (Side::Brokers, Some(list)),
        None => (Side::Controllers, options.value("bootstrap-controller")?),
    };
    let config = admin_config(list, &properties).map_err(|error| {
        let failure = Failure::new("org.apache.kafka.common.KafkaException", "Failed to create new KafkaAdminClient");
        let cause = match (list, &error) {
            (Some(list), _) if logbus_client::parse_bootstrap(list).is_err() => {
                format!(
                    "Invalid url in bootstrap.{}: {list}",
                    if side == Side::Brokers { "servers" } else { "controllers" }
                )
            }
            _ => error.to_string(),
        };
        AclsError::Caused { failure, cause: Failure::new("org.apache.kafka.common.config.ConfigException", cause) }
    })?;
    Ok((Cluster::new(config), side))
}

async fn run_action(options: &Options, streams: &mut Streams<'_>) -> Result<(), AclsError> {
    let (cluster, side) = connect(options)?;
    if options.has("add") {
        add(&cluster, side, options, streams.out).await
    } else if options.has("remove") {
        remove(&cluster, side, options, streams.out).await
    } else {
        list(&cluster, side, options, streams.out).await
    }
}

/// ACL entries by resource pattern.
type AclsByResource = BTreeMap<Pattern, BTreeSet<Entry>>;

async fn add(cluster: &Cluster, side: Side, options: &Options, out: &mut dyn Write) -> Result<(), AclsError> {
    let pattern_type = pattern_type(options)?;
    if !pattern_type.is_specific() {
        let message = format!("A '--resource-pattern-type' value of '{pattern_type}' is not valid when adding acls.");
        return Err(usage(message));
    }
    let wanted = requested_acls(options, pattern_type)?;
    if wanted.values().any(BTreeSet::is_empty) {
        return Err(usage("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs."));
    }
    report::set_kind(report::ACTIONS);
    for (pattern, entries) in wanted {
        let existing =
            acls::list(cluster, side, &Filter::about(&pattern)).await.map_err(|e| failed(&e, "describeAcls"))?;
        let all = entries.into_iter().map(|entry| Acl { pattern: pattern.clone(), entry });
        let (old, new): (Vec<Acl>, Vec<Acl>) = all.partition(|acl| existing.contains(acl));
        for acl in old {
            writeln!(
                out,
                "Acl (pattern={}, entry={}) already exists.",
                format_pattern(&acl.pattern),
                entry(&acl.entry)
            )?;
        }
        if new.is_empty() {
            continue;
        }
        let lines = entries_text(new.iter().map(|acl| &acl.entry));
        writeln!(out, "Adding ACLs for resource `{}`: \n {lines}", format_pattern(&pattern))?;
        out.flush()?;
        for (acl, result) in acls::add(cluster, side, &new).await.map_err(|e| failed(&e, "createAcls"))? {
            let name = format!("{} {}", format_pattern(&acl.pattern), self::entry(&acl.entry));
            report::outcome("add", "acl", name, result.as_ref().copied().map_err(|refusal| refusal.text()));
            result.map_err(|refusal| AclsError::Failed { failure: refusal.into(), wrapped: true })?;
        }
    }
    Ok(())
}

async fn remove(cluster: &Cluster, side: Side, options: &Options, out: &mut dyn Write) -> Result<(), AclsError> {
    report::set_kind(report::ACTIONS);
    for (pattern, entries) in requested_acls(options, pattern_type(options)?)? {
        let (question, filters) = if entries.is_empty() {
            let filter = format_pattern(&pattern);
            let question = format!("Are you sure you want to delete all ACLs for resource filter `{filter}`? (y/n)");
            (question, vec![Filter::about(&pattern)])
        } else {
            let lines = entries_text(&entries);
            let filter = format_pattern(&pattern);
            let question =
                format!("Are you sure you want to remove ACLs: \n {lines} from resource filter `{filter}`? (y/n)");
            (question, entries.iter().map(|entry| Filter::exactly(&pattern, entry)).collect())
        };
        if !options.has("force") {
            writeln!(out, "{question}")?;
            let no_reply = || {
                Failure::new(
                    "java.lang.IllegalStateException",
                    "There is no reply: pass --force to remove ACLs without a terminal",
                )
            };
            if !read_reply(out)?.ok_or_else(no_reply)?.eq_ignore_ascii_case("y") {
                continue;
            }
        }
        for result in acls::remove(cluster, side, &filters).await.map_err(|e| failed(&e, "deleteAcls"))? {
            for acl in result.iter().flatten() {
                report::action_done("remove", "acl", format!("{} {}", format_pattern(&acl.pattern), entry(&acl.entry)));
            }
            result.map_err(|refusal| AclsError::Failed { failure: refusal.into(), wrapped: true })?;
        }
    }
    Ok(())
}

async fn list(cluster: &Cluster, side: Side, options: &Options, out: &mut dyn Write) -> Result<(), AclsError> {
    let patterns = patterns(options, pattern_type(options)?)?;
    let principals = principals(options, "principal")?;
    let filters: Vec<Filter> =
        if patterns.is_empty() { vec![Filter::default()] } else { patterns.iter().map(Filter::about).collect() };
    let mut found = AclsByResource::new();
    for filter in filters {
        for acl in acls::list(cluster, side, &filter).await.map_err(|e| failed(&e, "describeAcls"))? {
            found.entry(acl.pattern).or_default().insert(acl.entry);
        }
    }
    let is_selected = |acl: &Acl| principals.is_empty() || principals.contains(&acl.entry.principal);
    let all = found.iter().flat_map(|(pattern, entries)| {
        entries.iter().map(|entry| Acl { pattern: pattern.clone(), entry: entry.clone() })
    });
    report::rows("acls", all.filter(is_selected));
    let mut blocks = |only_principal: Option<&String>| -> std::io::Result<()> {
        if let Some(principal) = only_principal {
            writeln!(out, "ACLs for principal `{principal}`")?;
        }
        for (pattern, entries) in &found {
            let own =
                || entries.iter().filter(|entry| only_principal.is_none_or(|principal| entry.principal == *principal));
            if own().next().is_some() {
                writeln!(out, "Current ACLs for resource `{}`:\n{}", format_pattern(pattern), entries_text(own()))?;
            }
        }
        Ok(())
    };
    if principals.is_empty() {
        blocks(None)?;
    }
    Ok(principals.iter().try_for_each(|principal| blocks(Some(principal)))?)
}

/// Formats like `toString` of `ResourcePattern` and its filter.
fn format_pattern(pattern: &Pattern) -> String {
    let Pattern { kind, name, pattern } = pattern;
    format!("ResourcePattern(resourceType={kind}, name={name}, patternType={pattern})")
}

fn entry(entry: &Entry) -> String {
    let Entry { principal, host, operation, permission } = entry;
    format!("(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
}

/// Formats the entries, one per line.
fn entries_text<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> String {
    entries.into_iter().map(|one| format!("\t{}\n", entry(one))).collect()
}

fn pattern_type(options: &Options) -> Result<PatternType, AclsError> {
    let text = options.value("resource-pattern-type")?.unwrap_or("LITERAL");
    PatternType::from_word(text).ok_or_else(|| {
        let error = OptionError::Conversion { value: text.to_owned(), option: "resource-pattern-type".to_owned() };
        let failure = Failure::new(&format!("joptsimple.{}", error.exception()), error.to_string());
        let cause = match text.eq_ignore_ascii_case("unknown") {
            true => format!("Unknown resource-pattern-type: {text}"),
            false => format!("Value [{text}] is not one of [ANY|MATCH|LITERAL|PREFIXED]"),
        };
        AclsError::Caused { failure, cause: Failure::new("joptsimple.ValueConversionException", cause) }
    })
}

/// Returns the resource patterns that the options select.
fn patterns(options: &Options, pattern: PatternType) -> Result<BTreeSet<Pattern>, AclsError> {
    let mut found = BTreeSet::new();
    for (option, kind) in [
        ("topic", ResourceType::Topic),
        ("group", ResourceType::Group),
        ("transactional-id", ResourceType::TransactionalId),
        ("delegation-token", ResourceType::DelegationToken),
        ("user-principal", ResourceType::User),
    ] {
        for name in options.values(option) {
            let name = if kind == ResourceType::TransactionalId { name } else { name.trim() };
            found.insert(Pattern { kind, name: name.to_owned(), pattern });
        }
    }
    if pattern == PatternType::Literal && (options.has("cluster") || options.has("idempotent")) {
        found.insert(Pattern { kind: ResourceType::Cluster, name: CLUSTER_NAME.to_owned(), pattern });
    }
    Ok(found)
}

fn principals(options: &Options, option: &str) -> Result<Vec<String>, AclsError> {
    let mut found = Vec::new();
    for text in options.values(option) {
        let (kind, name) = acls::parse_principal(text.trim())
            .map_err(|message| Failure::new("java.lang.IllegalArgumentException", message))?;
        let principal = format!("{kind}:{name}");
        if !found.contains(&principal) {
            found.push(principal);
        }
    }
    Ok(found)
}

fn hosts(options: &Options, option: &str) -> Vec<String> {
    match options.values(option).as_slice() {
        [] => vec!["*".to_owned()],
        given => given.iter().map(|host| host.trim().to_owned()).collect(),
    }
}

fn requested_acls(options: &Options, pattern: PatternType) -> Result<AclsByResource, AclsError> {
    let allowed = principals(options, "allow-principal");
    let allow_hosts = hosts(options, "allow-host");
    let resources = patterns(options, pattern)?;
    let mut all = AclsByResource::new();
    if !options.has("producer") && !options.has("consumer") {
        let word = |word: &str| Operation::from_word(word.trim()).unwrap_or(Operation::Unknown);
        let operations: Vec<Operation> = options.values("operation").into_iter().map(word).collect();
        let mut entries = Entry::of(&allowed?, &allow_hosts, &operations, Permission::Allow);
        let denied = principals(options, "deny-principal")?;
        entries.extend(Entry::of(&denied, &hosts(options, "deny-host"), &operations, Permission::Deny));
        all.extend(resources.iter().map(|resource| (resource.clone(), entries.iter().cloned().to_set())));
        if resources.is_empty() {
            return Err(usage(NO_RESOURCE));
        }
    } else {
        let (resources, allowed): (Vec<Pattern>, _) = (resources.into_iter().collect(), allowed?);
        let mut merge = |needed: Vec<(Pattern, Vec<Entry>)>| {
            for (pattern, entries) in needed {
                all.entry(pattern).or_default().extend(entries);
            }
        };
        if options.has("producer") {
            merge(acls::producer(&resources, options.has("idempotent"), &allowed, &allow_hosts));
        }
        if options.has("consumer") {
            merge(acls::consumer(&resources, &allowed, &allow_hosts));
        }
    }
    for (pattern, entries) in &all {
        let valid: Vec<Operation> = pattern.kind.operations().iter().copied().chain([Operation::All]).collect();
        if entries.iter().any(|entry| !valid.contains(&entry.operation)) {
            let names: Vec<&str> = valid.iter().map(|operation| operation.word()).collect();
            let message = format!("ResourceType {} only supports operations [{}]", pattern.kind, names.join(", "));
            return Err(usage(message));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests;
