//! Only `platform` uses what only Linux has.

use std::fs;

use super::source::{Source, production_code, root, sources};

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
