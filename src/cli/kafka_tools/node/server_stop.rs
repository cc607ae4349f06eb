//! `kafka-server-stop.sh`: signals the current user's brokers on this machine.

use crate::tool::{Grammar, Tool};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::report;
use logbus_machine::local_brokers::{self, LocalBroker};

/// `kafka-server-stop`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-server-stop",
    classes: &[],
    grammar: Grammar::None,
    kinds: &["actions"],
    lines: false,
    offline: true,
    run,
};

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let name = std::env::var("SIGNAL").ok().filter(|name| !name.is_empty()).unwrap_or_else(|| "TERM".to_owned());
    let filter = BrokerFilter::parse(args);
    if filter.node_id.is_some() && filter.process_role.is_some() {
        writeln!(
            streams.out,
            "When both node-id and process-role are provided, the value for node-id will take precedence"
        )?;
    }
    let running = local_brokers::find_running()
        .map_err(|error| Stop::Failure(format!("cannot list the running processes: {error}")))?;
    report::set_kind(report::ACTIONS);
    if running.is_empty() {
        report::missing("No kafka server to stop");
        writeln!(streams.out, "No kafka server to stop")?;
        return Err(Stop::Exit(1));
    }
    let Some(signal) = local_brokers::signal(&name) else {
        return Err(Stop::Failure(format!("kill: {name}: invalid signal specification")));
    };
    let mut matched = false;
    let mut failed = false;
    let mut unknown = false;
    for broker in &running {
        match filter.matches(broker) {
            Some(true) => matched = true,
            Some(false) => continue,
            None => {
                unknown = true;
                continue;
            }
        }
        match local_brokers::send_to_running(broker, signal) {
            Ok(()) => report::action_done("stop", "process", broker.pid),
            Err(error) => {
                let reason = error.to_string();
                let reason = reason.split(" (os error").next().unwrap_or_default();
                report::refused("stop", "process", broker.pid, reason);
                writeln!(streams.err, "kill: ({}) - {reason}", broker.pid)?;
                failed = true;
            }
        }
    }
    // No broker matched, and at least one could not be identified.
    if unknown && !matched {
        writeln!(
            streams.out,
            "Can not find the configuration file in the current directory. Please make sure the kafka stop process and the start process are called in the same directory."
        )?;
        failed = true;
    }
    if !matched {
        // Kafka's script ignores this and exits with 0.
        report::missing("no running broker matches the given node ID or process role");
    }
    if failed { Err(Stop::Exit(1)) } else { Ok(()) }
}

/// Selects the brokers to stop. If neither field is set, all brokers match.
#[derive(Debug, PartialEq, Eq)]
struct BrokerFilter {
    node_id: Option<String>,
    process_role: Option<String>,
}

impl BrokerFilter {
    /// Parses like Kafka's script, which finds its options anywhere in the arguments and ignores all others.
    fn parse(args: &[String]) -> BrokerFilter {
        let words = args.join(" ");
        let value = |name: &str| {
            let rest = &words[words.find(name)? + name.len()..];
            let value = rest.split([' ', '=']).next().unwrap_or_default();
            Some(value.to_owned()).filter(|value| !value.is_empty())
        };
        BrokerFilter { node_id: value("--node-id="), process_role: value("--process-role=") }
    }

    /// Returns whether `broker` matches, or `None` if its config is unreadable.
    fn matches(&self, broker: &LocalBroker) -> Option<bool> {
        if self.node_id.is_none() && self.process_role.is_none() {
            return Some(true);
        }
        let role = broker.role.as_ref().ok()?;
        Some(match (&self.node_id, &self.process_role) {
            (Some(id), _) => role.node_id == *id,
            (None, Some(roles)) => role.process_roles == *roles,
            (None, None) => true,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_machine::local_brokers::{Role, UnreadableConfig};

    fn filter_of(line: &str) -> BrokerFilter {
        BrokerFilter::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    fn broker(id: &str, roles: &str) -> LocalBroker {
        LocalBroker { pid: 1, role: Ok(Role { node_id: id.to_owned(), process_roles: roles.to_owned() }) }
    }

    #[test]
    fn node_id_takes_precedence_over_role() {
        let one = broker("1", "broker,controller");
        let two = broker("2", "controller");
        let means = |line: &str| [&one, &two].map(|broker| filter_of(line).matches(broker).unwrap());
        assert_eq!(means(""), [true, true]);
        assert_eq!(means("--node-id=2"), [false, true]);
        assert_eq!(means("--process-role=controller"), [false, true], "the whole role list must match");
        assert_eq!(means("--process-role=controller --node-id=1"), [true, false]);
        assert_eq!(means("--node-id 2 --foo"), [true, true], "the script accepts only --node-id=N");
    }

    #[test]
    fn match_is_unknown_if_config_is_unreadable() {
        let broker = LocalBroker { pid: 1, role: Err(UnreadableConfig("gone".into())) };
        assert_eq!(filter_of("").matches(&broker), Some(true));
        assert_eq!(filter_of("--node-id=1").matches(&broker), None);
    }
}
