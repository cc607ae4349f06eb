//! The consent to a change that cannot be undone: an answer on a terminal, or `--execute`.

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
    Terminal::of("the question before a change", &shell)
}

fn is_altered(broker: &Broker, topic: &str) -> bool {
    let described = command(broker, &format!("topics describe {topic}")).output().unwrap();
    command_result(described).out.contains("2 partitions")
}

#[test]
fn only_a_yes_on_a_terminal_makes_a_permanent_change() {
    let broker = Broker::start();
    for (topic, answer, result) in [("empty", "\n", "cancelled"), ("yes", "y\n", "now has 2 partitions")] {
        let Some(terminal) = alter_in_script(&broker, topic, r#""$@""#) else { return };
        terminal.wait_for_text("[y/N]");
        assert!(!is_altered(&broker, topic));

        terminal.type_text(answer);
        terminal.wait_for_text(result);
        assert_eq!(is_altered(&broker, topic), topic == "yes");
    }
}

#[test]
fn a_command_that_cannot_ask_refuses_and_names_the_option() {
    let broker = Broker::start();
    for (topic, script) in [("piped", r#"true | "$@""#), ("background", r#"set -m; "$@" & wait $!"#)] {
        let script = format!(r#"{script}; echo "exit code $?""#);
        let Some(terminal) = alter_in_script(&broker, topic, &script) else { return };
        assert!(terminal.wait_for_text("exit code 1").contains("--execute"));
        assert!(!is_altered(&broker, topic));
    }
}
