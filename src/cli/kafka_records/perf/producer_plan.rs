//! The validated command line of `kafka-producer-perf-test`.

use std::path::Path;

use logbus_client::text_file::reason;
use logbus_client::{Properties, read_text};
use logbus_java_regex::JavaRegex;
use logbus_kafka_common::cluster::load;
use logbus_kafka_common::grammar::argparse::{Namespace, ParseError, double};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::java::random::SplittableRandom;
use logbus_model::Uuid;

/// Default transaction duration, in milliseconds.
const DEFAULT_TRANSACTION_MS: i64 = 3_000;

/// The parameters of a run.
#[derive(Debug)]
pub(crate) struct Plan {
    pub topic: String,
    /// Total number of records.
    pub records: i64,
    /// Number of warm-up records.
    pub warmup: i64,
    /// Target records per second. A negative value disables throttling.
    pub throughput: f64,
    /// The reporting interval, in milliseconds.
    pub interval: i64,
    /// The producer config.
    pub properties: Properties,
    /// The values to send.
    pub payload: Payload,
    /// The keys to send.
    pub keys: Keys,
    /// The generator that values and keys draw from alternately.
    pub random: SplittableRandom,
    /// Transaction duration in milliseconds, or `None` without transactions.
    pub transaction: Option<i64>,
    /// Whether `--print-metrics` was given.
    pub print_metrics: bool,
}

impl Plan {
    /// Validates option values and combinations, in the same order as Kafka.
    pub fn check(options: &Namespace) -> Result<(), ParseError> {
        let number = |flag: &str| options.number::<i64>(flag);
        let positive = |flag: &str| number(flag).is_none_or(|n| n > 0);
        let has = |flag: &str| options.has(flag);
        let sources =
            ["--bootstrap-server", "--command-property", "--producer-props", "--producer.config", "--command-config"];
        let is_keyed = options.value("--key-distribution").is_some_and(|kind| kind != "none");
        let message = if !positive("--num-records") {
            "--num-records should be greater than zero."
        } else if number("--warmup-records") >= number("--num-records") {
            "The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records."
        } else if !positive("--record-size") {
            "--record-size should be greater than zero."
        } else if !sources.into_iter().any(has) {
            "At least one of --bootstrap-server, --command-property, --producer-props, --producer.config or --command-config must be specified."
        } else if has("--command-property") && has("--producer-props") {
            "--command-property and --producer-props cannot be specified together."
        } else if has("--command-config") && has("--producer.config") {
            "--command-config and --producer.config cannot be specified together."
        } else if !positive("--transaction-duration-ms") {
            "--transaction-duration-ms should be greater than zero."
        } else if !positive("--reporting-interval") {
            "--reporting-interval should be greater than zero."
        } else if !positive("--record-key-range") {
            "--record-key-range should be greater than zero."
        } else if is_keyed && !has("--record-key-range") {
            "--record-key-range is required when --key-distribution is 'range' or 'random'."
        } else if !is_keyed && has("--record-key-range") {
            "--key-distribution must be 'range' or 'random' when --record-key-range is specified."
        } else {
            return Ok(());
        };
        Err(ParseError::Error(message.to_owned(), None))
    }

    /// Builds the plan and reads its files, printing the same messages as Kafka's tool.
    ///
    /// # Errors
    /// Fails if a file or a config is invalid.
    pub fn read(options: &Namespace, streams: &mut Streams<'_>) -> Result<Plan, Stop> {
        let payload = match (options.value("--payload-file"), options.number::<usize>("--record-size")) {
            (Some(file), _) => Payload::read(file, options.value("--payload-delimiter").unwrap_or("\\n"), streams)?,
            (None, Some(size)) => Payload::Random(vec![0; size]),
            (None, None) => Payload::Monotonic(String::new()),
        };
        let mut renamed = |old: &'static str, new: &'static str| -> Result<&'static str, Stop> {
            if !options.has(old) {
                return Ok(new);
            }
            writeln!(
                streams.out,
                "Option {old} has been deprecated and will be removed in a future version. Use {new} instead."
            )?;
            Ok(old)
        };
        let pairs = renamed("--producer-props", "--command-property")?;
        let file = renamed("--producer.config", "--command-config")?;
        let mut properties = properties(options, pairs, file)?;
        let duration: Option<i64> = options.number("--transaction-duration-ms");
        if let Some(id) = options.value("--transactional-id") {
            properties.set("transactional.id", id);
        }
        if duration.is_some() && properties.get("transactional.id").is_none() {
            properties
                .set("transactional.id", format!("performance-producer-{}", Uuid(uuid::Uuid::new_v4().as_u128())));
        }
        let transaction = properties.get("transactional.id").map(|_| duration.unwrap_or(DEFAULT_TRANSACTION_MS));
        Ok(Plan {
            topic: options.value("--topic").unwrap_or_default().to_owned(),
            records: options.number("--num-records").unwrap_or(1),
            warmup: options.number("--warmup-records").unwrap_or(0).max(0),
            throughput: options.value("--throughput").and_then(double).unwrap_or(-1.0),
            interval: options.number("--reporting-interval").unwrap_or(5_000),
            properties,
            payload,
            keys: Keys::from_options(options),
            // Java reads the seed as a signed number.
            random: SplittableRandom::new(options.number::<i64>("--random-seed").unwrap_or(0) as u64),
            transaction,
            print_metrics: options.has("--print-metrics"),
        })
    }
}

fn properties(options: &Namespace, pairs: &str, file: &str) -> Result<Properties, Stop> {
    let mut properties = match options.value(file) {
        Some(path) => load(path).map_err(|failure| Stop::uncaught(&failure.exception, failure.message))?,
        None => Properties::default(),
    };
    for pair in options.words(pairs).unwrap_or_default() {
        // Like Java's `split`, drop trailing empty parts.
        match pair.trim_end_matches('=').split('=').collect::<Vec<_>>()[..] {
            [key, value] => properties.set(key, value),
            _ => {
                let text = format!("Invalid property: {pair}");
                return Err(Stop::uncaught("java.lang.IllegalArgumentException", text));
            }
        }
    }
    if properties.get("client.id").is_none() {
        properties.set("client.id", "perf-producer-client");
    }
    if let Some(list) = options.value("--bootstrap-server") {
        properties.set("bootstrap.servers", list);
    }
    Ok(properties)
}

/// The keys to send, which are integers below a bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keys {
    /// Null keys.
    Null,
    /// Round-robin keys.
    Range(u32),
    /// Random keys.
    Random(u32),
}

impl Keys {
    fn from_options(options: &Namespace) -> Keys {
        match (options.value("--key-distribution"), options.number("--record-key-range")) {
            (Some("range"), Some(bound)) => Keys::Range(bound),
            (Some("random"), Some(bound)) => Keys::Random(bound),
            _ => Keys::Null,
        }
    }

    /// Returns the key of record `n`.
    pub fn next(self, n: i64, random: &mut SplittableRandom) -> Option<String> {
        match self {
            Keys::Null => None,
            Keys::Range(bound) => Some((n % i64::from(bound)).to_string()),
            Keys::Random(bound) => Some(random.below(bound).to_string()),
        }
    }
}

/// The values to send. Random values are identical to those of Kafka's tool.
#[derive(Debug)]
pub(crate) enum Payload {
    /// Random capital letters.
    Random(Vec<u8>),
    /// A random entry of the payload file.
    Lines(Vec<Vec<u8>>),
    /// The record's sequence number.
    Monotonic(String),
}

impl Payload {
    fn read(file: &str, delimiter: &str, streams: &mut Streams<'_>) -> Result<Payload, Stop> {
        let path = Path::new(file);
        let absolute = std::env::current_dir().unwrap_or_default().join(path);
        writeln!(streams.out, "Reading payloads from: {}", absolute.display())?;
        let illegal = |text: &str| Stop::uncaught("java.lang.IllegalArgumentException", text);
        let text = match read_text(path) {
            Ok(text) if !text.is_empty() => text,
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(Stop::uncaught("java.io.IOException", format!("{file}: {}", reason(&error))));
            }
            _ => return Err(illegal("File does not exist or empty file provided.")),
        };
        // Accept any line ending, so that files from other platforms work.
        let delimiter = if delimiter == "\\n" { "\r\n|\r|\n" } else { delimiter };
        let delimiter = JavaRegex::new(delimiter)
            .map_err(|error| Stop::uncaught("java.util.regex.PatternSyntaxException", error))?;
        let lines = tokens(&text, &delimiter);
        writeln!(streams.out, "Number of records read: {}", lines.len())?;
        if lines.is_empty() {
            return Err(illegal("No payload file, record size or payload-monotonic option provided."));
        }
        Ok(Payload::Lines(lines))
    }

    /// Returns the value of record `n`.
    pub fn next(&mut self, n: i64, random: &mut SplittableRandom) -> &[u8] {
        match self {
            Payload::Random(bytes) => {
                for byte in bytes.iter_mut() {
                    *byte = b'A' + random.below(26) as u8;
                }
                bytes.as_slice()
            }
            Payload::Lines(lines) => &lines[random.below(lines.len() as u32) as usize],
            Payload::Monotonic(text) => {
                *text = n.to_string();
                text.as_bytes()
            }
        }
    }
}

/// Splits text like `java.util.Scanner`, which skips a leading and a trailing delimiter.
fn tokens(text: &str, delimiter: &JavaRegex) -> Vec<Vec<u8>> {
    let find_delimiter = |from: usize| delimiter.find_at(text.as_bytes(), from);
    let mut tokens = Vec::new();
    let mut at = 0;
    loop {
        if let Some(found) = find_delimiter(at).filter(|found| found.start == at) {
            at = found.end;
        }
        let Some(first) = text[at..].chars().next() else { return tokens };
        // An empty match at the start of a token does not end it.
        let end =
            find_delimiter(at).filter(|found| *found != (at..at)).or_else(|| find_delimiter(at + first.len_utf8()));
        let end = end.map_or(text.len(), |found| found.start);
        tokens.push(text.as_bytes()[at..end].to_vec());
        at = end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_text(text: &str, delimiter: &str) -> Vec<String> {
        let tokens = tokens(text, &JavaRegex::new(delimiter).unwrap());
        tokens.into_iter().map(|token| String::from_utf8(token).unwrap()).collect()
    }

    #[test]
    fn splits_payload_files_like_scanner() {
        assert_eq!(split_text("a\nbb\nc\n", "\n"), ["a", "bb", "c"]);
        assert_eq!(split_text("\na\n\nb", "\n"), ["a", "", "b"]);
        assert_eq!(split_text("a,b;c", "[,;]"), ["a", "b", "c"]);
        assert_eq!(split_text("a\u{e9}b", ""), ["a", "\u{e9}", "b"]);
        assert_eq!(split_text("a\n b\nc", "\n(?! )"), ["a\n b", "c"]);
        assert_eq!(split_text("\n", "\n"), [""; 0]);
    }

    #[test]
    fn values_match_kafka() {
        let (mut payload, mut random) = (Payload::Random(vec![0; 10]), SplittableRandom::new(0));
        assert_eq!(payload.next(0, &mut random), b"YQHHNEBSEP");
        assert_eq!(payload.next(1, &mut random), b"DNSEIFGAMS");
        assert_eq!(Payload::Monotonic(String::new()).next(41, &mut random), b"41");
    }

    #[test]
    fn keys_are_round_robin_or_share_the_generator_with_values() {
        let mut random = SplittableRandom::new(0);
        let round: Vec<_> = (0..4).map(|n| Keys::Range(3).next(n, &mut random).unwrap()).collect();
        assert_eq!(round, ["0", "1", "2", "0"]);
        assert_eq!(Keys::Null.next(0, &mut random), None);
        let (mut payload, mut random) = (Payload::Random(vec![0; 8]), SplittableRandom::new(-7_i64 as u64));
        for (n, value, key) in [(0, b"JQRGLLUE", "484"), (1, b"NZKUDIMJ", "616")] {
            assert_eq!(payload.next(n, &mut random), value);
            assert_eq!(Keys::Random(1000).next(n, &mut random).as_deref(), Some(key));
        }
    }
}
