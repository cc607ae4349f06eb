//! Extracts the cause of a failure from a Java stack trace.

/// Maximum length of a cause, in characters.
const MAX_CAUSE_CHARS: usize = 300;

/// Returns the root cause in one line, without package names: `NoSuchFileException: /data/out.txt`.
pub fn cause(trace: &str) -> Option<String> {
    // The causes of suppressed exceptions are indented, so they do not match.
    let causes = trace.lines().filter_map(|line| line.strip_prefix("Caused by: "));
    let chain: Vec<&str> = trace.lines().find(|line| !line.trim().is_empty()).into_iter().chain(causes).collect();
    let root = without_packages(chain.last()?);
    // A root without a message, such as an `EOFException`, says little by itself.
    let outer = chain.iter().rev().map(|line| without_packages(line)).find(|line| line.contains(": "));
    Some(shortened(&match outer {
        Some(outer) if !outer.ends_with(&root) => format!("{root} ({outer})"),
        _ => root,
    }))
}

/// Returns the start of a text, on one line.
pub fn shortened(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(MAX_CAUSE_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

/// Removes the packages of exception classes only, because other dotted names may be hosts, topics or missing classes.
fn without_packages(line: &str) -> String {
    let words = line.split_whitespace().enumerate().map(|(index, word)| {
        let name = word.trim_end_matches(':');
        let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || "._$".contains(c));
        let is_exception = index == 0 || name.ends_with("Exception") || name.ends_with("Error");
        match word.rsplit_once('.') {
            Some((_, class)) if is_name && is_exception && class.starts_with(char::is_uppercase) => class,
            _ => word,
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_is_the_last_one_that_is_not_suppressed() {
        let trace = "a.b.ConnectException: Exiting\r\n\tat a.B.c(B.java:1)\r\nCaused by: a.b.Retry: again\r\n\
                     Caused by: java.net.UnknownHostException: db.example.com\r\n\tSuppressed: a.B: no\r\n\
                     \tCaused by: a.C: no\r\n";
        assert_eq!(cause(trace).unwrap(), "UnknownHostException: db.example.com");
    }

    #[test]
    fn a_missing_class_keeps_its_package() {
        let trace = "a.ConnectException: java.lang.ClassNotFoundException: org.postgresql.Driver";
        assert_eq!(cause(trace).unwrap(), "ConnectException: ClassNotFoundException: org.postgresql.Driver");
    }

    #[test]
    fn a_root_without_a_message_gets_the_nearest_one() {
        let trace = "a.SqlException: read failed\nCaused by: java.io.EOFException\n";
        assert_eq!(cause(trace).unwrap(), "EOFException (SqlException: read failed)");
    }

    #[test]
    fn empty_and_huge_traces_are_handled() {
        assert_eq!(cause(" \n"), None);
        assert_eq!(cause(&"é".repeat(9999)).unwrap().chars().count(), MAX_CAUSE_CHARS + 1);
    }
}
