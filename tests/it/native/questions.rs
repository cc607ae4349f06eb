//! The countdown before a question on a terminal.

use std::process::Command;

use crate::support::harness::{Broker, command_result, logbus, logbus_bin};
use crate::support::terminal::Terminal;

fn command(broker: &Broker, line: &str) -> Command {
    logbus(line.split(' ').chain(["-b", &broker.bootstrap()]))
}

/// Runs a shell script on a terminal. `"$@"` in it adds a partition to a new topic.
fn alter_in_script(broker: &Broker, topic: &str, script: &str) -> Option<Terminal> {
    assert!(command(broker, &format!("topics create {topic} -p 1")).output().unwrap().status.success());
    let alter = command(broker, &format!("topics alter {topic} -p 2"));
    let mut shell = Command::new("sh");
    shell.args(["-c", script, "sh"]).arg(logbus_bin()).args(alter.get_args());
    shell.envs(alter.get_envs().filter_map(|(name, value)| Some((name, value?))));
    Terminal::of("the countdown before a question", &shell)
}

fn is_altered(broker: &Broker, topic: &str) -> bool {
    let described = command(broker, &format!("topics describe {topic}")).output().unwrap();
    command_result(described).out.contains("2 partitions")
}

#[test]
fn a_key_stops_the_countdown_and_the_next_line_of_a_script_does_not() {
    let broker = Broker::start();
    let Some(typed) = alter_in_script(&broker, "typed", r#""$@""#) else { return };
    assert!(!typed.wait_for_text("Press any key to stop").contains("[y/N]"));
    typed.press("Enter");
    typed.wait_for_text("[y/N]");

    let piped = alter_in_script(&broker, "piped", r#"read first; "$@"; read next; echo "got $next""#).unwrap();
    piped.type_text("start\nsecond line\n");
    assert!(piped.wait_for_text("got second line").contains("now has 2 partitions"));

    // The first countdown began earlier, so it would be over too.
    typed.press("Enter");
    typed.wait_for_text("cancelled");
    assert!(!is_altered(&broker, "typed"));
}

#[test]
fn an_answer_may_be_typed_during_the_countdown() {
    let broker = Broker::start();
    let Some(terminal) = alter_in_script(&broker, "t", r#""$@""#) else { return };
    terminal.wait_for_text("Press any key to stop");
    terminal.type_text("y");
    terminal.wait_for_text("[y/N] y");
    assert!(!is_altered(&broker, "t"));
    terminal.press("Enter");
    terminal.wait_for_text("now has 2 partitions");
}

#[test]
fn ctrl_c_interrupts_the_calling_script_and_restores_the_terminal() {
    let broker = Broker::start();
    let script = r#"mode=$(stty -g); trap 'test "$(stty -g)" = "$mode" && echo restored' INT; "$@"; read rest"#;
    let Some(terminal) = alter_in_script(&broker, "t", script) else { return };
    terminal.wait_for_text("Press any key to stop");
    terminal.press("C-c");
    terminal.wait_for_text("restored");
    assert!(!is_altered(&broker, "t"));
}
