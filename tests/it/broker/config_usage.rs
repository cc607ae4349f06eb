//! Checks that every config is either read by the code or marked as having no effect.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use logbus::config::{Scope, Setting, table};

/// Crates in which configs take effect. The tools only display them.
const CRATES: [&str; 6] = ["config", "broker", "log", "client", "credentials", "admin/embedded"];

#[test]
fn every_config_is_read_or_marked_as_having_no_effect() {
    let code = code(|_| true);
    let getters = getters();
    let quoted: HashSet<&str> = code.split('"').collect();
    let called: HashSet<&str> = code.split('.').filter_map(|rest| Some(rest.split_once("()")?.0)).collect();
    let is_read = |scope: Scope, name: &str| {
        let getter = getters.iter().find(|(_, config_name)| scope == Scope::Broker && config_name == name);
        quoted.contains(name) || getter.is_some_and(|(getter, _)| called.contains(getter.as_str()))
    };
    let has_effect = |setting: &&Setting| !setting.ignored && setting.awaits.is_none();
    // A topic config falls back to its broker synonym if the topic does not override it.
    let synonyms: Vec<&str> = [Scope::Topic, Scope::Group]
        .into_iter()
        .flat_map(|scope| table::all(scope).filter(has_effect).filter(move |setting| is_read(scope, setting.name)))
        .filter_map(|setting| setting.synonym)
        .collect();
    // The limits of a group config are looked up by a name that is derived from its own.
    let limits: Vec<String> = table::all(Scope::Group)
        .filter(|setting| is_read(Scope::Group, setting.name))
        .filter_map(|setting| setting.name.split_once('.'))
        .flat_map(|(protocol, suffix)| ["min", "max"].map(|end| format!("group.{protocol}.{end}.{suffix}")))
        .collect();
    let mut unread = Vec::new();
    for scope in [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics] {
        for setting in table::all(scope).filter(has_effect) {
            if !is_read(scope, setting.name)
                && !synonyms.contains(&setting.name)
                && !limits.iter().any(|l| l == setting.name)
            {
                unread.push(setting.name);
            }
        }
    }
    assert!(
        unread.is_empty(),
        "never read: implement these configs, or mark them `ignored` or `awaits`:\n{}",
        unread.join("\n")
    );
}

#[test]
fn configs_marked_as_having_no_effect_are_never_read() {
    // These only list or validate names.
    let lists = [
        "client/known_configs.rs",
        "client/guard/data_loss.rs",
        "config/constraints.rs",
        "config/validate.rs",
        "broker/runtime/log_dirs/tiered.rs",
    ];
    let is_in = |path: &Path, places: &[&str]| places.iter().any(|place| path.starts_with(root().join(place)));
    let everywhere = code(|path| !is_in(path, &lists));
    // A broker passes its `ssl.*` and `sasl.*` settings to its own clients. Their other settings only share a name.
    let in_broker = code(|path| !is_in(path, &lists) && !is_in(path, &["client", "credentials"]));
    let getters = getters();
    let is_read = |scope: Scope, name: &str| {
        let code = if name.starts_with("ssl.") || name.starts_with("sasl.") { &everywhere } else { &in_broker };
        let getter = getters.iter().find(|(_, config_name)| scope == Scope::Broker && config_name == name);
        code.contains(&format!("\"{name}\""))
            || getter.is_some_and(|(getter, _)| code.contains(&format!(".{getter}()")))
    };
    let has_effect = |setting: &Setting| !setting.ignored && setting.awaits.is_none();
    let mut wrongly_marked = Vec::new();
    for scope in [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics] {
        for setting in table::all(scope).filter(|setting| is_read(scope, setting.name)) {
            let fallback = setting.synonym.and_then(|name| table::find(Scope::Broker, name));
            let marked = [Some(setting), fallback].into_iter().flatten().filter(|setting| !has_effect(setting));
            wrongly_marked.extend(marked.map(|setting| setting.name));
        }
    }
    assert!(wrongly_marked.is_empty(), "marked `ignored` or `awaits`, but read:\n{}", wrongly_marked.join("\n"));
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

/// Returns the source of those crates, without the config table, its typed getters, deprecated items and unit tests.
fn code(is_wanted: impl Fn(&Path) -> bool) -> String {
    let mut all = String::new();
    let mut folders: Vec<PathBuf> = CRATES.iter().map(|name| root().join(name)).collect();
    folders.push(root().join("cli/broker"));
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() && !path.ends_with("config/table") && !path.ends_with("tests") {
                folders.push(path);
            } else if path.extension().is_some_and(|ext| ext == "rs")
                && !path.ends_with("tests.rs")
                && !path.ends_with("compat.rs")
                && !path.ends_with("config/table.rs")
                && is_wanted(&path)
            {
                let text = fs::read_to_string(&path).unwrap();
                let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
                all.extend(text.lines().filter(|line| getter(line).is_none()).flat_map(|line| [line, "\n"]));
            }
        }
    }
    all
}

/// Returns the method name and config name of each typed getter of the broker config.
fn getters() -> Vec<(String, String)> {
    let text = fs::read_to_string(root().join("config/broker/getters.rs")).unwrap();
    text.lines().filter_map(getter).collect()
}

/// Parses a line of the form `    name: Type = kind("setting");`.
fn getter(line: &str) -> Option<(String, String)> {
    let (declared, read) = line.strip_prefix("    ")?.split_once(" = ")?;
    let (name, _) = declared.split_once(": ")?;
    let setting = read.strip_suffix("\");")?.split_once("(\"")?.1;
    (!name.contains(' ')).then(|| (name.to_owned(), setting.to_owned()))
}
