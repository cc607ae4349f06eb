//! Turns the lines of a report into sentences for a browser.

pub(super) fn sentences(lines: impl IntoIterator<Item = String>) -> Vec<String> {
    let sentence = |line: String| {
        let text = capitalize(&line);
        // A full stop after a command would be copied with it.
        if text.ends_with('.') || text.contains(": logbus ") { text } else { text + "." }
    };
    lines.into_iter().map(|line| sentence(join_list(&line))).collect()
}

/// Capitalizes a line, unless it starts with a name such as `min.insync.replicas`.
pub(crate) fn capitalize(line: &str) -> String {
    let is_word = |word: &str| !word.is_empty() && word != "logbus" && word.bytes().all(|c| c.is_ascii_lowercase());
    if line.split(' ').next().is_some_and(is_word) { line[..1].to_uppercase() + &line[1..] } else { line.to_owned() }
}

/// Joins a warning that has one item per indented line.
fn join_list(warning: &str) -> String {
    let mut text = String::new();
    for line in warning.split("\n  ") {
        text.push_str(match text.chars().last() {
            None => "",
            Some(':' | '.') => " ",
            Some(_) if line.ends_with('.') => ". ",
            Some(_) => "; ",
        });
        text.push_str(line);
    }
    text
}
