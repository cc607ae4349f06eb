//! Checks that the files that name a version agree with `Cargo.toml`.

use std::fs;

use crate::support::harness::repository;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn read(path: &str) -> String {
    fs::read_to_string(repository().join(path)).unwrap_or_else(|e| panic!("{path}: {e}"))
}

/// Returns the changelog's versions, newest first, each with its commit or `unreleased`.
fn changelog() -> Vec<(String, String)> {
    let parse = |heading: &str| {
        let parts = heading.strip_suffix(')').and_then(|heading| heading.split_once(" ("));
        let (version, commit) = parts.unwrap_or_else(|| panic!("CHANGELOG.md: {heading:?} is not `VERSION (COMMIT)`"));
        (version.to_owned(), commit.to_owned())
    };
    read("CHANGELOG.md").lines().filter_map(|line| line.strip_prefix("## ")).map(parse).collect()
}

#[test]
fn the_changelog_starts_with_the_version_in_the_manifest() {
    let versions = changelog();
    // A commit cannot name itself, so a heading with a commit means that the manifest must move on.
    assert_eq!(versions[0], (VERSION.to_owned(), "unreleased".to_owned()));
    let numbers = |version: &str| version.split('.').map(|part| part.parse().unwrap()).collect::<Vec<u32>>();
    for pair in versions.windows(2) {
        let ((newer, _), (older, commit)) = (&pair[0], &pair[1]);
        assert!(numbers(newer) > numbers(older), "CHANGELOG.md lists {newer} above {older}");
        assert!(commit.chars().all(|c| c.is_ascii_hexdigit()), "release {older} has no commit");
    }
}

#[test]
fn every_version_has_upgrade_steps() {
    let pages = read("docs/upgrading.md") + &read("docs/upgrading-older.md");
    for pair in changelog().windows(2) {
        let heading = format!("## From {} to {}", pair[1].0, pair[0].0);
        assert!(pages.lines().any(|line| line == heading), "docs/upgrading.md has no section {heading:?}");
    }
}

#[test]
fn the_kubernetes_manifests_use_the_image_of_this_version() {
    for path in ["packaging/kubernetes/admin.yaml", "packaging/kubernetes/cluster.yaml"] {
        let text = read(path);
        let tags: Vec<&str> = text.lines().filter_map(|line| line.trim().strip_prefix("image: logbus:")).collect();
        assert!(!tags.is_empty() && tags.iter().all(|tag| *tag == VERSION), "{path} uses the tags {tags:?}");
    }
}
