//! The warning about JMX and Java agents in the environment, for a node's log and for `migrate check`.

use logbus_config::BrokerConfig;

/// The variables from which Kafka's scripts and images take the port of JMX.
const PORT_VARIABLES: [&str; 2] = ["JMX_PORT", "KAFKA_JMX_PORT"];
/// The variables with options for Kafka's JVM, besides `KAFKA_*_OPTS`.
const OPTION_VARIABLES: [&str; 4] = ["EXTRA_ARGS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"];

/// Logs a warning if the environment of this node enables JMX or loads a Java agent.
pub(crate) fn warn(config: &BrokerConfig, is_container: bool) {
    if let Some(problem) = problem() {
        tracing::warn!("{problem}; {}", advice(config.admin_listener().is_some(), is_container));
    }
}

/// Describes the variables of this process that enable JMX or load a Java agent, if there are any. It leaves out their
/// values, which may contain passwords.
pub(crate) fn problem() -> Option<String> {
    let mut names = Vec::new();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        if enables_jmx_or_agent(&name, &value.to_string_lossy()) {
            names.push(name.into_owned());
        }
    }
    if names.is_empty() {
        return None;
    }

    names.sort_unstable();
    Some(format!("logbus has no JVM, so it ignores JMX and Java agents in {}", names.join(", ")))
}

fn enables_jmx_or_agent(name: &str, value: &str) -> bool {
    if PORT_VARIABLES.contains(&name) {
        // Kubernetes sets KAFKA_JMX_PORT to a URL for a Service that is named kafka-jmx.
        return value.trim().parse::<u16>().is_ok();
    }

    let has_options = OPTION_VARIABLES.contains(&name) || (name.starts_with("KAFKA_") && name.ends_with("_OPTS"));
    let is_jmx = |option: &str| option.starts_with("-Dcom.sun.management.jmxremote") && !option.ends_with("=false");
    let mut options = value.split_whitespace().map(|option| option.trim_matches(['"', '\'']));
    has_options && options.any(|option| option.starts_with("-javaagent:") || is_jmx(option))
}

fn advice(has_admin_listener: bool, is_container: bool) -> String {
    let setting = if is_container { "KAFKA_LOGBUS_ADMIN_LISTENER" } else { "logbus.admin.listener" };
    if has_admin_listener {
        format!("for metrics, scrape /metrics at the address in {setting}")
    } else {
        format!("for metrics, set {setting} (such as :8082), which serves /metrics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_jmx_ports_and_java_agents() {
        for (name, value) in [
            ("JMX_PORT", "9999"),
            ("KAFKA_JMX_PORT", "9101"),
            ("KAFKA_JMX_OPTS", "-Dcom.sun.management.jmxremote.ssl=false -Dcom.sun.management.jmxremote.port=9999"),
            ("KAFKA_OPTS", "-Xmx1g -javaagent:/jolokia.jar=port=8778"),
            ("EXTRA_ARGS", "'-javaagent:/jmx_prometheus.jar=7071:/rules.yaml'"),
            ("JAVA_TOOL_OPTIONS", "-javaagent:/dd-java-agent.jar"),
        ] {
            assert!(enables_jmx_or_agent(name, value), "{name}={value}");
        }
    }

    #[test]
    fn other_jvm_options_are_harmless() {
        for (name, value) in [
            ("KAFKA_HEAP_OPTS", "-Xmx1g -Xms1g"),
            ("KAFKA_OPTS", "-Djava.security.auth.login.config=/jaas.conf"),
            ("KAFKA_JMX_OPTS", "-Dcom.sun.management.jmxremote=false"),
            ("JMX_PORT", ""),
            ("KAFKA_JMX_PORT", "tcp://10.0.0.1:9999"),
            ("MAVEN_OPTS", "-javaagent:/jacoco.jar"),
        ] {
            assert!(!enables_jmx_or_agent(name, value), "{name}={value}");
        }
    }

    #[test]
    fn the_advice_names_the_variable_only_in_a_container() {
        assert!(advice(false, true).contains("set KAFKA_LOGBUS_ADMIN_LISTENER"));
        assert!(advice(false, false).contains("set logbus.admin.listener"));
    }
}
