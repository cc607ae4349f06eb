//! Rules for the native commands.

use super::source::{Source, sources};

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
