//! Ties each row of the config table to code that reads it, or to the warning that it has no effect.
//!
//! The check is textual. Comments, tests, lists of names, validation and getters that nothing calls do not count as reads.

use std::fs;
use std::path::Path;

use logbus_config::{Scope, Setting, effect, table};

/// The code of a node.
const NODE: [&str; 9] = [
    "broker/node",
    "broker/state",
    "admin/embedded",
    "clients/client/node",
    "clients/client/node.rs",
    "cli/native/commands/broker.rs",
    "storage/tiering/rules.rs",
    "storage/segment_objects/config.rs",
    "storage/segment_objects/config",
];
/// The code to which a node passes its `ssl.*` and `sasl.*` settings. Other client configs only share a name.
const SECURITY: [&str; 2] = ["clients/client/security", "base/credentials"];
/// Files and directories that name configs without applying them.
const EXCLUDED: [&str; 7] = [
    "tests",
    "tests.rs",
    "testing.rs",
    "runtime/cluster/config_rules.rs",
    "config_rules/tiered.rs",
    "log_dirs/tiered.rs",
    "segment_objects/config/kafka.rs",
];
/// The files with getters.
const GETTERS: [&str; 3] = ["base/config/broker/getters.rs", "base/config/broker/listeners.rs", "base/config/topic.rs"];

/// Configs that take effect in a way that the search cannot follow, each with the file and the code that applies it.
const INDIRECT: [(&str, &str, &str); 8] = [
    ("broker.id", "base/config/broker.rs", "id(\"broker.id\")"),
    ("config.providers", "base/config/providers.rs", "\"config.providers\""),
    ("local.retention.bytes", "storage/tiering/rules.rs", "inherit(\"local.retention.bytes\""),
    ("local.retention.ms", "storage/tiering/rules.rs", "inherit(\"local.retention.ms\""),
    ("remote.copy.lag.bytes", "storage/tiering/rules.rs", "inherit(\"remote.copy.lag.bytes\""),
    ("remote.copy.lag.ms", "storage/tiering/rules.rs", "inherit(\"remote.copy.lag.ms\""),
    ("sasl.oauthbearer.assertion.claim.aud", "clients/client/security/oauth/grant.rs", "[\"aud\", \"iss\", \"sub\"]"),
    ("sasl.oauthbearer.assertion.claim.sub", "clients/client/security/oauth/grant.rs", "[\"aud\", \"iss\", \"sub\"]"),
];
/// A config that reaches an encoder which has only one level.
const READ_WITHOUT_EFFECT: &str = "compression.lz4.level";

#[test]
fn every_config_is_either_read_or_draws_a_warning() {
    let readers = Readers::of(&source(&NODE));
    let mut wrong = Vec::new();
    for scope in [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics] {
        for setting in table::all(scope) {
            let (name, value) = (setting.name, setting.default.unwrap_or_default());
            let warns = effect::when_dynamic(scope, name, value).is_some()
                && (scope != Scope::Broker || effect::in_file(name, value).is_some());
            match (readers.read(scope, name) && name != READ_WITHOUT_EFFECT, warns) {
                (false, false) => wrong.push(format!("{scope:?} {name} is never read: apply it, or mark it `ignored`")),
                (true, true) => wrong.push(format!("{scope:?} {name} is read, but marked `ignored` or `awaits`")),
                _ => {}
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn no_dynamic_config_is_read_only_from_the_file() {
    let node = source(&NODE);
    let lines: Vec<&str> = node.lines().filter(|line| !line.contains("broker.config.")).collect();
    let readers = Readers::of(&lines.join("\n"));
    let dynamic = table::all(Scope::Broker).filter(|row| effect::when_dynamic(Scope::Broker, row.name, "").is_none());
    let wrong: Vec<&str> = dynamic.map(|row| row.name).filter(|name| !readers.read(Scope::Broker, name)).collect();
    assert!(wrong.is_empty(), "read these from `broker.in_force`, or add them to STARTUP_ONLY: {wrong:?}");
}

#[test]
fn a_getter_counts_only_if_it_is_called() {
    for (scope, name, call) in [
        (Scope::Broker, "broker.rack", "config.rack()"),
        (Scope::Broker, "logbus.audit.file", "config.audit_file()"),
        (Scope::Topic, "flush.messages", "topic.flush_messages;"),
        (Scope::Broker, "log.flush.interval.messages", "topic.flush_messages;"),
    ] {
        assert_eq!(["", call].map(|code| Readers::of(code).read(scope, name)), [false, true], "{name}");
    }
}

/// The code that reads configs.
struct Readers {
    /// The node's code, and the getters that it reaches.
    node: String,
    security: String,
}

impl Readers {
    fn of(node: &str) -> Readers {
        // Every `BrokerConfig` parses its listeners, and every `TopicConfig` inherits values.
        let mut node = format!("{node}\n.read_listeners(\n.inherited(");
        let (mut uncalled, mut searched) = (getters(), 0);
        while searched < node.len() {
            let called: String =
                uncalled.extract_if(.., |(call, _)| node[searched..].contains(&**call)).map(|(_, body)| body).collect();
            searched = node.len();
            node.push_str(&called);
        }
        Readers { node, security: source(&SECURITY) }
    }

    fn read(&self, scope: Scope, name: &str) -> bool {
        if let Some((_, file, code)) = INDIRECT.iter().find(|(indirect, ..)| *indirect == name) {
            return source(&[file]).contains(code);
        }
        let quoted = format!("\"{name}\"");
        // A name at the start of a tuple is a config that the node sets on an internal topic.
        let is_written = |at: usize| scope == Scope::Topic && self.node[at + quoted.len()..].starts_with(',');
        let is_security = name.starts_with("ssl.") || name.starts_with("sasl.");
        self.node.match_indices(&quoted).any(|(at, _)| !is_written(at))
            || (is_security && self.security.contains(&quoted))
            || (scope == Scope::Broker && self.read_through_override(name))
    }

    /// Returns whether a broker config is the default or a bound of a topic or group config that is read.
    fn read_through_override(&self, name: &str) -> bool {
        let is_bounded = |row: &Setting| {
            let (protocol, suffix) = row.name.split_once('.').unwrap_or_default();
            let suffix = suffix.trim_start_matches("num.");
            ["min", "max"].iter().any(|end| name == format!("group.{protocol}.{end}.{suffix}"))
        };
        [Scope::Topic, Scope::Group].into_iter().any(|scope| {
            table::all(scope).any(|row| (row.synonym == Some(name) || is_bounded(row)) && self.read(scope, row.name))
        })
    }
}

/// Returns the text that calls each getter, and the getter's code.
fn getters() -> Vec<(String, String)> {
    let mut getters: Vec<(String, String)> = Vec::new();
    for line in source(&GETTERS).lines() {
        getters.extend(call_of(line).map(|call| (call, String::new())));
        if let Some((_, body)) = getters.last_mut() {
            body.extend([line, "\n"]);
        }
    }
    getters
}

/// Recognizes the first line of a function, a row of `getters!` or a field in `TopicConfig::new`.
fn call_of(line: &str) -> Option<String> {
    if let Some((_, signature)) = line.split_once("fn ") {
        let name = signature.split(['(', '<']).next()?;
        return Some(if name == "new" { "TopicConfig::new(".to_owned() } else { format!(".{name}(") });
    }
    let (name, rest) = line.trim_start().split_once(": ").filter(|(name, _)| !name.contains(' '))?;
    Some(if rest.contains(" = ") { format!(".{name}(") } else { format!("topic.{name}") })
}

/// Returns the code of files and directories under `src`, without comments and tests.
fn source(places: &[&str]) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut paths: Vec<_> = places.iter().map(|place| root.join(place)).collect();
    let mut all = String::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            let children = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
            paths.extend(children.filter(|child| !EXCLUDED.iter().any(|end| child.ends_with(end))));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(path).unwrap();
            let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
            all.extend(lines.filter(|line| !line.trim_start().starts_with("//")).flat_map(|line| [line, "\n"]));
        }
    }
    all
}
