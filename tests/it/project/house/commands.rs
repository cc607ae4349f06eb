//! Rules for the native commands.

use std::fs;

use super::source::{Source, root, sources};

#[test]
fn every_read_only_command_verifies_that_the_cluster_responded() {
    let commands: Vec<Source> =
        sources().into_iter().filter(|file| file.code.contains("connect: ConnectionArgs,")).collect();
    assert!(commands.len() > 40, "{}", commands.len());
    // The verdict of `can-restart` is made from the same evidence.
    for file in commands.iter().filter(|file| !file.path.ends_with("can_restart.rs")) {
        let (read_only, verified) =
            (file.code.matches(": Listing,\n").count(), file.code.matches(".read(self.connect.clone(),").count());
        assert_eq!(read_only, verified, "{} must call `Reporter::read`", file.path.display());
    }
}

#[test]
fn the_kinds_of_documents_are_lowercase_with_hyphens() {
    let mut kinds = Vec::new();
    for file in sources().iter().filter(|file| file.crate_dir == "cli/native") {
        let text = fs::read_to_string(root().join(&file.path)).unwrap();
        for call in [".show(", ".show_pages(", ".render(", ".document(", "print_json("] {
            let literals = text.split(call).skip(1).filter_map(|arguments| arguments.trim_start().strip_prefix('"'));
            kinds.extend(literals.map(|literal| literal.split_once('"').unwrap().0.to_owned()));
        }
    }
    assert!(kinds.len() > 100, "{}", kinds.len());

    kinds.retain(|kind| !kind.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'));
    // The manual shows this kind for `kafka-transactions`, whose document `transactions find-hanging` shares.
    assert_eq!(kinds, ["hanging_transactions"]);
}
