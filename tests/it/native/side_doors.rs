//! Walks the command tree to show that every change passes the runner, and every address the resolver.

use std::path::Path;
use std::process::{Command, Stdio};

use super::exit_codes::{Row, TABLE};
use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus, run_with_stdin};
use crate::support::mock_connect::MockConnect;

/// Only the runner words a refusal like this. The client's own guard names a request instead.
const RUNNER_REFUSAL: &str = "the profile is read-only, and this action modifies the cluster";

/// The commands with `--dry-run` that this test cannot lead to the runner's refusal.
const EXEMPT: [&str; 10] = [
    // These write records for as long as they run, so there is no state to compare. The client refuses them.
    "backup restore",
    "copy",
    "failover",
    "recover",
    "redrive",
    // This needs a second cluster to reach the runner.
    "failback",
    // These change local files, or run the user's command.
    "dump-log",
    "brokers restart",
    // These are sequences of the actions below, and need a second broker or a fault to reach one.
    "brokers decommission",
    "runbook",
];

/// Arguments that lead to a change, where those of the table do not. `@` is the directory of the files.
const CHANGING_ARGS: &[(&str, &str)] = &[
    ("apply", "-f @topics.yaml"),
    ("brokers throttle", "--rate 1MB"),
    ("connect offsets", "c --reset"),
    ("quorum add", "--config @controller.properties"),
    ("schemas compatibility", "s --set NONE"),
    ("schemas import", "-f @s.json"),
    ("schemas mode", "s --set READONLY"),
    ("schemas register", "other -f @s.avsc"),
    ("topics create", "other"),
    ("undo", "last"),
];

fn find<'a>(root: &'a clap::Command, path: &str) -> &'a clap::Command {
    path.split(' ').fold(root, |command, name| command.find_subcommand(name).unwrap())
}

fn has(command: &clap::Command, long: &str) -> bool {
    command.get_arguments().any(|arg| arg.get_long() == Some(long))
}

fn command(home: &Path, line: &str) -> Command {
    let mut command = logbus(line.split_whitespace());
    command.env("XDG_CONFIG_HOME", home).stdin(Stdio::null());
    command
}

#[track_caller]
fn done(home: &Path, line: &str) -> String {
    let result = command_result(command(home, line).output().unwrap());
    assert_eq!(result.code, 0, "{line}: {}", result.err);
    result.out
}

/// Returns the lines whose output lacks `expected`, each with that output.
fn lacking(home: &Path, profile: &str, lines: &[String], expected: &str) -> Vec<String> {
    let check = |line: &String| {
        let CommandResult { out, err, .. } =
            command_result(command(home, line).env("LOGBUS_PROFILE", profile).output().unwrap());
        (!err.contains(expected) && !out.contains(expected)).then(|| format!("logbus {line}\n{out}{err}"))
    };
    let check_together = |some: &[String]| {
        std::thread::scope(|scope| {
            let running = Vec::from_iter(some.iter().map(|line| scope.spawn(|| check(line))));
            Vec::from_iter(running.into_iter().filter_map(|thread| thread.join().unwrap()))
        })
    };
    lines.chunks(8).flat_map(check_together).collect()
}

fn write_files(home: &Path) {
    let controller = "node.id=7\nprocess.roles=controller\ncontroller.listener.names=C\nlisteners=C://127.0.0.1:1\n\
                      controller.quorum.bootstrap.servers=127.0.0.1:1\n";
    for (name, text) in [
        ("s.avsc", r#""string""#),
        ("topics.yaml", "topics: {other: {partitions: 1}}"),
        ("controller.properties", &format!("{controller}log.dirs={}/controller", home.display())),
    ] {
        std::fs::write(home.join(name), text).unwrap();
    }
}

/// Exports the subject `s` under another name, so that an import has something to do.
fn write_export(home: &Path, export: &str) {
    std::fs::write(home.join("s.json"), export.replace(r#""s""#, r#""imported""#)).unwrap();
}

fn args(row: &Row, home: &Path) -> String {
    let args = CHANGING_ARGS.iter().find(|(name, _)| *name == row.command).map_or(row.args, |(_, args)| args);
    args.replace("-f s.avsc", "-f @s.avsc").replace('@', &format!("{}/", home.display()))
}

#[test]
fn every_change_passes_the_runner() {
    let (broker, connect, home) = (Broker::start(), MockConnect::start(), tempfile::tempdir().unwrap());
    let (home, servers) = (home.path(), broker.bootstrap());
    write_files(home);
    connect.add_sink("c", &[]);
    let services = format!("--schema-registry {} --connect-url {}", broker.admin(), connect.url());
    done(home, &format!("profiles create open -b {servers} {services}"));
    done(home, &format!("profiles create locked -b {servers} {services} --read-only"));
    done(home, "topics create clicks -p 6 -C open");
    assert_eq!(run_with_stdin(&mut logbus(["produce", "clicks", "-b", &servers]), "a\n").code, 0);
    done(home, "groups reset-offsets readers --topic clicks --to-latest --create --execute -C open");
    done(home, &format!("schemas register s -f {}/s.avsc -C open", home.display()));
    write_export(home, &done(home, "schemas export -C open"));
    let (config, id) = (home.join("controller.properties"), done(home, "cluster id -C open"));
    done(home, &format!("storage format --config {} --cluster-id {id} --no-initial-controllers", config.display()));

    let root = logbus_cli::command();
    let line = |row: &Row| {
        let (command, args) = (find(&root, row.command), args(row, home));
        let execute = if has(command, "execute") && !args.contains("--yes") { "--execute" } else { "" };
        let is_exempt = EXEMPT.iter().any(|name| row.command.starts_with(name));
        (has(command, "dry-run") && has(command, "profile") && !is_exempt)
            .then(|| format!("{} {args} {execute}", row.command))
    };
    let lines = Vec::from_iter(TABLE.iter().filter_map(line));
    assert!(lines.len() > 45, "{lines:?}");
    let wrong = lacking(home, "locked", &lines, RUNNER_REFUSAL);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_address_passes_the_resolver() {
    let home = tempfile::tempdir().unwrap();
    let (home, tunnel, local) = (home.path(), free_port(), format!("127.0.0.1:{}", free_port()));
    done(home, &format!("profiles create far -b {local} --proxy socks5h://127.0.0.1:{tunnel}"));
    write_files(home);
    write_export(home, r#"{"format": 1, "subjects": {}}"#);

    let line = |row: &Row| {
        let address = match row.command.split(' ').next() {
            Some("schemas") => format!("--schema-registry http://{local}"),
            Some("connect") => format!("--connect-url http://{local}"),
            _ if row.cluster => format!("-b {local}"),
            _ => return None,
        };
        Some(format!("{} {} {address} --timeout 1s", row.command, args(row, home)))
    };
    let wrong = lacking(home, "far", &Vec::from_iter(TABLE.iter().filter_map(line)), "is not this machine: ");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
