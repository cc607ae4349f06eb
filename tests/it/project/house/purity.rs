//! Pure crates use no I/O, clock or randomness.

use super::source::{Source, root, sources};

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
    (
        "tools/planner",
        &["tokio::", "std::net", "SystemTime", "Instant", "HashMap", "HashSet"],
        "the snapshot alone must determine a plan",
    ),
    ("storage/log", &["tokio::", "TopicConfig", "BrokerConfig"], "the log is synchronous and knows no topics"),
    ("base/model", &["tokio::", "std::fs", "std::net", "tracing::"], "it holds plain values"),
    ("base/wire", &["tokio::", "std::fs", "std::net"], "codecs see bytes only"),
    ("base/config", &["tokio::", "std::fs", "std::net::Tcp"], "it parses text into typed values"),
];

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

#[test]
fn every_rule_names_code_that_exists() {
    for crate_dir in FORBIDDEN.iter().map(|(crate_dir, ..)| crate_dir) {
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
}
