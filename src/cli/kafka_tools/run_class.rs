//! `kafka-run-class.sh CLASS args`: runs a tool by its Java class, as runbooks do for tools that had no script.

use crate::partitions::preferred_election;

/// The name of the script.
pub(crate) const NAME: &str = "kafka-run-class";

/// Returns the class name and its arguments. Script and JVM options before the class are ignored.
pub(crate) fn split(args: &[String]) -> Option<(&str, &[String])> {
    let mut at = 0;
    loop {
        match args.get(at)?.as_str() {
            "-name" => at += 2,
            "-daemon" | "-loggc" => at += 1,
            word if word.starts_with("-D") || word.starts_with("-X") => at += 1,
            class => return Some((class, &args[at + 1..])),
        }
    }
}

/// Returns the name of the tool for a class.
pub(crate) fn tool_for_class(class: &str) -> Option<&'static str> {
    match class {
        "org.apache.kafka.tools.JmxTool" | "kafka.tools.JmxTool" => Some("kafka-jmx"),
        "kafka.tools.MirrorMaker" => Some("kafka-mirror-maker"),
        preferred_election::CLASS => Some(preferred_election::NAME),
        _ => super::tools().find(|tool| tool.classes.contains(&class)).map(|tool| tool.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_tool_by_class_after_script_and_jvm_options() {
        let words: Vec<String> =
            "-name x -Xmx1g kafka.tools.GetOffsetShell --topic t".split(' ').map(str::to_owned).collect();
        let (class, rest) = split(&words).unwrap();
        assert_eq!((tool_for_class(class), rest.join(" ").as_str()), (Some("kafka-get-offsets"), "--topic t"));
        assert_eq!(tool_for_class("com.example.Tool"), None);
        assert!(split(&words[..2]).is_none());
    }

    #[test]
    fn every_tool_can_be_called_by_its_class() {
        // `kafka-metadata` is an alias of the metadata shell, and `kafka-server-stop` is only a script, as Confluent's
        // console tools are.
        let by_name_alone = ["kafka-metadata", "kafka-server-stop"];
        let is_confluents = |name: &str| name.contains("-console-") && !name.starts_with("kafka-console-");
        for tool in crate::tools().filter(|tool| !by_name_alone.contains(&tool.name) && !is_confluents(tool.name)) {
            assert_eq!(tool.classes.first().and_then(|class| tool_for_class(class)), Some(tool.name));
        }
    }
}
