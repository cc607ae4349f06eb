use super::*;

const TABLE: &[Argument] = &[
    Argument::HELP,
    Argument::one(&["--topic"], Type::String, "TOPIC", "The topic.").required(),
    Argument::one(&["--num-records"], Type::Long, "NUM-RECORDS", "How many.").required(),
    Argument::one(&["--throughput"], Type::Double, "THROUGHPUT", "How fast.").or("-1"),
    Argument::words(&["--props"], "K=V", "Settings."),
    Argument::flag(&["--print-metrics"], "Print."),
    Argument::one(&["--size"], Type::Integer, "SIZE", "Bytes.").exclusive(),
    Argument::flag(&["--monotonic"], "Numbers.").exclusive(),
];
const PARSER: Parser = Parser {
    prog: "tool",
    description: "It does.",
    arguments: TABLE,
    group: Group::Described("Give exactly one."),
    before: &[],
    after: &[],
};

fn parsed(line: &str) -> Result<Namespace, ParseError> {
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    PARSER.parse(&words)
}

fn message(line: &str) -> String {
    match parsed(line) {
        Err(ParseError::Error(message, _)) => message,
        other => panic!("{line}: {other:?}"),
    }
}

#[test]
fn accepts_prefixes_and_last_value_wins() {
    let options = parsed("--to t --num=5 --num 6 --si 1 --thr -1 --props a=b c=d").unwrap();
    assert_eq!((options.value("--topic"), options.number("--num-records")), (Some("t"), Some(6)));
    assert_eq!(options.words("--props").unwrap(), ["a=b", "c=d"]);
    assert_eq!(options.value("--throughput"), Some("-1"));
    assert_eq!(message("--t x"), "ambiguous option: --t could match --throughput, --topic");
}

#[test]
fn errors_match_argparse4j() {
    for (line, expected) in [
        ("", "argument --num-records is required"),
        ("--topic t --num-records 1", "one of the arguments --size --monotonic is required"),
        ("--num-records x", "argument --num-records: could not convert 'x' to Long (For input string: \"x\")"),
        ("--topic", "argument --topic: expected one argument"),
        ("--topic --size", "argument --topic: expected one argument"),
        ("--props --size", "argument --props: expected 1 argument(s)"),
        ("--size 1 --monotonic", "argument --monotonic: not allowed with argument --size"),
        ("--print-metrics=yes", "argument --print-metrics: ignore implicit argument 'yes'"),
        ("--foo", "unrecognized arguments: '--foo'"),
        ("--topic t stray word", "unrecognized arguments: 'stray word'"),
        ("-x", "unrecognized arguments: '-x'"),
    ] {
        assert_eq!(message(line), expected, "{line}");
    }
    assert_eq!(parsed("--topic t -h --foo").unwrap_err(), ParseError::Help);
}

#[test]
fn suggests_closest_option() {
    let error = PARSER.error("unrecognized arguments: '--topc'", Some("--topc"));
    assert!(error.ends_with("tool: error: unrecognized arguments: '--topc'\n\nDid you mean:\n\t--topic\n"), "{error}");
}

#[test]
fn parses_doubles_like_java() {
    assert_eq!((double("1e3"), double(" -1d "), double("Infinity")), (Some(1e3), Some(-1.0), Some(f64::INFINITY)));
    assert_eq!((double("inf"), double("nan"), double("")), (None, None, None));
}
