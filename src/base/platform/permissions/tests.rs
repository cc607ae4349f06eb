//! The umask is shared by all threads, so `tests/it/native/private_files.rs` tests it in processes of their own.

use std::os::unix::fs::symlink;

use super::*;

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o7777
}

/// Creates a file, or a directory if the name ends with a slash.
fn make(root: &Path, name: &str, mode: u32) {
    let path = root.join(name);
    if name.ends_with('/') { fs::create_dir(&path) } else { fs::write(&path, "old content") }.unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// Closes a directory with the mode `top`, some data and the directory `other`. Returns the modes of these four.
fn modes_after_closing(top: u32, other: &str) -> [u32; 4] {
    let root = tempfile::tempdir().unwrap();
    let entries = [("top/", top), ("top/data-0/", 0o755), ("top/data.file", 0o644), (other, 0o755)];
    for (name, mode) in entries {
        make(root.path(), name, mode);
    }

    close_directory(&root.path().join("top"), &|name, _| name.starts_with("data")).unwrap();
    entries.map(|(name, _)| mode(&root.path().join(name)))
}

#[test]
fn a_directory_is_closed_at_the_top_and_keeps_its_group_and_setgid_bits() {
    assert_eq!(modes_after_closing(0o2775, "top/lost+found/"), [0o2770, 0o755, 0o644, 0o755]);
}

#[test]
fn a_shared_directory_stays_open_and_only_the_data_in_it_is_closed() {
    assert_eq!(modes_after_closing(0o1777, "top/.other/"), [0o1777, 0o750, 0o640, 0o755]);
    assert_eq!(modes_after_closing(0o755, "top/www/"), [0o755, 0o750, 0o640, 0o755]);
}

#[test]
fn a_link_in_a_shared_directory_is_not_followed() {
    let root = tempfile::tempdir().unwrap();
    make(root.path(), "top/", 0o1777);
    make(root.path(), "target", 0o644);
    symlink("../target", root.path().join("top/data")).unwrap();

    close_directory(&root.path().join("top"), &|_, _| true).unwrap();
    assert_eq!(mode(&root.path().join("target")), 0o644);
}

#[test]
fn an_overwritten_file_is_closed_unless_its_owner_has_already_chosen_its_readers() {
    let root = tempfile::tempdir().unwrap();
    for (before, after) in [(0o644, 0o600), (0o666, 0o600), (0o660, 0o660)] {
        make(root.path(), "file", before);
        let path = root.path().join("file");
        write_private(&path, "new").unwrap();
        assert_eq!((mode(&path), fs::read_to_string(&path).unwrap()), (after, "new".to_owned()));
    }
}
