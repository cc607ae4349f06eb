//! The countdown of a question on a terminal.

use std::process::Command;

use crate::support::harness::{Broker, command_result, logbus, logbus_bin};
use crate::support::terminal::Terminal;

#[test]
fn a_countdown_stops_at_a_key_and_leaves_the_next_line_of_a_script_alone() {
    const TEST: &str = "a_countdown_stops_at_a_key_and_leaves_the_next_line_of_a_script_alone";
    let broker = Broker::start();
    let command = |line: &str| logbus(line.split(' ').chain(["-b", &broker.bootstrap()]));
    assert!(command("topics create typed piped -p 1").output().unwrap().status.success());
    let Some(typed) = Terminal::of(TEST, &command("topics alter typed -p 2")) else { return };
    typed.wait_for_text("[y/N]");
    typed.type_text("n");

    let alter = command("topics alter piped -p 2");
    let mut script = Command::new("sh");
    script.args(["-c", r#"read first; "$@"; read next; echo "got $next""#, "sh"]).arg(logbus_bin());
    script.args(alter.get_args()).envs(alter.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let piped = Terminal::of(TEST, &script).unwrap();
    piped.type_text("start\nsecond line\n");
    assert!(piped.wait_for_text("got second line").contains("now has 2 partitions"));

    // The first countdown began earlier, so it is over too.
    typed.press("Enter");
    typed.wait_for_text("cancelled");
    assert!(command_result(command("topics describe typed").output().unwrap()).out.contains("1 partition "));
}
