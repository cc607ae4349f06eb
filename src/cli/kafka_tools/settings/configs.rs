//! `kafka-configs.sh` (`kafka.admin.ConfigCommand`): options, their validation, and parsing of the changes.
//!
//! The requests and output of each action are in `configs_run`.

use std::net::ToSocketAddrs as _;

use crate::settings::configs_run;
use crate::tool::{Grammar, Tool};
use logbus_client::Properties;
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version};
use logbus_kafka_common::java::hash_map_order;
use logbus_kafka_common::java::split_list;

/// `kafka-configs`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-configs",
    classes: &["org.apache.kafka.tools.ConfigCommand", "kafka.admin.ConfigCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["resource-configs", "client-configs", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required(
        "add-config",
        Type::String,
        "",
        "Configs to set, as in 'k1=v1,k2=[v1,v2,v2],k3=v3'. Put a value that contains commas in square brackets. \
         Giving both a user and a client selects that user's client.",
    ),
    Opt::required("add-config-file", Type::String, "", "A properties file with the configs to set."),
    Opt::flag("all", "With --describe: also show defaults and static broker configs."),
    Opt::flag("alter", "Change configs."),
    Opt::required(
        "bootstrap-controller",
        Type::String,
        "controller to connect to",
        "HOST:PORT of one or more controllers.",
    ),
    Opt::required("bootstrap-server", Type::String, "server to connect to", "HOST:PORT of one or more brokers."),
    Opt::required("broker", Type::String, "", "A broker ID."),
    Opt::flag("broker-defaults", "Select the defaults for all brokers."),
    Opt::required("broker-logger", Type::String, "", "Select the loggers of the broker with this ID."),
    Opt::required("client", Type::String, "", "A client ID."),
    Opt::flag("client-defaults", "Select the defaults for all clients."),
    Opt::required("client-metrics", Type::String, "", "The name of a client metrics subscription."),
    options::COMMAND_CONFIG,
    Opt::required("delete-config", Type::String, "", "Configs to reset to their defaults, as in 'k1,k2'."),
    Opt::flag("describe", "Show configs."),
    Opt::flag(
        "entity-default",
        "Select the default entity of the preceding --entity-type: clients, users, brokers or ips.",
    ),
    Opt::required("entity-name", Type::String, "", "The name of the entity to describe or alter."),
    Opt::required(
        "entity-type",
        Type::String,
        "",
        "The entity type: topics, clients, users, brokers, broker-loggers, ips, client-metrics or groups.",
    ),
    Opt::required("group", Type::String, "", "A group ID."),
    HELP,
    Opt::required("ip", Type::String, "", "An IP address."),
    Opt::flag("ip-defaults", "Select the defaults for all IP addresses."),
    Opt::required("topic", Type::String, "", "A topic name."),
    Opt::required("user", Type::String, "", "A user name."),
    Opt::flag("user-defaults", "Select the defaults for all users."),
    VERSION,
];

/// The entity types, in the order of the error message that lists them.
const ENTITY_TYPES: &[&str] =
    &["broker-loggers", "topics", "clients", "users", "brokers", "ips", "client-metrics", "groups"];

/// Options that name both a type and an entity.
const ENTITY_FLAGS: &[(&str, &str)] = &[
    ("topic", "topics"),
    ("client", "clients"),
    ("user", "users"),
    ("broker", "brokers"),
    ("broker-logger", "broker-loggers"),
    ("ip", "ips"),
    ("client-metrics", "client-metrics"),
    ("group", "groups"),
];

/// Options that select the default entity of a type.
const DEFAULT_FLAGS: &[(&str, &str)] = &[
    ("client-defaults", "clients"),
    ("user-defaults", "users"),
    ("broker-defaults", "brokers"),
    ("ip-defaults", "ips"),
];

/// The validated command line.
#[derive(Debug)]
pub(crate) struct Plan {
    /// The entity types: a single type, or users and clients together.
    pub types: Vec<String>,
    /// The entity names, where an empty name means the default. `--describe` may have fewer names than types.
    pub names: Vec<String>,
    /// Whether `--all` was given.
    pub all: bool,
    /// The changes for `--alter`, or `None` for `--describe`.
    pub changes: Option<Changes>,
}

/// The changes that `--alter` applies.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// Config names and new values, in the order of Java's map.
    pub set: Vec<(String, String)>,
    /// Config names to delete.
    pub unset: Vec<String>,
}

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let about = "This tool helps to manipulate and describe entity config for a topic, client, user, broker, ip, client-metrics or group";
    let options = parse(OPTIONS, args).map_err(option_error)?;
    help_or_version(&options, args.is_empty(), about, streams)?;
    validate_options(&options)?;
    let failed = |exception: String| {
        Stop::Failure(format!("Error while executing config command with args '{}'\n{exception}", args.join(" ")))
    };
    configs_run::run(&options, &failed, streams)
}

/// Converts an option error. Only its message is printed.
pub(crate) fn option_error(error: OptionError) -> Stop {
    Stop::Failure(error.to_string())
}

pub(crate) fn fail<T>(text: impl Into<String>) -> Result<T, Stop> {
    Err(Stop::Failure(text.into()))
}

/// Returns the entity types on the command line, in Java's order.
fn entity_types(options: &Options) -> Vec<String> {
    let named = options.values("entity-type").into_iter();
    let by_flag = ENTITY_FLAGS.iter().chain(DEFAULT_FLAGS).filter(|(flag, _)| options.has(flag)).map(|(_, kind)| *kind);
    named.chain(by_flag).map(str::to_owned).collect()
}

/// Returns the entity names, in the same order as their types.
fn entity_names(options: &Options) -> Result<Vec<String>, Stop> {
    let mut given = options.values("entity-name").into_iter();
    let mut names: Vec<String> = Vec::new();
    for name in options.given_names() {
        match name {
            "entity-name" => names.push(given.next().unwrap_or_default().to_owned()),
            "entity-default" => names.push(String::new()),
            _ => {}
        }
    }
    for (flag, _) in ENTITY_FLAGS.iter().filter(|(flag, _)| options.has(flag)) {
        names.push(options.value(flag).map_err(option_error)?.unwrap_or_default().to_owned());
    }
    names.extend(DEFAULT_FLAGS.iter().filter(|(flag, _)| options.has(flag)).map(|_| String::new()));
    Ok(names)
}

/// Validates option combinations, in the same order as Kafka's tool.
fn validate_options(options: &Options) -> Result<(), Stop> {
    if options.has("alter") == options.has("describe") {
        return Err(Stop::Usage("Command must include exactly one action: --describe, --alter".to_owned()));
    }
    forbid(options, "alter", &["describe"])?;
    forbid(options, "describe", &["alter", "add-config", "delete-config"])?;
    let types = entity_types(options);
    let duplicates: Vec<&str> = types
        .iter()
        .enumerate()
        .filter(|(at, kind)| types[..*at].contains(kind))
        .map(|(_, kind)| kind.as_str())
        .collect();
    if !duplicates.is_empty() {
        return fail(format!("Duplicate entity type(s) specified: {}", duplicates.join(",")));
    }
    if !options.has("bootstrap-server") && !options.has("bootstrap-controller") {
        return fail("Either --bootstrap-server or --bootstrap-controller must be specified.");
    }
    if let Some(unknown) = types.iter().find(|kind| !ENTITY_TYPES.contains(&kind.as_str())) {
        return fail(format!(
            "Invalid entity type {unknown}, the entity type must be one of {} with a --bootstrap-server or --bootstrap-controller argument",
            ENTITY_TYPES.join(", ")
        ));
    }
    let is = |kind: &str| types.iter().any(|named| named == kind);
    if types.is_empty() {
        return fail("At least one entity type must be specified");
    }
    if types.len() > 1 && !(types.len() == 2 && is("users") && is("clients")) {
        return fail("Only 'users' and 'clients' entity types may be specified together");
    }
    let by_type = ["entity-name", "entity-type", "entity-default"].iter().any(|name| options.has(name));
    if by_type && ENTITY_FLAGS.iter().chain(DEFAULT_FLAGS).any(|(flag, _)| options.has(flag)) {
        return fail("--entity-{type,name,default} should not be used in conjunction with specific entity flags");
    }
    let names = entity_names(options)?;
    let has_name = names.iter().any(|n| !n.is_empty());
    let has_default = names.iter().any(String::is_empty);
    if options.has("bootstrap-server") && options.has("bootstrap-controller") {
        return fail("Only one of --bootstrap-server or --bootstrap-controller can be specified");
    }
    let head = &types[0];
    if has_name && (is("brokers") || is("broker-loggers")) {
        for name in ["entity-name", "broker", "broker-logger"] {
            if let Some(id) = options.value(name).map_err(option_error)?.filter(|id| id.parse::<i32>().is_err()) {
                return fail(format!("The entity name for {head} must be a valid integer broker id, but it is: {id}"));
            }
        }
    }
    if has_name && is("ips") {
        for name in ["entity-name", "ip"] {
            if let Some(ip) = options.value(name).map_err(option_error)?.filter(|ip| !is_address(ip)) {
                return fail(format!(
                    "The entity name for {head} must be a valid IP or resolvable host, but it is: {ip}"
                ));
            }
        }
    }
    let all = types.join(",");
    let has_defaults = is("users") || is("clients") || is("brokers") || is("ips");
    if options.has("describe") {
        if !has_defaults && options.has("entity-default") {
            return fail(format!("--entity-default must not be specified with --describe of {all}"));
        }
        if is("broker-loggers") && !has_name {
            return fail(format!("An entity name must be specified with --describe of {all}"));
        }
        return Ok(());
    }
    if has_defaults && !has_name && !has_default {
        return fail(
            "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips",
        );
    }
    if !has_defaults && !has_name {
        return fail(format!("An entity name must be specified with --alter of {all}"));
    }
    match (options.has("add-config"), options.has("add-config-file"), options.has("delete-config")) {
        (true, true, _) => fail("Only one of --add-config or --add-config-file must be specified"),
        (false, false, false) => {
            fail("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")
        }
        _ => Ok(()),
    }
}

fn is_address(name: &str) -> bool {
    name.is_empty() || (name, 0).to_socket_addrs().is_ok_and(|mut found| found.next().is_some())
}

/// Builds the plan. Called after the client config has been validated.
pub(crate) fn plan(options: &Options, load: impl FnOnce(&str) -> Result<Properties, Stop>) -> Result<Plan, Stop> {
    let types = entity_types(options);
    let names = entity_names(options)?;
    let all = options.has("all");
    if options.has("describe") {
        return Ok(Plan { types, names, all, changes: None });
    }
    if types.len() != names.len() {
        return fail("An entity name must be specified for every entity type");
    }
    let mut set = match options.value("add-config-file").map_err(option_error)? {
        Some(file) => load(file)?.iter().map(|(k, v)| (k.to_owned(), v.to_owned())).collect(),
        None => Vec::new(),
    };
    if let Some(text) = options.value("add-config").map_err(option_error)? {
        for (key, value) in pairs(text).map_err(Stop::Failure)? {
            set.retain(|(known, _)| *known != key);
            set.push((key, value));
        }
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '$');
    if let Some((key, _)) = set.iter().find(|(key, _)| !key.chars().all(is_plain)) {
        return fail(format!("Invalid character found for config key: {key}"));
    }
    hash_map_order(&mut set, |(key, _)| key);
    let words = options.values("delete-config");
    let unset = words.iter().flat_map(|word| split_list(word));
    let unset = unset.map(|name| name.trim().to_owned()).collect();
    Ok(Plan { types, names, all, changes: Some(Changes { set, unset }) })
}

/// Splits `k1=v1,k2=[a,b]`: commas and equal signs inside brackets belong to the value.
fn pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut parts = split(text, ',');
    // Like Java's `split`, drop trailing empty parts.
    while parts.len() > 1 && parts.last().is_some_and(|part| part.is_empty()) {
        parts.pop();
    }
    let pair = |part: &str| {
        let halves = split(part, '=');
        let [key, value] = halves.as_slice() else {
            return Err("Invalid entity config: all configs to be added must be in the format \"key=val\" or  \"key=[val1,val2]\" to group values which contain commas.".to_owned());
        };
        Ok((key.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned()))
    };
    parts.into_iter().map(pair).collect()
}

/// Splits at each `separator` that is outside brackets, which means that the next bracket after it is not `]`.
fn split(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut from = 0;
    for (at, _) in text.match_indices(separator) {
        let rest = &text[at + separator.len_utf8()..];
        if !matches!(rest.find(['[', ']']).map(|next| rest.as_bytes()[next]), Some(b']')) {
            parts.push(&text[from..at]);
            from = at + separator.len_utf8();
        }
    }
    parts.push(&text[from..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(line: &str) -> Options {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        parse(OPTIONS, &words).unwrap()
    }

    fn error_message(line: &str) -> String {
        match validate_options(&options(line)) {
            Err(Stop::Failure(text) | Stop::Usage(text)) => text,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn option_validation_matches_kafka() {
        for (line, text) in [
            ("--topic t", "Command must include exactly one action: --describe, --alter"),
            (
                "--describe --topic t --add-config a=b",
                "Option \"[describe]\" can't be used with option \"[add-config]\"",
            ),
            ("--describe --topic t", "Either --bootstrap-server or --bootstrap-controller must be specified."),
            ("--describe --bootstrap-server a:1", "At least one entity type must be specified"),
            (
                "--describe --bootstrap-server a:1 --entity-type topics --entity-type topics",
                "Duplicate entity type(s) specified: topics",
            ),
            (
                "--describe --bootstrap-server a:1 --entity-type topics --entity-type users",
                "Only 'users' and 'clients' entity types may be specified together",
            ),
            (
                "--describe --bootstrap-server a:1 --broker x",
                "The entity name for brokers must be a valid integer broker id, but it is: x",
            ),
            (
                "--alter --bootstrap-server a:1 --entity-type topics --add-config a=b",
                "An entity name must be specified with --alter of topics",
            ),
            (
                "--alter --bootstrap-server a:1 --topic t",
                "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter",
            ),
        ] {
            assert_eq!(error_message(line), text, "{line}");
        }
    }

    #[test]
    fn entity_names_line_up_with_their_types() {
        let given = options(
            "--describe --bootstrap-server a:1 --entity-type users --entity-name u --entity-type clients --entity-default",
        );
        assert_eq!(entity_types(&given), ["users", "clients"]);
        assert_eq!(entity_names(&given).unwrap(), ["u", ""]);
        let shortcuts = options("--describe --bootstrap-server a:1 --user-defaults --client c");
        assert_eq!(
            (entity_types(&shortcuts), entity_names(&shortcuts).unwrap()),
            (vec!["clients".to_owned(), "users".to_owned()], vec!["c".to_owned(), String::new()])
        );
    }

    #[test]
    fn brackets_protect_commas_and_equal_signs() {
        let read = |text| pairs(text).map(|list| list.into_iter().map(|(k, v)| format!("{k}:{v}")).collect::<Vec<_>>());
        assert_eq!(read("a=1, b = [x,y],c=").unwrap(), ["a:1", "b:x,y", "c:"]);
        assert_eq!(
            read("SCRAM-SHA-256=[iterations=8192,password=p]").unwrap(),
            ["SCRAM-SHA-256:iterations=8192,password=p"]
        );
        assert!(read("a").is_err() && read("a=b=c").is_err());
    }
}
