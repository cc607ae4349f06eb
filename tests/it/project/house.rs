//! Architecture rules that the compiler cannot check. Dependencies between crates are in their manifests. Inline unit
//! tests are exempt.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The layers of the broker, and those that each may import.
const LAYERS: &[(&str, &[&str])] = &[("runtime", &[]), ("api", &["runtime"]), ("net", &["runtime", "api"])];

/// Words that must not appear in a crate, and the reason.
const FORBIDDEN: &[(&str, &[&str], &str)] = &[
    (
        "broker/state",
        &[
            "tokio::",
            "std::fs",
            "std::net",
            "std::thread",
            "SystemTime",
            "Instant::now",
            "TimestampMs::now",
            "TimestampMs::steady",
            "Uuid::random",
            "new_v4",
            "Mutex",
            "RwLock",
            "parking_lot",
            "tracing::",
        ],
        "state machines take time and ids as arguments and return their effects",
    ),
    (
        "storage/tiering",
        &["std::fs", "std::net", "std::thread", "SystemTime", "Instant::now", "TimestampMs::now", "Uuid::random"],
        "plans take time and ids as arguments",
    ),
    (
        "broker/sim",
        &[
            "tokio::",
            "std::fs",
            "std::net",
            "std::thread",
            "SystemTime",
            "Instant",
            "TimestampMs::now",
            "TimestampMs::steady",
            "Uuid::random",
            "HashMap",
            "HashSet",
        ],
        "the seed alone must determine a run",
    ),
    ("storage/log", &["tokio::", "TopicConfig", "BrokerConfig"], "the log is synchronous and knows no topics"),
    ("base/model", &["tokio::", "std::fs", "std::net", "tracing::"], "it holds plain values"),
    ("base/wire", &["tokio::", "std::fs", "std::net"], "codecs see bytes only"),
    ("base/config", &["tokio::", "std::fs", "std::net::Tcp"], "it parses text into typed values"),
];

/// Parts of names that macOS lacks, or that mean something else there.
const LINUX_NAMES: &str = "sendfile preadv2 pwritev2 copy_file_range fadvise fallocate sync_file_range syncfs statx \
    renameat_with O_TMPFILE O_DIRECT memfd_ eventfd epoll inotify pidfd prctl prlimit parent_process_death_signal \
    sched_setaffinity sysinfo timer_slack quickack tcp_user_timeout tcp_cork SendFlags SocketFlags pipe_with \
    os::linux setpriority setrlimit current_exe";
/// The same for text with literals.
const LINUX_TEXTS: [&str; 4] = ["\"/proc\"", "\"/proc/", "\"/sys/", "target_os = \"linux\""];

#[test]
fn only_the_platform_crate_uses_what_only_linux_has() {
    let is_test = |file: &Source| file.module.iter().any(|module| module == "tests");
    let mut wrong = Vec::new();
    for file in sources().iter().filter(|file| file.crate_dir != "base/platform" && !is_test(file)) {
        let found = linux_only(&fs::read_to_string(root().join(&file.path)).unwrap());
        wrong.extend(found.iter().map(|name| format!("{}: {name}", file.path.display())));
    }
    assert!(wrong.is_empty(), "move these to src/base/platform, and add a portable version:\n{}", wrong.join("\n"));
}

#[test]
fn linux_only_calls_and_files_are_found_outside_comments_and_tests() {
    let text = r#"
        // Uses sendfile, and not "/sys/block".
        fn f() { rustix::fs::fadvise(&file); read("/proc/self/stat"); print("statx"); }
        #[cfg(test)]
        mod tests { fn g() { pidfd_open(); read("/sys/fs"); } }
    "#;
    assert_eq!(linux_only(text), ["fadvise", "\"/proc/"]);
}

fn linux_only(text: &str) -> Vec<&'static str> {
    let code = production_code(text);
    let lines = text.lines().map(str::trim_start).take_while(|line| !line.starts_with("mod tests {"));
    let with_literals: String = lines.filter(|line| !line.starts_with("//")).collect();
    let names = LINUX_NAMES.split_whitespace().filter(|name| code.contains(name));
    names.chain(LINUX_TEXTS.into_iter().filter(|literal| with_literals.contains(literal))).collect()
}

#[test]
fn a_crate_depends_only_on_its_own_group_and_on_lower_ones() {
    let workspace = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let group_of = |line: &str| Some(line.split_once("\"src/")?.1.split(['/', '"']).next()?.to_owned());
    let groups: Vec<_> = workspace.lines().take_while(|line| *line != "]").filter_map(group_of).collect();
    let rank = |group: &str| groups.iter().position(|other| other == group).unwrap();
    let crate_dirs: BTreeSet<_> = sources().into_iter().map(|file| file.crate_dir).collect();
    for crate_dir in crate_dirs.iter().filter(|crate_dir| !crate_dir.is_empty()) {
        let manifest = fs::read_to_string(root().join("src").join(crate_dir).join("Cargo.toml")).unwrap();
        for package in manifest.lines().filter(|line| line.starts_with("logbus-")) {
            let declared = format!("{} = ", package.split(['.', ' ']).next().unwrap());
            let group = workspace.lines().find(|line| line.starts_with(&declared)).and_then(group_of).unwrap();
            assert!(rank(&group) <= rank(crate_dir.split('/').next().unwrap()), "src/{crate_dir} depends on {package}");
        }
    }
}

#[test]
fn layers_of_the_broker_import_only_layers_below_them() {
    let mut wrong = Vec::new();
    for file in sources().iter().filter(|file| file.crate_dir == "broker/node") {
        let Some((layer, below)) = LAYERS.iter().find(|(layer, _)| file.module.first().is_some_and(|m| m == layer))
        else {
            continue;
        };
        for path in imports(file) {
            let target =
                LAYERS.iter().map(|(layer, _)| *layer).find(|layer| path.first().is_some_and(|first| first == layer));
            if target.is_some_and(|target| target != *layer && !below.contains(&target)) {
                wrong.push(format!("{}: {layer} imports {}", file.path.display(), path.join("::")));
            }
        }
    }
    assert!(wrong.is_empty(), "imports that point up:\n{}", wrong.join("\n"));
}

#[test]
fn pure_crates_use_no_io_clock_or_randomness() {
    let mut wrong = Vec::new();
    // Config providers read the files that placeholders name. Nothing else in `config` may.
    let is_provider = |file: &Source| file.path.parent().is_some_and(|dir| dir.ends_with("config/providers"));
    for file in sources().into_iter().filter(|file| !is_provider(file)) {
        for (_, words, why) in FORBIDDEN.iter().filter(|(name, ..)| *name == file.crate_dir) {
            for word in words.iter().filter(|word| file.code.contains(**word)) {
                wrong.push(format!("{}: {} names {word}: {why}", file.path.display(), file.crate_dir));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Calls that can destroy the contents of a file or an object.
const DESTRUCTIVE: &str = "remove_file remove_dir fs::rename renameat unlink( unlinkat set_len( ftruncate .truncate(true) \
    File::create( fs::write( fs::copy( .delete_stream(";

/// The crates that hold a broker's records.
const STORE_RECORDS: [&str; 7] = [
    "storage/log",
    "storage/set_aside",
    "storage/tiering",
    "storage/segment_objects",
    "storage/remote_reader",
    "broker/state",
    "broker/node",
];

/// The files of the broker that may make such a call, and why that is safe.
const MAY_DESTROY: &[(&str, &str, &str)] = &[
    ("src/storage/log/files/atomic.rs", ".truncate(true)", "a temporary file"),
    ("src/storage/log/files/disk_failure.rs", "File::create(", "an empty marker"),
    ("src/storage/log/files/reserve.rs", "File::create(", "the reserve has no records"),
    ("src/storage/log/compaction/rewrite.rs", "File::create(", "`.cleaned` files, which no log has loaded"),
    ("src/storage/log/storage/checkpoint.rs", "File::create(", "a `.part` file"),
    ("src/broker/node/runtime/quorum/peers.rs", "File::create(", "a `.part` file"),
    ("src/broker/node/runtime/quorum/observer/local_log.rs", "File::create(", "a `.part` file"),
];

#[test]
fn the_broker_destroys_files_only_through_the_removal_crate() {
    let stores_records = |file: &&Source| STORE_RECORDS.contains(&file.crate_dir.as_str());
    let is_test =
        |file: &Source| file.module.iter().any(|module| module.ends_with("tests") || module == "flipped_bits");
    let mut found = BTreeSet::new();
    for file in sources().iter().filter(stores_records).filter(|file| !is_test(file)) {
        let calls = DESTRUCTIVE.split_whitespace().filter(|call| file.code.contains(call));
        found.extend(calls.map(|call| format!("{}: {call}", file.path.display())));
    }
    let allowed: BTreeSet<_> = MAY_DESTROY.iter().map(|(path, call, _)| format!("{path}: {call}")).collect();
    assert_eq!(found, allowed, "call logbus_removal instead, with the reason");
}

#[test]
fn every_rule_names_code_that_exists() {
    for crate_dir in FORBIDDEN.iter().map(|(crate_dir, ..)| crate_dir).chain(&STORE_RECORDS) {
        assert!(root().join("src").join(crate_dir).join("Cargo.toml").exists(), "src/{crate_dir} is not a crate");
    }
    // A ban on one of our own functions would never fire after a rename.
    let model: String =
        sources().into_iter().filter(|file| file.crate_dir == "base/model").map(|file| file.code).collect();
    let banned = FORBIDDEN.iter().flat_map(|(_, words, _)| words.iter()).filter_map(|word| word.split_once("::"));
    for (owner, function) in banned.filter(|(owner, _)| owner.starts_with(char::is_uppercase) && *owner != "Instant") {
        assert!(
            model.contains(&format!("impl {owner} {{")) && model.contains(&format!("fn {function}(")),
            "{owner}::{function}"
        );
    }
    for (layer, _) in LAYERS {
        assert!(root().join("src/broker/node").join(layer).is_dir(), "the broker has no layer {layer}");
    }
}

#[test]
fn partitions_replicas_and_replication_do_not_import_in_a_cycle() {
    let order = ["pending_maintenance", "log_dirs", "partition", "replicas", "replication"];
    let rank =
        |path: &[String]| order.iter().position(|name| path.len() > 1 && path[0] == "runtime" && path[1] == *name);
    for file in
        sources().iter().filter(|file| file.crate_dir == "broker/node" && !file.module.iter().any(|m| m == "tests"))
    {
        let Some(own) = rank(&file.module) else { continue };
        let upward = imports(file).into_iter().find(|path| rank(path).is_some_and(|other| other > own));
        assert_eq!(upward, None, "{}", file.path.display());
    }
}

#[test]
fn every_read_only_command_verifies_that_the_cluster_responded() {
    let commands: Vec<Source> = sources().into_iter().filter(|file| file.code.contains("connect: ConnectionArgs,")).collect();
    assert!(commands.len() > 40, "{}", commands.len());
    for file in commands {
        let (read_only, verified) =
            (file.code.matches(": Listing,\n").count(), file.code.matches(".verify_after(").count());
        assert_eq!(read_only, verified, "{} must call `ConnectionArgs::verify_after`", file.path.display());
    }
}

#[test]
fn the_import_parser_sees_groups_supers_and_paths_in_expressions() {
    let text = r#"
        //! crate::comment
        use crate::{runtime::Task, api::{state::Machine, net}, server};
        use super::super::net::Thing;
        fn f() { let x = crate::format::open("crate::net::no"); /* crate::net::no */ }
        #[cfg(test)]
        mod tests { use crate::net::Server; fn g() { "}" } }
        fn h() -> crate::api::Plan { 'a'; }
    "#;
    let file = Source {
        path: PathBuf::new(),
        crate_dir: String::new(),
        module: vec!["api".into(), "x".into()],
        code: production_code(text),
    };
    let paths: BTreeSet<String> = imports(&file).iter().map(|path| path.join("::")).collect();
    let expected =
        ["api::Plan", "api::net", "api::state::Machine", "format::open", "net::Thing", "runtime::Task", "server"];
    assert_eq!(paths.into_iter().collect::<Vec<_>>(), expected);
}

struct Source {
    path: PathBuf,
    /// The directory of its crate, relative to `src`.
    crate_dir: String,
    /// Path of the module in the crate.
    module: Vec<String>,
    /// The text without comments, literals and unit tests.
    code: String,
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn sources() -> Vec<Source> {
    fn visit(folder: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                visit(&path, found);
            } else if path.extension().is_some_and(|ext| ext == "rs") {
                found.push(path);
            }
        }
    }
    let src = root().join("src");
    let mut files = Vec::new();
    visit(&src, &mut files);
    files
        .into_iter()
        .map(|path| {
            let home = path.ancestors().find(|folder| folder.join("Cargo.toml").exists()).unwrap();
            let crate_dir =
                home.strip_prefix(&src).map_or_else(|_| String::new(), |crate_dir| crate_dir.display().to_string());
            let inside = path.strip_prefix(home).unwrap().with_extension("");
            let mut module: Vec<String> = inside.iter().map(|part| part.to_str().unwrap().to_owned()).collect();
            if module.last().is_some_and(|last| matches!(last.as_str(), "mod" | "lib")) {
                module.pop();
            }
            let code = production_code(&fs::read_to_string(&path).unwrap());
            Source { path: path.strip_prefix(root()).unwrap().to_owned(), crate_dir, module, code }
        })
        .collect()
}

/// Returns every path within its own crate that a file names, relative to the crate root.
fn imports(file: &Source) -> Vec<Vec<String>> {
    let mut paths = Vec::new();
    for (at, _) in file.code.match_indices("crate::") {
        if !file.code[..at].ends_with(is_word) {
            read_tree(&file.code[at + "crate::".len()..], Vec::new(), &mut paths);
        }
    }
    let mut rest = file.code.as_str();
    while let Some(at) = rest.find("super::") {
        let is_start = !rest[..at].ends_with(is_word) && !rest[..at].ends_with("::");
        rest = &rest[at..];
        let mut base = file.module.clone();
        while let Some(above) = rest.strip_prefix("super::") {
            rest = above;
            base.pop();
        }
        if is_start {
            read_tree(rest, base, &mut paths);
        }
    }
    paths
}

/// Reads `a::b`, `a::{b, c::d}` and the like. Returns the remaining text.
fn read_tree<'a>(text: &'a str, mut prefix: Vec<String>, paths: &mut Vec<Vec<String>>) -> &'a str {
    let mut text = text.trim_start();
    loop {
        if let Some(group) = text.strip_prefix('{') {
            let mut inside = group.trim_start();
            while !inside.is_empty() && !inside.starts_with('}') {
                let after = read_tree(inside, prefix.clone(), paths);
                let end = after.find([',', '}']).unwrap_or(after.len());
                inside = after[end..].trim_start_matches(',').trim_start();
            }
            return inside.strip_prefix('}').unwrap_or(inside);
        }
        let end = text.find(|c| !is_word(c)).unwrap_or(text.len());
        if end == 0 {
            break;
        }
        prefix.push(text[..end].to_owned());
        text = &text[end..];
        match text.strip_prefix("::") {
            Some(after) => text = after,
            None => break,
        }
    }
    paths.push(prefix);
    text
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the text without comments, literals and modules under `#[cfg(test)]`.
fn production_code(text: &str) -> String {
    let code = without_literals(text);
    let mut kept = String::with_capacity(code.len());
    let mut rest = code.as_str();
    while let Some(at) = rest.find("#[cfg(test)]") {
        kept.push_str(&rest[..at]);
        let after = &rest[at..];
        let open = after.find('{').unwrap_or(after.len());
        // `#[cfg(test)] use …;` ends before any brace.
        let end = match after.find(';') {
            Some(semicolon) if semicolon < open => semicolon + 1,
            _ => closing_brace(after, open),
        };
        rest = &after[end..];
    }
    kept.push_str(rest);
    kept
}

fn closing_brace(text: &str, open: usize) -> usize {
    let mut depth = 0usize;
    for (at, c) in text[open..].char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 1 => return open + at + 1,
            '}' => depth -= 1,
            _ => {}
        }
    }
    text.len()
}

fn without_literals(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        let raw = rest.strip_prefix('r').map(|tail| tail.len() - tail.trim_start_matches('#').len());
        if rest.starts_with("//") {
            rest = &rest[rest.find('\n').unwrap_or(rest.len())..];
        } else if rest.starts_with("/*") {
            rest = &rest[rest.find("*/").map_or(rest.len(), |end| end + 2)..];
        } else if let Some(hashes) = raw.filter(|&n| !out.ends_with(is_word) && rest[1 + n..].starts_with('"')) {
            let close = format!("\"{}", "#".repeat(hashes));
            let body = &rest[hashes + 2..];
            rest = &body[body.find(&close).map_or(body.len(), |end| end + close.len())..];
        } else if c == '"' {
            rest = &rest[string_end(rest)..];
        } else if let Some(length) = char_literal(rest) {
            rest = &rest[length..];
        } else {
            out.push(c);
            rest = &rest[c.len_utf8()..];
        }
    }
    out
}

fn string_end(text: &str) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            '\\' if !escaped => escaped = true,
            '"' if !escaped => return at + 1,
            _ => escaped = false,
        }
    }
    text.len()
}

/// Returns the length of the character literal at the start of `text`, or `None` for a lifetime or anything else.
fn char_literal(text: &str) -> Option<usize> {
    let body = text.strip_prefix('\'')?;
    if let Some(escape) = body.strip_prefix('\\') {
        let skipped = escape.chars().next()?.len_utf8();
        return Some(2 + skipped + escape[skipped..].find('\'')? + 1);
    }
    let length = body.chars().next()?.len_utf8();
    body[length..].starts_with('\'').then_some(length + 2)
}
