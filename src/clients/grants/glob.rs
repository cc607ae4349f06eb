//! The name patterns of grants and profiles.

use wildmatch::WildMatch;

/// Returns whether a glob matches the whole name. `*` matches any characters, and `?` matches one.
pub fn glob_matches(glob: &str, name: &str) -> bool {
    WildMatch::new(glob).matches(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn globs_match_whole_names() {
        for (glob, name) in
            [("prod-*", "prod-a"), ("*", ""), ("a*b*c", "a-b-b-c"), ("?x", "äx"), ("a", "a"), ("*-*", "-"), ("**", "")]
        {
            assert!(glob_matches(glob, name), "{glob} {name}");
        }
        for (glob, name) in [("prod-*", "my-prod-a"), ("a*b", "a-b-c"), ("?", ""), ("", "a"), ("a.b", "a-b")] {
            assert!(!glob_matches(glob, name), "{glob} {name}");
        }
    }

    #[test]
    fn brackets_braces_backslashes_and_case_are_literal() {
        for (glob, other) in [("[ab]", "a"), ("{a,b}", "a"), ("\\a", "a"), ("a\\*", "a*"), ("A", "a")] {
            assert!(glob_matches(glob, glob) && !glob_matches(glob, other), "{glob}");
        }
    }

    #[test]
    fn every_short_glob_agrees_with_its_definition() {
        fn defined(glob: &[u8], name: &[u8]) -> bool {
            match (glob, name) {
                ([b'*', rest @ ..], _) => (0..=name.len()).any(|taken| defined(rest, &name[taken..])),
                ([g, glob @ ..], [n, name @ ..]) => (*g == b'?' || g == n) && defined(glob, name),
                _ => glob.is_empty() && name.is_empty(),
            }
        }
        let words = |letters: &str| {
            let longer = |words: &Vec<String>| {
                Some(words.iter().flat_map(|word| letters.chars().map(move |c| format!("{word}{c}"))).collect())
            };
            std::iter::successors(Some(vec![String::new()]), longer).take(6).flatten().collect::<Vec<_>>()
        };
        let names = words("ab");
        for glob in words("ab*?") {
            for name in &names {
                assert_eq!(glob_matches(&glob, name), defined(glob.as_bytes(), name.as_bytes()), "{glob} {name}");
            }
        }
    }
}
