//! Counts with their nouns, for messages.

use std::fmt::Display;

/// Formats a count and a regular English noun: `1 partition`, `3 partitions`, `0 batches`, `2 log directories`.
pub fn plural(count: impl Display, noun: &str) -> String {
    with_noun(&count.to_string(), noun)
}

fn with_noun(count: &str, noun: &str) -> String {
    if count == "1" {
        return format!("1 {noun}");
    }
    match noun.strip_suffix('y').filter(|stem| !stem.ends_with(['a', 'e', 'o', 'u'])) {
        Some(stem) => format!("{count} {stem}ies"),
        None if ["s", "x", "ch", "sh"].iter().any(|end| noun.ends_with(end)) => format!("{count} {noun}es"),
        None => format!("{count} {noun}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_count_of_one_is_singular() {
        assert_eq!([0, 1, 2].map(|n| plural(n, "partition")), ["0 partitions", "1 partition", "2 partitions"]);
        assert_eq!(plural("1,000", "record"), "1,000 records");
    }

    #[test]
    fn the_ending_follows_the_noun() {
        let nouns = ["batch", "index", "process", "log directory", "key"];
        assert_eq!(
            nouns.map(|noun| plural(2, noun)),
            ["2 batches", "2 indexes", "2 processes", "2 log directories", "2 keys"]
        );
    }
}
