//! The command list of `logbus --help`, grouped under headings. clap has headings only for options.

use std::fmt::Write as _;

use clap::Command;

const GROUPS: &[(&str, &[&str])] = &[
    ("Everyday commands", &["topics", "groups", "lag", "consume", "produce", "top", "undo"]),
    (
        "Diagnosis (start with health, whose findings name the next step)",
        &["health", "explain", "isr", "clients", "doctor", "runbook"],
    ),
    ("Monitoring", &["admin", "mcp", "wait", "report", "metrics"]),
    ("Records, schemas and transactions", &["sql", "offsets", "schemas", "connect", "transactions", "producers"]),
    ("Copies and backups", &["copy", "redrive", "backup", "failover", "recover", "failback"]),
    ("Cluster administration", &["cluster", "brokers", "partitions", "quorum", "features", "migrate"]),
    ("Configuration", &["configs", "quotas", "export", "plan", "apply"]),
    ("Security", &["acls", "users", "tokens"]),
    ("Running a broker and reading its files", &["broker", "storage", "dump-log", "metadata", "bench"]),
    ("Setup", &["demo", "profiles", "links", "completions", "man"]),
];

const FOOTER: &str = "\
Run `logbus COMMAND --help` for a command's options and examples.
`logbus help options` explains the connection and output options.
Kafka's tools work under their own names, as in `logbus kafka-topics --list`.";

/// Replaces the flat command list in the help of `root`.
pub(crate) fn with_grouped_commands(root: Command) -> Command {
    let styles = root.get_styles();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut list = String::new();
    for (heading, names) in GROUPS {
        let _ = writeln!(list, "{header}{heading}:{header:#}");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(list, "  {literal}{:width$}{literal:#}  {about}", command.get_name());
        }
        list.push('\n');
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}{header}Options:{header:#}\n{{options}}\n\n{FOOTER}\n"
    );
    root.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_under_exactly_one_heading() {
        let root = crate::app::command();
        let mut commands: Vec<&str> =
            root.get_subcommands().filter(|c| !c.is_hide_set()).map(Command::get_name).collect();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
    }

    #[test]
    fn the_overview_fits_80_columns() {
        let help = crate::app::command().render_help().to_string();
        assert_eq!(help.lines().find(|line| line.chars().count() > 80), None);
    }
}
