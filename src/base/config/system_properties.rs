//! Java system properties, which Kafka's scripts take from `KAFKA_OPTS`.

/// Returns a system property: the last `-Dname=value` in `KAFKA_OPTS`, or one of the few that a JVM always defines.
pub fn system_property(name: &str) -> Option<String> {
    let variable = |name: &str| std::env::var(name).ok();
    property_in(&variable("KAFKA_OPTS").unwrap_or_default(), name).or_else(|| match name {
        "user.home" => variable("HOME"),
        "user.name" => variable("USER").or_else(|| variable("LOGNAME")),
        "user.dir" => std::env::current_dir().ok()?.into_os_string().into_string().ok(),
        "java.io.tmpdir" => Some("/tmp".to_owned()),
        "file.separator" => Some("/".to_owned()),
        _ => None,
    })
}

fn property_in(options: &str, name: &str) -> Option<String> {
    let value = options
        .split_whitespace()
        .rev()
        .find_map(|word| word.trim_matches(['"', '\'']).strip_prefix("-D")?.strip_prefix(name)?.strip_prefix('='));
    value.map(|value| value.trim_matches(['"', '\'']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_definition_of_a_system_property_applies_without_its_quotes() {
        let options = "-Xmx1g -Da.b=1 '-Da.b=2' -Dc=\"d\" -Da.bc=3";
        assert_eq!(property_in(options, "a.b").as_deref(), Some("2"));
        assert_eq!(property_in(options, "c").as_deref(), Some("d"));
        assert_eq!(property_in(options, "a"), None);
    }
}
