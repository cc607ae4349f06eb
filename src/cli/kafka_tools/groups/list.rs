//! `kafka-groups.sh` (`org.apache.kafka.tools.GroupsCommand`).

use std::io::{self, Write};

use crate::tool::{Grammar, Tool};
use logbus_kafka_common::cluster::{Failure, block_on, connect, warn_if_incomplete};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version, log4j};
use logbus_kafka_common::java::hash_map_order;
use logbus_kafka_common::report;
use logbus_ops::groups::{self, ListedGroup};

/// `kafka-groups`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-groups",
    classes: &["org.apache.kafka.tools.GroupsCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["groups"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    options::BOOTSTRAP_SERVER,
    options::COMMAND_CONFIG,
    Opt::flag("consumer", "List only consumer groups, including classic groups and groups that only store offsets."),
    Opt::required(
        "group-type",
        Type::String,
        "type",
        "List only groups of this type: classic, consumer, share or streams.",
    ),
    HELP,
    Opt::flag("list", "List the groups."),
    Opt::required("protocol", Type::String, "protocol", "List only groups that use this protocol."),
    Opt::flag("share", "List only share groups."),
    Opt::flag("streams", "List only streams groups."),
    VERSION,
];

const TYPES: [&str; 4] = ["Classic", "Consumer", "Share", "Streams"];
const ABOUT: &str = "This tool helps to list groups of all types.";

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    if !options.has("bootstrap-server") && !options.has("help") && !options.has("version") {
        return Err(Stop::Usage("Missing required option(s) [bootstrap-server]".to_owned()));
    }
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    if !options.has("list") {
        return Err(Stop::Usage("Command must include exactly one action: --list.".to_owned()));
    }
    let kind = match options.value("group-type").map_err(Stop::usage_option)? {
        None => None,
        Some(text) => match TYPES.iter().find(|kind| kind.eq_ignore_ascii_case(text)) {
            Some(kind) => Some(*kind),
            None => return Err(Stop::Failure("--group-type must be a valid group type.".to_owned())),
        },
    };
    forbid(&options, "consumer", &["group-type", "protocol", "share", "streams"])?;
    forbid(&options, "share", &["consumer", "group-type", "protocol", "streams"])?;
    forbid(&options, "streams", &["consumer", "group-type", "protocol", "share"])?;
    match block_on(async { Ok(list_groups(&options).await) })? {
        Ok(mut all) => {
            all.retain(|group| matches_filter(group, kind, &options));
            report::rows("groups", &all);
            print(&all, streams.out)?;
            let cluster = connect(&options).map_err(|failure| Stop::Failure(failure.message))?;
            block_on(warn_if_incomplete(&cluster, streams))
        }
        Err(failure) => {
            writeln!(streams.out, "Error while executing groups command : {}", failure.message)?;
            streams.out.flush()?;
            log4j("ERROR", failure, streams.err)?;
            Err(Stop::Exit(1))
        }
    }
}

async fn list_groups(options: &Options) -> Result<Vec<ListedGroup>, Failure> {
    let cluster = connect(options)?;
    let listed = groups::list_as_reported(&cluster, &[], &[])
        .await
        .map_err(|error| Failure::without_brokers(&error, "ListGroups"))?;
    let mut all = listed.whole().map_err(Failure::of_listing)?;
    hash_map_order(&mut all, |group| &group.group);
    // Brokers send group types in lower case, and Java capitalizes them. Brokers before 3.8 send none.
    for group in all.iter_mut().filter(|group| !group.kind.is_empty()) {
        let known = TYPES.iter().find(|kind| kind.eq_ignore_ascii_case(&group.kind));
        group.kind = (*known.unwrap_or(&"Unknown")).to_owned();
    }
    Ok(all)
}

fn matches_filter(group: &ListedGroup, kind: Option<&str>, options: &Options) -> bool {
    let is = |kind: &str| group.kind.eq_ignore_ascii_case(kind);
    let protocol = options.value("protocol").ok().flatten();
    let protocol_matches = protocol.is_none_or(|protocol| group.protocol_type == protocol);
    if let Some(kind) = kind {
        is(kind) && protocol_matches
    } else if protocol.is_some() {
        protocol_matches
    } else if options.has("consumer") {
        matches!(group.protocol_type.as_str(), "consumer" | "") || is("Consumer")
    } else if options.has("share") {
        is("Share")
    } else {
        !options.has("streams") || is("Streams")
    }
}

/// Prints three columns, each as wide as the widest cell in the table.
fn print(groups: &[ListedGroup], out: &mut dyn Write) -> io::Result<()> {
    let rows: Vec<[&str; 3]> =
        groups.iter().map(|g| [g.group.as_str(), g.kind.as_str(), g.protocol_type.as_str()]).collect();
    let width = rows.iter().flatten().map(|cell| cell.chars().count()).max().unwrap_or(0).max(20);
    writeln!(out, "{:width$} {:width$} {:width$}", "GROUP", "TYPE", "PROTOCOL")?;
    for [group, kind, protocol] in rows {
        writeln!(out, "{group:width$} {kind:width$} {protocol:width$} ")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(name: &str, kind: &str, protocol: &str) -> ListedGroup {
        ListedGroup {
            group: name.into(),
            kind: kind.into(),
            protocol_type: protocol.into(),
            state: "Stable".into(),
            coordinator: 1,
        }
    }

    #[test]
    fn consumer_filter_includes_both_protocols_and_simple_groups() {
        let groups = [
            group("new", "Consumer", "consumer"),
            group("old", "Classic", "consumer"),
            group("simple", "Classic", ""),
            group("connect", "Classic", "connect"),
            group("share", "Share", "share"),
        ];
        let wanted = |line: &str, kind: Option<&str>| -> Vec<String> {
            let options = parse(OPTIONS, &line.split_whitespace().map(str::to_owned).collect::<Vec<_>>()).unwrap();
            groups.iter().filter(|g| matches_filter(g, kind, &options)).map(|g| g.group.clone()).collect()
        };
        assert_eq!(wanted("--consumer", None), ["new", "old", "simple"]);
        assert_eq!(wanted("--share", None), ["share"]);
        assert_eq!(wanted("--protocol consumer", Some("Classic")), ["old"]);
        assert_eq!(wanted("--list", None).len(), 5);
    }

    #[test]
    fn all_columns_are_as_wide_as_the_widest_cell() {
        let mut out = Vec::new();
        print(&[group("a-group-with-a-long-name", "Share", "share")], &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert_eq!(
            text.lines().nth(1).unwrap(),
            "a-group-with-a-long-name Share                    share                    "
        );
        assert_eq!(
            text.lines().next().unwrap(),
            "GROUP                    TYPE                     PROTOCOL                "
        );
    }
}
