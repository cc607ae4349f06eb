//! The syntax of RE2/J, mostly where the regex crate differs.

use super::compile;

#[test]
fn patterns_match_the_whole_names_that_they_match_in_re2() {
    for (pattern, matching, other) in [
        ("orders.*", "orders-eu", "my-orders"),
        ("a|orders", "orders", "orders-eu"),
        ("(^a.*)|(^b.*)", "b1", "c1"),
        (r"\Qa.b\E\d+", "a.b12", "axb12"),
        (r"\Qab\E+\Q.", "abb.", "abab."),
        (r"orders-[\w-.]+", "orders-eu.v-1", "orders-"),
        (r"[\w-_]+", "a-_", "a.b"),
        (r"[\w.-]{1,249}", "a.b-c", ""),
        (r"ev\.\w{1,1000}", "ev.a_1", "ev.a-1"),
        ("a{,3}|a{02}|b{2}", "bb", "aa"),
        (r"\101\x42\x{43}\_", "ABC_", "abc_"),
        ("[a&&b][]a][[a]", "baa", "caa"),
        ("(a(?i)b)c", "aBc", "aBC"),
        (r"(?i)[^a]\x{212A}(?-i:c)", "bkc", "Akc"),
        (r"[[:^alpha:]]\pL\P{^Lu}\p{Greek}?", "1aB", "1ab"),
        (r"(?P<1>a)\b.(?<b>b)+?", "a-bb", "a_bb"),
        (r"\<a|b", "b", "a"),
    ] {
        let regex = compile(pattern).unwrap();
        assert_eq!([matching, other].map(|name| regex.is_match(name.as_bytes())), [true, false], "{pattern}");
    }
}

#[test]
fn rejects_what_re2_rejects() {
    let patterns = r"[ [] a)(b (a (?=a)b (a)\1 \ a** a++ a{2}{3} *a a{1001} a{2,1} \p{Alpha}+ \p{greek} [b-a] [a-\d]
        [[:foo:]] (?x)a (?i-)a (?<n>a)(?<n>b) \u0041 \x4 \x{110000} \Z \C [\b]";
    for pattern in patterns.split_whitespace() {
        assert!(compile(pattern).is_err(), "{pattern}");
    }
}

#[test]
fn the_size_and_depth_of_a_pattern_are_limited() {
    for pattern in ["((a{1000}){1000}){1000}", &("(".repeat(10_000) + &")".repeat(10_000))] {
        assert_eq!(compile(pattern).unwrap_err(), "it is too large or too deeply nested");
    }
}
