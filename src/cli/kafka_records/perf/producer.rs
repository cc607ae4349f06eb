//! `kafka-producer-perf-test.sh` (`org.apache.kafka.tools.ProducerPerformance`).

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use crate::perf::producer_plan::Plan;
use crate::perf::producer_stats::Stats;
use crate::waiting::{NotReady, back_off, is_retriable, wait_for_topic};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::{ClientError, Cluster, Delivery, Producer, ProducerConfig, ProducerRecord};
use logbus_kafka_common::cluster::{Failure, block_on, resolved};
use logbus_kafka_common::grammar::argparse::{Argument, Group, ParseError, Parser, Type};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::java::millis;
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, TimestampMs, plural};
use logbus_ops::OpsError;

/// The options of the tool.
pub const PARSER: Parser = Parser {
    prog: "kafka-producer-perf-test",
    description: "This tool is used to verify the producer performance. To enable transactions, you can specify a transactional id or set a transaction duration using --transaction-duration-ms. There are three ways to specify the transactional id: set transactional.id=<id> via --command-property, set transactional.id=<id> in the config file via --command-config, or use --transactional-id <id>.",
    arguments: ARGUMENTS,
    group: Group::Described(
        "Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic.",
    ),
    before: &[],
    after: &[],
};

const ARGUMENTS: &[Argument] = &[
    Argument::HELP,
    Argument::one(
        &["--bootstrap-server"],
        Type::String,
        "BOOTSTRAP-SERVER",
        "The server(s) to connect to. This config takes precedence over bootstrap.servers specified via --command-property or --command-config.",
    ),
    Argument::one(&["--topic"], Type::String, "TOPIC", "Produce records to this topic.").required(),
    Argument::one(&["--num-records"], Type::Long, "NUM-RECORDS", "Number of records to produce.").required(),
    Argument::one(
        &["--record-size"],
        Type::Integer,
        "RECORD-SIZE",
        "Record size in bytes. Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic.",
    )
    .exclusive(),
    Argument::one(
        &["--payload-file"],
        Type::String,
        "PAYLOAD-FILE",
        "File to read the record payloads from. This works only for UTF-8 encoded text files. Payloads will be read from this file and a payload will be randomly selected when sending records. Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic.",
    )
    .exclusive(),
    Argument::flag(
        &["--payload-monotonic"],
        "Payload is a monotonically increasing integer. Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic.",
    )
    .exclusive(),
    Argument::one(
        &["--payload-delimiter"],
        Type::String,
        "PAYLOAD-DELIMITER",
        "Provides the delimiter to be used when --payload-file is provided. Defaults to new line. Note that this parameter will be ignored if --payload-file is not provided.",
    )
    .or("\\n"),
    Argument::one(
        &["--throughput"],
        Type::Double,
        "THROUGHPUT",
        "Throttle maximum record throughput to *approximately* THROUGHPUT records/sec. Set this to -1 to disable throttling.",
    )
    .required(),
    Argument::words(
        &["--producer-props"],
        "PROP-NAME=PROP-VALUE",
        "(DEPRECATED) Kafka producer related configuration properties like client.id. These configs take precedence over those passed via --command-config or --producer.config. This option will be removed in a future version. Use --command-property instead. Example: --command-property linger.ms=10 batch.size=32768",
    ),
    Argument::words(
        &["--command-property"],
        "PROP-NAME=PROP-VALUE",
        "Kafka producer related configuration properties like client.id. These configs take precedence over those passed via --command-config or --producer.config. Example: --command-property linger.ms=10 batch.size=32768",
    ),
    Argument::one(
        &["--producer.config"],
        Type::String,
        "CONFIG-FILE",
        "(DEPRECATED) Producer config properties file. This option will be removed in a future version. Use --command-config instead.",
    ),
    Argument::one(&["--command-config"], Type::String, "CONFIG-FILE", "Producer config properties file."),
    Argument::flag(&["--print-metrics"], "Print out metrics at the end of the test."),
    Argument::one(
        &["--transactional-id"],
        Type::String,
        "TRANSACTIONAL-ID",
        "The transactional id to use. This config takes precedence over the transactional.id specified via --command-property or --command-config. Note that if the transactional id is not specified while --transaction-duration-ms is provided, the default value for the transactional id will be performance-producer- followed by a random uuid.",
    ),
    Argument::one(
        &["--transaction-duration-ms"],
        Type::Long,
        "TRANSACTION-DURATION",
        "The maximum duration of each transaction. The commitTransaction will be called after this time has elapsed. The value should be greater than 0. If the transactional id is specified via --command-property, --command-config or --transactional-id but --transaction-duration-ms is not specified, the default value will be 3000.",
    ),
    Argument::one(
        &["--warmup-records"],
        Type::Long,
        "WARMUP-RECORDS",
        "The number of records to treat as warmup. These initial records will not be included in steady-state statistics. An additional summary line will be printed describing the steady-state statistics.",
    )
    .or("0"),
    Argument::one(
        &["--reporting-interval"],
        Type::Long,
        "INTERVAL-MS",
        "Interval in milliseconds at which to print progress info.",
    )
    .or("5000"),
    Argument::one(
        &["--record-key-range"],
        Type::Integer,
        "KEY-RANGE",
        "The range of keys to use when --key-distribution is 'range' or 'random'. Keys will be integers in [0, KEY-RANGE). Required for range and random distributions.",
    ),
    Argument::one(
        &["--key-distribution"],
        Type::String,
        "KEY-DISTRIBUTION",
        "The key distribution to use: 'none' for null keys, 'range' for round-robin keys in [0, KEY-RANGE), or 'random' for random keys in [0, KEY-RANGE). Requires --record-key-range when set to 'range' or 'random'.",
    )
    .among(&["none", "range", "random"])
    .or("none"),
    Argument::one(
        &["--random-seed"],
        Type::Long,
        "RANDOM-SEED",
        "Seed for the pseudo-random number generator used by --key-distribution random and random payload generation. The default value of 0 ensures deterministic, reproducible benchmark runs. Set to a different value when non-repeating sequences are required.",
    )
    .or("0"),
];

/// Runs the tool.
pub fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let plan = match PARSER.parse(args).and_then(|options| Plan::check(&options).map(|()| options)) {
        Ok(options) => Plan::read(&options, streams)?,
        Err(_) if args.is_empty() => {
            streams.out.write_all(PARSER.help().as_bytes())?;
            return Ok(());
        }
        // Kafka's tool exits with 1 after printing its help.
        Err(ParseError::Help) => {
            streams.out.write_all(PARSER.help().as_bytes())?;
            return Err(Stop::Exit(1));
        }
        Err(ParseError::Error(message, unknown)) => {
            let text = PARSER.error(&message, unknown.as_deref());
            return Err(Stop::Failure(text.trim_end().to_owned()));
        }
    };
    let construct = |_| Stop::uncaught("org.apache.kafka.common.KafkaException", "Failed to construct kafka producer");
    let invalid = |error: ClientError| Stop::uncaught("org.apache.kafka.common.config.ConfigException", error);
    if plan.properties.get("bootstrap.servers").is_none() {
        let text = "Missing required configuration \"bootstrap.servers\" which has no default value.";
        return Err(Stop::uncaught("org.apache.kafka.common.config.ConfigException", text));
    }
    let config = ProducerConfig {
        report_deliveries: true,
        ..ProducerConfig::from_properties(&plan.properties).map_err(invalid)?
    };
    let mut client = resolved(None, &plan.properties).map_err(construct)?.patient();
    let max_block = plan.properties.millis("max.block.ms").map_err(invalid)?.unwrap_or(Duration::from_secs(60));
    client.api_timeout = max_block;
    streams.out.flush()?;
    let producer = Producer::new(Cluster::new(client), config);
    block_on(Run::new(plan, max_block, producer, Interrupt::listen()?).run(streams))
}

/// Returns whether the Java producer would retry InitProducerId until it times out.
fn is_init_retriable(error: &ClientError) -> bool {
    is_retriable(error) || error.code() == Some(ErrorCode::ConcurrentTransactions)
}

/// A record in flight.
struct InFlightRecord {
    at: i64,
    bytes: usize,
    steady: bool,
}

struct Run {
    plan: Plan,
    /// `max.block.ms`.
    max_block: Duration,
    producer: Producer,
    stats: Stats,
    steady: Option<Stats>,
    /// In-flight records by partition, in send order, which is also the order of the responses.
    in_flight: HashMap<i32, VecDeque<InFlightRecord>>,
    failed: bool,
    interrupt: Interrupt,
}

impl Run {
    fn new(plan: Plan, max_block: Duration, producer: Producer, interrupt: Interrupt) -> Run {
        let stats = Stats::new(plan.records, plan.interval, false);
        Run { plan, max_block, producer, stats, steady: None, in_flight: HashMap::new(), failed: false, interrupt }
    }

    async fn run(mut self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        if self.plan.warmup > 0 {
            writeln!(
                streams.out,
                "Warmup first {} records. Steady state results will print after the complete test summary.",
                self.plan.warmup
            )?;
            streams.out.flush()?;
        }
        if self.plan.transaction.is_some() {
            let interrupt = self.interrupt.clone();
            let initialized = tokio::select! {
                initialized = self.init_transactions() => initialized,
                signal = interrupt.wait() => return Err(Stop::Exit(signal.exit_code())),
            };
            match initialized {
                Ok(()) => {}
                Err(error) if is_init_retriable(&error) => {
                    let text = format!(
                        "Timeout expired after {}ms while awaiting InitProducerId. InitTransactions timed out - did not complete coordinator discovery or receive the InitProducerId response within max.block.ms.",
                        self.max_block.as_millis()
                    );
                    return Err(Stop::uncaught("org.apache.kafka.common.errors.TimeoutException", text));
                }
                Err(ClientError::Refused { code, message, .. }) => {
                    let id = self.plan.properties.get("transactional.id").unwrap_or_default();
                    let text = match message {
                        // Only FindCoordinator errors carry a message from the broker.
                        Some(message) => format!(
                            "Could not find a coordinator with type TRANSACTION with key {id} due to unexpected error: {message}"
                        ),
                        None => format!("Unexpected error in InitProducerIdResponse; {}", code.message()),
                    };
                    return Err(Stop::uncaught("org.apache.kafka.common.KafkaException", text));
                }
                Err(error) => {
                    self.fail(&error, streams)?;
                    return Err(Stop::Exit(1));
                }
            }
        }
        self.send_all(streams).await?;
        // Count each remaining response as it arrives, rather than after all of them have.
        while !self.failed {
            let more = self.producer.drain().await;
            self.count_deliveries(streams)?;
            match more {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => self.fail(&error, streams)?,
            }
        }
        self.count_deliveries(streams)?;
        streams.out.write_all(self.stats.summary().as_bytes())?;
        if let Some(steady) = &mut self.steady {
            streams.out.write_all(steady.summary().as_bytes())?;
        }
        if self.plan.print_metrics {
            streams.out.flush()?;
            writeln!(streams.err, "--print-metrics has no effect: those metrics exist only in the Java client")?;
        }

        let is_complete = !self.failed && self.producer.delivered() as i64 >= self.plan.records;
        match self.interrupt.signal() {
            Some(signal) => {
                if !is_complete {
                    report::missing(format!("interrupted after {}", plural(self.producer.delivered(), "record")));
                }
                Err(Stop::Exit(signal.exit_code()))
            }
            None if is_complete => Ok(()),
            None => Err(Stop::Exit(1)),
        }
    }

    /// Initializes transactions, and retries for `max.block.ms` while the cluster is not ready.
    async fn init_transactions(&mut self) -> Result<(), ClientError> {
        let started = std::time::Instant::now();
        loop {
            match self.producer.init_transactions().await {
                Err(error) if is_init_retriable(&error) && started.elapsed() < self.max_block => back_off(&error).await,
                done => return done,
            }
        }
    }

    async fn send_all(&mut self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let topic = self.plan.topic.clone();
        let mut throttle = Throttle::new(self.plan.throughput);
        let mut open_since = None;
        let mut has_metadata = false;
        for n in 0..self.plan.records {
            if self.interrupt.is_set() {
                break;
            }
            if !has_metadata {
                let ready = tokio::select! {
                    ready = wait_for_topic(&mut self.producer, &topic, self.max_block) => ready,
                    _ = self.interrupt.wait() => break,
                };
                match ready {
                    Ok(()) => has_metadata = true,
                    Err(NotReady::TimedOut(failure)) if self.plan.transaction.is_none() => {
                        writeln!(streams.err, "{failure}")?;
                        continue;
                    }
                    Err(NotReady::TimedOut(failure)) => {
                        return Err(Stop::uncaught(&failure.exception, &failure.message));
                    }
                    Err(NotReady::Failed(error)) => return self.fail(&error, streams),
                }
            }
            if self.plan.warmup > 0 && n == self.plan.warmup {
                self.steady = Some(Stats::new(self.plan.records - n, self.plan.interval, true));
                self.stats.suppress_interval_lines();
            }
            let value = self.plan.payload.next(n, &mut self.plan.random);
            let bytes = value.len();
            if self.plan.transaction.is_some() && open_since.is_none() {
                if let Err(error) = self.producer.begin_transaction() {
                    return self.fail(&error, streams);
                }
                open_since = Some(millis());
            }
            let key = self.plan.keys.next(n, &mut self.plan.random);
            let at = millis();
            let record = ProducerRecord {
                topic: &topic,
                key: key.as_deref().map(str::as_bytes),
                value: Some(value),
                timestamp: Some(TimestampMs(at)),
                ..ProducerRecord::default()
            };
            match self.producer.send(&record).await {
                Ok(partition) => {
                    let sent = InFlightRecord { at, bytes, steady: self.steady.is_some() };
                    self.in_flight.entry(partition).or_default().push_back(sent);
                }
                // An oversized record does not affect the following ones.
                Err(error) if error.code() == Some(ErrorCode::MessageTooLarge) && self.producer.failure().is_none() => {
                    writeln!(streams.err, "{}", Failure::from_ops_error(&OpsError::Client(error), "produce"))?;
                }
                Err(error) => {
                    self.count_deliveries(streams)?;
                    return self.fail(&error, streams);
                }
            }
            self.count_deliveries(streams)?;
            if let (Some(duration), Some(since)) = (self.plan.transaction, open_since)
                && duration <= at - since
            {
                self.commit(streams).await?;
                open_since = None;
            }
            if let Some(pause) = throttle.pause(n, at).filter(|_| !self.failed) {
                self.wait(pause, streams).await?;
            }
            if self.failed {
                return Ok(());
            }
        }
        if open_since.is_some() {
            self.commit(streams).await?;
        }
        Ok(())
    }

    /// Commits the open transaction, counting each outstanding response as it arrives.
    async fn commit(&mut self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        loop {
            let more = self.producer.drain().await;
            self.count_deliveries(streams)?;
            match more {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => return self.fail(&error, streams),
            }
        }
        match self.producer.commit_transaction().await {
            Ok(()) => Ok(()),
            Err(error) => self.fail(&error, streams),
        }
    }

    /// Waits for `pause`, and counts the responses that arrive in the meantime.
    async fn wait(&mut self, pause: Duration, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let mut over = std::pin::pin!(tokio::time::sleep(pause));
        loop {
            let driven = tokio::select! {
                () = &mut over => return Ok(()),
                _ = self.interrupt.wait() => return Ok(()),
                driven = self.producer.drive() => driven,
            };
            self.count_deliveries(streams)?;
            if let Err(error) = driven {
                return self.fail(&error, streams);
            }
        }
    }

    /// Prints the error and ends the run. Kafka's tool instead prints the same stack trace for every following record.
    fn fail(&mut self, error: &ClientError, streams: &mut Streams<'_>) -> Result<(), Stop> {
        self.failed = true;
        streams.out.flush()?;
        writeln!(streams.err, "{}", Failure::from_ops_error(&OpsError::Client(error.clone()), "produce"))?;
        Ok(())
    }

    /// Counts the records acknowledged since the last call.
    fn count_deliveries(&mut self, streams: &mut Streams<'_>) -> Result<(), Stop> {
        let deliveries = self.producer.take_deliveries();
        if deliveries.is_empty() {
            return Ok(());
        }
        let now = millis();
        for Delivery { partition, count, result, .. } in deliveries {
            let Some(queue) = self.in_flight.get_mut(&partition) else { continue };
            for sent in queue.drain(..queue.len().min(count as usize)) {
                if result.is_err() {
                    continue;
                }
                let latency = (now - sent.at) as i32;
                let lines = self.stats.record(latency, sent.bytes, now);
                let steady = self.steady.as_mut().filter(|_| sent.steady);
                let more = steady.and_then(|steady| steady.record(latency, sent.bytes, now));
                for lines in [lines, more].into_iter().flatten() {
                    streams.out.write_all(lines.as_bytes())?;
                    streams.out.flush()?;
                }
            }
        }
        Ok(())
    }
}

/// Limits the record rate (`org.apache.kafka.server.util.ThroughputThrottler`). Short pauses accumulate until they are
/// long enough to sleep.
pub(crate) struct Throttle {
    target: f64,
    start: i64,
    step: Duration,
    sleep_deficit: Duration,
}

impl Throttle {
    const MIN_SLEEP: Duration = Duration::from_millis(2);

    pub(crate) fn new(target: f64) -> Throttle {
        let step = if target > 0.0 { Duration::try_from_secs_f64(1.0 / target) } else { Ok(Duration::MAX) };
        Throttle { target, start: millis(), step: step.unwrap_or(Duration::MAX), sleep_deficit: Duration::ZERO }
    }

    /// Returns how long to pause after record `n`, which was sent at `now`. A rate of 0 pauses forever.
    pub(crate) fn pause(&mut self, n: i64, now: i64) -> Option<Duration> {
        // Count at least 1 ms, because a whole run can fit in the first millisecond, which Kafka's tools do not
        // throttle.
        let seconds = (now - self.start).max(1) as f32 / 1000.0;
        if self.target < 0.0 || n as f64 / f64::from(seconds) <= self.target {
            return None;
        }
        self.sleep_deficit = self.sleep_deficit.saturating_add(self.step);
        (self.sleep_deficit >= Throttle::MIN_SLEEP)
            .then(|| std::mem::take(&mut self.sleep_deficit).min(Duration::from_secs(u32::MAX.into())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_matches_kafka() {
        assert_eq!(PARSER.help(), include_str!("../../../../tests/data/golden/kafka-producer-perf-test.help"));
    }

    fn run_captured(line: &[&str]) -> (u8, String, String) {
        let args: Vec<String> = line.iter().map(|&word| word.to_owned()).collect();
        let mut out = Vec::new();
        let mut err = Vec::new();
        let mut streams = Streams { out: &mut out, err: &mut err };
        let code = run(&args, &mut streams).map_or_else(|stop| stop.finish(&[], &mut streams), |()| 0);
        (code, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
    }

    #[test]
    fn prints_help_without_arguments_and_exits_with_1_on_help_flag() {
        assert_eq!(run_captured(&[]), (0, PARSER.help(), String::new()));
        assert_eq!(run_captured(&["--help"]), (1, PARSER.help(), String::new()));
    }

    #[test]
    fn throttle_accumulates_short_pauses() {
        let mut throttle = Throttle::new(1_000.0);
        assert_eq!(throttle.pause(500, throttle.start + 1_000), None, "below the rate");
        assert_eq!(throttle.pause(1_001, throttle.start + 1_000), None, "1 ms is too short");
        assert_eq!(throttle.pause(1_002, throttle.start + 1_000), Some(Duration::from_millis(2)));
        assert_eq!(
            Throttle { start: 7, ..Throttle::new(2.0) }.pause(1, 7),
            Some(Duration::from_millis(500)),
            "throttles in the first millisecond"
        );
        assert_eq!(Throttle::new(-1.0).pause(1_000_000, i64::MAX), None);
        assert!(Throttle { start: 0, ..Throttle::new(0.0) }.pause(1, 1_000) > Some(Duration::from_secs(3_600)));
    }
}
