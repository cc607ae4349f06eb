//! `logbus demo` shows the product, and leaves nothing behind.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::harness::{command_result, logbus, repository, wait_until};
use crate::support::terminal::Terminal;

/// Returns the command for a user whose home and temporary files are in `home`, and who has exported another cluster.
fn demo(home: &Path) -> Command {
    let mut command = logbus(["demo"]);
    command.env("TMPDIR", home).env("HOME", home).current_dir(home);
    command.env("LOGBUS_PROFILE", "production").env("LOGBUS_UNDO_DIR", home.join("undo"));
    command
}

/// Returns the files in `home`, and the command lines of the processes that name it.
fn leftovers(home: &Path) -> Vec<String> {
    let files = std::fs::read_dir(home).unwrap().map(|entry| entry.unwrap().path().display().to_string());
    let processes = command_result(Command::new("ps").args(["-A", "-ww", "-o", "args="]).output().unwrap()).out;
    let own = processes.lines().filter(|line| line.contains(home.to_str().unwrap()) && line.contains("logbus-demo-"));
    files.chain(own.map(str::to_owned)).collect()
}

#[test]
fn without_a_terminal_it_plays_the_incident_of_the_readme() {
    let home = tempfile::tempdir().unwrap();
    let played = command_result(demo(home.path()).output().unwrap());
    assert_eq!(played.code, 0, "{played:?}");

    // The demo uses free ports, and prints one frame of `top`.
    let commands = |text: &str| -> Vec<String> {
        let lines = text.lines().filter_map(|line| line.strip_prefix("$ "));
        let lines = lines.map(|line| line.trim_end_matches(" --base-port 9092").trim_end_matches(" --once"));
        lines.map(|line| line.split("=127.0.0.1").next().unwrap().to_owned()).collect()
    };
    assert_eq!(commands(&played.out), commands(&std::fs::read_to_string(repository().join("README.md")).unwrap()));
    for text in ["broker 3 is fenced", "the group will replay 60,000 records", "stopped node 1"] {
        assert!(played.out.contains(text), "{text}: {}", played.out);
    }
    assert_eq!(leftovers(home.path()), [""; 0]);
}

#[test]
fn a_signal_leaves_no_process_and_no_file() {
    let home = tempfile::tempdir().unwrap();
    let mut child = demo(home.path()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("logbus produce")));
    assert!(leftovers(home.path()).len() > 3);

    kill_process(Pid::from_child(&child), Signal::HUP).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert_eq!(leftovers(home.path()), [""; 0]);
}

#[test]
fn a_closed_pipe_leaves_no_process_and_no_file() {
    let home = tempfile::tempdir().unwrap();
    let mut child = demo(home.path()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("logbus topics create")));
    drop(lines);

    assert_eq!(child.wait().unwrap().code(), Some(0));
    assert_eq!(leftovers(home.path()), [""; 0]);
}

#[test]
fn on_a_terminal_the_banner_leads_through_a_skip() {
    let home = tempfile::tempdir().unwrap();
    let Some(terminal) = Terminal::of("the demo on a terminal", &demo(home.path())) else { return };
    terminal.wait_for_text("Console: http://127.0.0.1:");

    terminal.wait_for_text("The group billing has stopped. Press Enter to see why.");
    terminal.press("Enter");
    terminal.wait_for_text(r#""cents":19,99"#);
    confirm(&terminal, "x", "would first remove 1 member");
    terminal.wait_for_text("The incident is over.");

    terminal.press("C-c");
    assert!(wait_until(|| leftovers(home.path()).is_empty()), "{:?}", leftovers(home.path()));
}

#[test]
fn sigkill_leaves_no_process_and_no_file() {
    let home = tempfile::tempdir().unwrap();
    let Some(terminal) = Terminal::of("the demo on a terminal", &demo(home.path())) else { return };
    terminal.wait_for_text("Console: http://127.0.0.1:");
    assert!(leftovers(home.path()).len() > 3);

    kill_process(terminal.pid(), Signal::KILL).unwrap();
    assert!(wait_until(|| leftovers(home.path()).is_empty()), "{:?}", leftovers(home.path()));
}

/// Presses the key of a change, checks its preview, and runs it. Like a user, it presses the key until the preview opens.
/// The consumer may still be committing, or a poll may briefly show no problem or another one.
fn confirm(terminal: &Terminal, key: &str, previewed: &str) {
    let has_preview = wait_until(|| {
        let screen = terminal.text();
        if screen.contains("nothing will be changed") {
            terminal.press("Enter");
            assert!(wait_until(|| !terminal.text().contains("nothing will be changed")));
        } else if !screen.contains("press y to confirm") {
            terminal.press(key);
        }
        screen.contains("press y to confirm")
    });
    assert!(has_preview && terminal.text().contains(previewed), "{}", terminal.text());

    terminal.press("y");
    terminal.wait_for_change();
}

mod incidents {
    use super::*;

    /// Ends the demo's first problem, causes an incident, and ends that too.
    fn play(key: &str, diagnosis: &str, fix: &str) {
        let home = tempfile::tempdir().unwrap();
        let Some(terminal) = Terminal::of("an incident of the demo", &demo(home.path())) else { return };
        terminal.wait_for_text("The group billing has stopped.");
        confirm(&terminal, "x", "would skip 1 record");
        terminal.wait_for_text("The incident is over.");

        terminal.type_text(&format!("i{key}"));
        let is_diagnosed = wait_until(|| {
            let is_open = terminal.text().contains(diagnosis);
            terminal.type_text("1");
            terminal.press("Enter");
            is_open
        });
        assert!(is_diagnosed, "{}", terminal.text());

        confirm(&terminal, "x", fix);
        terminal.wait_for_text("The incident is over.");

        terminal.press("C-c");
        assert!(wait_until(|| leftovers(home.path()).is_empty()), "{:?}", leftovers(home.path()));
    }

    #[test]
    fn a_crashed_broker_is_diagnosed_and_drained() {
        play("b", "Press x to preview moving", "logbus brokers drain 4");
    }

    #[test]
    fn an_open_transaction_is_diagnosed_and_aborted() {
        play("t", "Press x to abort it", "would terminate the transaction of refunds");
    }

    #[test]
    fn the_first_bad_record_is_still_named_after_a_minute() {
        let home = tempfile::tempdir().unwrap();
        let Some(terminal) = Terminal::of("the demo's first problem", &demo(home.path())) else { return };
        terminal.wait_for_text("The group billing has stopped.");

        // The record is 90 seconds old at the start.
        terminal.wait_for_text("lag time 2m");
        let screen = terminal.wait_for_any_text(&["lag time 2m3", "lag time 2m4", "lag time 2m5"]);
        assert!(screen.contains("does not get past offset"), "{screen}");

        terminal.press("C-c");
        assert!(wait_until(|| leftovers(home.path()).is_empty()), "{:?}", leftovers(home.path()));
    }

    #[test]
    fn another_bad_record_is_diagnosed_and_skipped() {
        play("r", "reason=blocking-record", "would skip 1 record");
    }
}
