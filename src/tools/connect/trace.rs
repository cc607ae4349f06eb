//! Extracts the cause of a failure from a Java stack trace.

/// Maximum length of a cause, in characters.
const MAX_CAUSE_CHARS: usize = 300;

/// Maximum length of a class name without its package.
const MAX_CLASS_LEN: usize = 100;

/// Returns the classes of the root cause and of the exception: `NoSuchFileException (in ConnectException)`.
///
/// Messages can quote records, so no part of one is returned. A message can also have lines that start with
/// `Caused by:`, so only those count that follow a stack frame and continue with a class name.
pub(crate) fn classes(trace: &str) -> Option<String> {
    let lines: Vec<&str> = trace.lines().skip_while(|line| line.trim().is_empty()).collect();
    let is_frame = |line: &str| line.starts_with('\t') && ["at ", "... "].iter().any(|s| line.trim().starts_with(s));
    let causes = lines.windows(2).filter(|pair| is_frame(pair[0]));
    let root = causes.rev().find_map(|pair| class_name(pair[1].strip_prefix("Caused by: ")?));
    Some(match (class_name(lines.first()?), root) {
        (Some(outer), Some(root)) if outer != root => format!("{root} (in {outer})"),
        (outer, root) => outer.or(root).unwrap_or("unknown exception").to_owned(),
    })
}

/// Returns the class that starts a line such as `java.io.IOException: text`, without its package.
fn class_name(line: &str) -> Option<&str> {
    let (package, class) = line.split(':').next()?.trim_end().rsplit_once('.')?;
    let is_identifier = |word: &str, is_first: fn(&char) -> bool| {
        word.starts_with(|c| is_first(&c)) && word.chars().all(|c| c.is_ascii_alphanumeric() || "_$".contains(c))
    };
    let is_package = package.split('.').all(|word| is_identifier(word, char::is_ascii_lowercase));
    (is_package && is_identifier(class, char::is_ascii_uppercase) && class.len() <= MAX_CLASS_LEN).then_some(class)
}

/// Returns the root cause in one line, without package names: `NoSuchFileException: /data/out.txt`.
pub(crate) fn cause(trace: &str) -> Option<String> {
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
pub(crate) fn shortened(text: &str) -> String {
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
    fn the_classes_have_no_part_of_a_message() {
        let frame = "\n\tat a.B.c(B.java:1)\n";
        for (trace, expected) in [
            (format!("a.Outer: 4111{frame}Caused by: a.Middle{frame}Caused by: a.b.Root: 4111"), "Root (in Outer)"),
            (format!("a.Outer: 4111{frame}Caused by: b.Outer: 4111"), "Outer"),
            (format!("a.Outer: {{\nCaused by: ann.Smith: 4111{frame}"), "Outer"),
            (format!("a.Outer: {frame}Caused by: 4111{frame}Caused by: Ann.Smith{frame}\tCaused by: a.No"), "Outer"),
            (format!("\r\na.Outer$Inner\r{frame}"), "Outer$Inner"),
            (format!("card 4111 of ann.Smith{frame}"), "unknown exception"),
        ] {
            assert_eq!(classes(&trace).unwrap(), expected, "{trace}");
        }
        assert_eq!(classes(" \n"), None);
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
