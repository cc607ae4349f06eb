//! Checks that the committed completions and man pages match the command table, and that the README's example runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::support::harness::{logbus_bin, repository, skip_privileged};

#[test]
fn completions_and_man_pages_are_up_to_date() {
    let update = std::env::var_os("UPDATE_GOLDEN").is_some();
    let mut expected = BTreeSet::new();
    for (path, text) in logbus_cli::docs::generated().unwrap() {
        let file = repository().join(&path);
        if update {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, &text).unwrap();
        }
        let committed = fs::read_to_string(&file).unwrap_or_default();
        assert!(committed == text, "{} is stale: run UPDATE_GOLDEN=1 cargo test --test it docs", path.display());
        expected.insert(path);
    }
    for folder in ["completions", "man/man1"] {
        for entry in fs::read_dir(repository().join(folder)).unwrap() {
            let path = PathBuf::from(folder).join(entry.unwrap().file_name());
            if update && !expected.contains(&path) {
                fs::remove_file(repository().join(&path)).unwrap();
            } else {
                assert!(expected.contains(&path), "{} belongs to no command: remove it", path.display());
            }
        }
    }
}

/// Returns the files with one of the extensions below a folder of the repository.
fn files_below(folder: &str, extensions: &[&str]) -> Vec<PathBuf> {
    let (mut folders, mut files) = (vec![repository().join(folder)], Vec::new());
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else if extensions.iter().any(|extension| path.extension().is_some_and(|own| own == *extension)) {
                files.push(path);
            }
        }
    }
    files
}

/// Returns the anchors that GitHub gives to a page's headings.
fn anchors(page: &str) -> Vec<String> {
    let headings = page.lines().filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());
    let is_kept = |c: &char| c.is_alphanumeric() || " -_".contains(*c);
    headings.map(|text| text.to_lowercase().chars().filter(is_kept).collect::<String>().replace(' ', "-")).collect()
}

#[test]
fn every_link_in_the_manual_leads_to_a_file_and_a_heading() {
    let mut pages = files_below("docs", &["md"]);
    pages.extend(
        ["README", "ARCHITECTURE", "CONTRIBUTING", "CHANGELOG"].map(|name| repository().join(format!("{name}.md"))),
    );
    let mut broken = Vec::new();
    for page in &pages {
        let text: String = fs::read_to_string(page).unwrap().split("```").step_by(2).collect();
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains([':', ' '])) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_anchor = || anchors(&fs::read_to_string(&target).unwrap()).iter().any(|own| own == anchor);
            if !target.exists() || !(anchor.is_empty() || has_anchor()) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn every_page_that_a_message_or_comment_names_exists() {
    let mut broken = Vec::new();
    for file in [files_below("src", &["rs", "js"]), files_below("packaging", &["yaml", "properties"])].concat() {
        let text = fs::read_to_string(&file).unwrap();
        let words =
            text.split(|c: char| !c.is_alphanumeric() && !"/-_.".contains(c)).map(|word| word.trim_end_matches('.'));
        let pages = words.filter(|word| word.starts_with("docs/") && word.ends_with(".md"));
        broken.extend(
            pages.filter(|page| !repository().join(page).exists()).map(|page| format!("{}: {page}", file.display())),
        );
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn readme_example_runs_as_written() {
    let script = repository().join("scripts/pictures.py");
    let ran = Command::new(repository().join("scripts/python"))
        .arg(script)
        .arg(logbus_bin())
        .arg("--check")
        .output()
        .unwrap();
    if ran.status.code() == Some(77) {
        return skip_privileged("the example of the README", "cannot create namespaces");
    }
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}
