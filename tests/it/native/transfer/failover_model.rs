//! Runs applications, a standby, failovers and cutovers in a random order. At the end, no consumer has skipped a record,
//! every record decodes as it was produced, and every exit code 0 was true. `retention` does the same with configs
//! and trims, and checks that no command deletes records as a side effect.

mod retention;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use logbus_client::{ClientConfig, Cluster, Isolation, OffsetAt};
use logbus_transfer::fetch::Fetcher;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Codec, Running, Side, Transaction, runtime, sides};
use crate::support::harness::wait_until;
use crate::support::http::request;

const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
];
/// The topics with Avro records, and their subjects.
const SUBJECTS: [(&str, &str); 2] = [("home", "home-value"), ("abroad", ":.eu:abroad-value")];
/// `events` and `dead` are read. A named query fills `results`, and a redrive fills `retried`.
const TOPICS: [&str; 6] = ["events", "results", "dead", "retried", "home", "abroad"];
const GROUPS: [&str; 2] = ["batch", "member"];
const KINDS: [&str; 17] = [
    "expired",
    "config",
    "second destination",
    "batch",
    "member",
    "abort",
    "schema",
    "redrive",
    "query",
    "hidden",
    "restart",
    "cutover",
    "fenced",
    "unfenced",
    "returned",
    "recovered",
    "fail back",
];

/// The number of times that each kind of step has taken effect.
type Counts = BTreeMap<&'static str, usize>;

struct Model {
    /// The cluster that applications use, and the other one.
    active: Side,
    passive: Side,
    random: TestRng,
    standby: Option<Running>,
    /// The number of the state directory.
    generation: usize,
    next: u32,
    /// The ID and the number of the second field of each subject's latest schema, in the active cluster.
    schemas: BTreeMap<&'static str, (u32, u32)>,
    /// The JSON of each Avro record.
    avro: BTreeSet<String>,
    read: BTreeMap<&'static str, BTreeSet<String>>,
    /// Whether a failover allows results and dead letters to be sent twice.
    may_repeat: bool,
    /// The records whose results may have stayed in a lost cluster.
    excused: BTreeSet<String>,
    story: Vec<String>,
    counts: Counts,
}

fn number(value: &str) -> String {
    value.chars().filter(char::is_ascii_digit).collect()
}

fn zigzag(n: u32) -> Vec<u8> {
    let (mut rest, mut bytes) = (n << 1, Vec::new());
    while rest >= 0x80 {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    [bytes, vec![rest as u8]].concat()
}

/// Returns the offsets and values of the committed records.
fn log(side: &Side, topic: &str) -> Vec<(i64, String)> {
    let (cluster, at) = (Cluster::new(ClientConfig::new(vec![side.broker.bootstrap()])), (topic.to_owned(), 0));
    let read = async {
        let ends = cluster.list_offsets(vec![(at.clone(), OffsetAt::Latest)], Isolation::ReadCommitted).await.ok()?;
        let (mut fetcher, mut log) =
            (Fetcher::new(&cluster, vec![(at.clone(), 0..ends[&at].ok()?.offset)]), Vec::new());
        while let Some(chunks) = fetcher.next().await.ok()? {
            for batch in chunks.iter().flat_map(|chunk| &chunk.batches) {
                for record in batch.records(&mut Vec::new()).unwrap().flatten() {
                    log.push((record.offset.0, record.value.unwrap().iter().copied().map(char::from).collect()));
                }
            }
        }
        Some(log)
    };
    // The lookup would wait for a topic that the standby has not created yet.
    let exists = async { cluster.topic(topic, false).await.is_ok() };
    runtime().block_on(async { if exists.await { read.await } else { None } }).unwrap_or_default()
}

fn decoded(side: &Side) -> Vec<String> {
    let read = |topic| side.done(&format!("consume {topic} --from-beginning --until end -q --schema-registry @R"));
    SUBJECTS.iter().flat_map(|(topic, _)| Vec::from_iter(read(topic).lines().map(str::to_owned))).collect()
}

fn values(side: &Side, topic: &str) -> Vec<String> {
    log(side, topic).into_iter().map(|(_, value)| value).collect()
}

impl Model {
    fn below(&mut self, limit: u32) -> u32 {
        self.random.next_u32() % limit
    }

    fn note(&mut self, kind: &'static str) {
        self.story.push(kind.to_owned());
        *self.counts.entry(kind).or_default() += 1;
    }

    #[track_caller]
    fn check(&self, holds: bool, what: &str) {
        assert!(holds, "{what}\n{:#?}\n{}", self.story, self.standby.as_ref().map(Running::err).unwrap_or_default());
    }

    fn numbers(&mut self) -> std::ops::Range<u32> {
        let start = self.next;
        self.next += 1 + self.below(8);
        start..self.next
    }

    fn copy(&self, more: &str) -> String {
        format!("copy * * @TO @SCHEMAS --state s{} --create-topics{more}", self.generation)
    }

    fn start_standby(&self, from: &Side) -> Running {
        from.spawn(&self.copy(" --translate-offsets --follow --sync-interval 200ms"))
    }

    fn produce(&mut self) {
        let events = Vec::from_iter(self.numbers().map(|n| json!({"n": n}).to_string().into_bytes()));
        self.active.client().produce_all("events", 0, Codec::Lz4, events);
        for n in self.numbers().take(2) {
            let options = format!("dead -H kafka_dlt-original-topic=retried -H kind={}", self.below(2));
            self.active.produce(&options, &format!("{n}\n"));
        }
        let (topic, subject) = SUBJECTS[self.below(2) as usize];
        let ((id, field), n) = (self.schemas[subject], self.numbers().start);
        self.active.client().produce_all(
            topic,
            0,
            Codec::None,
            [[&[0][..], &id.to_be_bytes(), &zigzag(n), &[2]].concat()],
        );
        self.avro.insert(format!(r#"{{"n":{n},"f{field}":1}}"#));
    }

    fn register(&mut self, subject: &'static str) {
        let field = self.numbers().start;
        let fields =
            ["n".to_owned(), format!("f{field}")].map(|name| json!({"name": name, "type": "int", "default": 0}));
        let body = json!({"schema": json!({"type": "record", "name": "Entry", "fields": fields}).to_string()});
        let response =
            request(&self.active.broker, "POST", &format!("/subjects/{subject}/versions"), &body.to_string());
        self.schemas.insert(subject, (response.json()["id"].as_u64().unwrap() as u32, field));
    }

    /// Reads some or all events. A group without an offset starts at the earliest, as the runbook says.
    fn consume(&mut self, group: &'static str, most: usize) {
        let from = self.active.offset(group, "events").unwrap_or(0);
        let unread =
            Vec::from_iter(log(&self.active, "events").into_iter().filter(|(offset, _)| *offset >= from).take(most));
        let Some((last, _)) = unread.last() else { return };
        let read = if group == "member" {
            let line =
                format!("consume events --group member --from-beginning --read-committed -q -n {}", unread.len());
            self.active.done(&line).lines().map(str::to_owned).collect()
        } else {
            self.active.commit_directly(group, "events", last + 1);
            Vec::from_iter(unread.into_iter().map(|(_, value)| value))
        };
        self.read.entry(group).or_default().extend(read);
        self.note(group);
    }

    fn redrive(&mut self, filter: &str) {
        self.active.done(&format!("redrive dead{filter}"));
        self.note("redrive");
    }

    /// Tries to send dead letters to the other cluster too, which must not use them up.
    fn redrive_elsewhere(&mut self) {
        self.redrive("");
        self.produce();
        let ran = self.active.run("redrive dead @TO", "");
        self.check(ran.code == 1 && ran.err.contains("belongs to a redrive"), &ran.err);
        self.note("second destination");
    }

    /// Raises a retention while no standby runs.
    fn change_config(&mut self) {
        self.standby = None;
        let retention_ms = (1_000_000_000 + u64::from(self.numbers().start)).to_string();
        self.active.done(&format!("configs set --topic events retention.ms={retention_ms} --execute"));
        self.catch_up();
        self.check(
            wait_until(|| self.passive.config("events", "retention.ms") == retention_ms),
            "the retention differs",
        );
        self.note("config");
    }

    /// Runs the named query until it has committed the end of its input.
    fn query(&mut self) {
        let Some((last, _)) = log(&self.active, "events").pop() else { return };
        let mut query = self.active.spawn("sql --name q INSERT/**/INTO/**/results/**/SELECT/**/n/**/FROM/**/events");
        let has_ended = wait_until(|| self.active.offset("logbus-sql-q", "events") > Some(last));
        self.check(has_ended, &query.err());
        query.signal(Signal::TERM);
        query.child.wait().unwrap();
        self.note("query");
    }

    /// Does what applications do.
    fn work(&mut self) {
        match self.below(10) {
            0..=2 => self.produce(),
            3 | 4 => {
                let (group, most) = (GROUPS[self.below(2) as usize], 1 + self.below(12) as usize);
                self.consume(group, most);
            }
            5 => {
                // The records that follow have other offsets in the copy.
                let topic = ["events", "dead"][self.below(2) as usize];
                Transaction::open(&self.active, topic, &["{}".to_owned()]).end(false);
                self.note("abort");
            }
            6 => {
                let subject = SUBJECTS[self.below(2) as usize].1;
                self.register(subject);
                self.note("schema");
            }
            7 | 8 => {
                let filter = ["", " --header kind=1"][self.below(2) as usize];
                self.redrive(filter);
            }
            _ => self.query(),
        }
    }

    fn has_records(&self) -> bool {
        TOPICS.iter().all(|topic| values(&self.active, topic) == values(&self.passive, topic))
    }

    /// Returns whether the applications could move, and repeat or skip nothing.
    fn is_equal(&self) -> bool {
        let unread = |side: &Side, group: &str| {
            let from = side.offset(group, "events").unwrap_or(0);
            log(side, "events").iter().filter(|(offset, _)| *offset >= from).count()
        };
        self.has_records() && GROUPS.iter().all(|group| unread(&self.active, group) == unread(&self.passive, group))
    }

    /// Waits until the standby has the records, and each subject's latest version even if no record uses it.
    fn catch_up(&mut self) {
        if self.standby.is_none() {
            self.standby = Some(self.start_standby(&self.active));
        }
        let has_schema = |(subject, (id, _)): (&&str, &(u32, u32))| {
            request(&self.passive.broker, "GET", &format!("/subjects/{subject}/versions/latest"), "").json()["id"]
                == *id
        };
        let has_note = || self.passive.offset("logbus-standby", "events").is_some();
        let is_there = wait_until(|| self.schemas.iter().all(has_schema) && has_note() && self.is_equal());
        self.check(is_there, "the standby does not catch up");
    }

    /// Runs the two checks of a cutover, and returns whether both have passed.
    fn check_cutover(&mut self) -> bool {
        self.standby = None;
        let passed = [self.copy(" --translate-offsets"), self.copy(" --verify")].map(|line| {
            let ran = self.active.run(&line, "");
            self.story.push(format!("{line}: {} {}", ran.code, ran.err));
            ran.code == 0
        });
        self.check(
            passed == [false; 2] || self.is_equal() && decoded(&self.active) == decoded(&self.passive),
            "exit code 0, but the copy differs",
        );
        passed == [true; 2]
    }

    fn check_with_hidden_resource(&mut self) {
        self.standby = None;
        self.produce();
        self.consume("batch", 1);
        let resource = ["--topic events", "--group batch"][self.below(2) as usize];
        self.active.done(&format!("acls add --deny User:ANONYMOUS --operation all {resource}"));
        let codes = [" --translate-offsets", " --verify"].map(|more| self.active.run(&self.copy(more), "").code);
        self.active.done(&format!("acls remove {resource} --yes"));
        self.note("hidden");
        self.check(!codes.contains(&0), &format!("exit codes {codes:?} while {resource} is hidden"));
    }

    /// Moves the applications to the other cluster. The old one stays as it is.
    fn switch(&mut self) {
        std::mem::swap(&mut self.active, &mut self.passive);
        self.read_schemas();
    }

    fn read_schemas(&mut self) {
        for (_, subject) in SUBJECTS {
            let latest =
                request(&self.active.broker, "GET", &format!("/subjects/{subject}/versions/latest"), "").json();
            let schema: Value = serde_json::from_str(latest["schema"].as_str().unwrap()).unwrap();
            let field = number(schema["fields"][1]["name"].as_str().unwrap()).parse().unwrap();
            self.schemas.insert(subject, (latest["id"].as_u64().unwrap() as u32, field));
        }
    }

    /// Prepares the old cluster for a copy in the opposite direction, as the runbook says.
    fn wipe_passive(&mut self) {
        self.passive.done(&format!("topics delete {} --yes", TOPICS.join(" ")));
        for (subject, permanent) in SUBJECTS.iter().flat_map(|(_, subject)| [(subject, false), (subject, true)]) {
            request(&self.passive.broker, "DELETE", &format!("/subjects/{subject}?permanent={permanent}"), "");
        }
        self.generation += 1;
    }

    fn cut_over(&mut self) {
        let has_passed = self.check_cutover();
        self.check(has_passed, "the cutover is refused");
        self.switch();
        self.wipe_passive();
        self.note(if self.generation > 1 { "fail back" } else { "cutover" });
    }

    fn fail_over(&mut self) {
        self.catch_up();
        let is_fenced = self.below(2) == 0;
        let survivor = self.standby.take().filter(|_| is_fenced && self.below(2) == 0);
        if is_fenced {
            let ran = self.passive.run("failover --execute", "");
            self.check(matches!(ran.code, 0 | 4) && ran.out.contains("Fenced"), &ran.err);
        }
        self.note(if is_fenced { "fenced" } else { "unfenced" });
        // What applications do before they notice stays in the lost cluster.
        self.produce();
        (0..self.below(4)).for_each(|_| self.work());
        self.consume("batch", usize::MAX);
        self.may_repeat = true;
        self.excused
            .extend(["results", "retried"].iter().flat_map(|topic| values(&self.active, topic)).map(|v| number(&v)));
        self.switch();
        self.produce();
        (0..self.below(4)).for_each(|_| self.work());

        if is_fenced && self.below(2) == 0 {
            // This has the effect of offsets.retention.minutes.
            self.active.done("groups delete logbus-standby --execute");
            self.note("expired");
        }
        let (before, ends) = (values(&self.active, "events"), values(&self.passive, "events").len());
        let mut returned = survivor.unwrap_or_else(|| self.start_standby(&self.passive));
        self.note("returned");
        if is_fenced {
            let is_refused = returned.exit_code() == 1 && returned.err().contains("fenced");
            self.check(is_refused && values(&self.active, "events") == before, &returned.err());
        } else {
            returned.wait_for("synced");
            std::thread::sleep(Duration::from_millis(self.below(400).into()));
        }
        self.story.push(returned.err());
        drop(returned);
        if self.below(2) == 0 {
            let recover = format!("recover @TO @SCHEMAS --state s{} --execute", self.generation);
            let line = if is_fenced { recover } else { self.copy("") };
            let mut ran = self.passive.run(&line, "");
            if ran.err.contains("retried-0 already has the next record") {
                ran = self.passive.run(&format!("{line} --accept-gaps"), "");
            }
            let has_all = |topic: &&str| {
                BTreeSet::from_iter(values(&self.active, topic))
                    .is_superset(&BTreeSet::from_iter(values(&self.passive, topic)))
            };
            // A schema ID that both clusters have given out stops only the records that use it.
            let must_have = if ran.code == 0 { &TOPICS[..] } else { &TOPICS[..4] };
            self.check(must_have.iter().all(has_all), &format!("the recovery of {ends} events: {}", ran.err));
            self.note("recovered");
        }
        self.read_schemas();
        self.wipe_passive();
    }

    fn step(&mut self) {
        match self.below(16) {
            0 => self.catch_up(),
            1 | 2 => {
                if self.below(2) == 0 {
                    self.standby.iter_mut().for_each(|standby| standby.signal(Signal::TERM));
                    std::thread::sleep(Duration::from_millis(150));
                }
                self.standby = None;
                self.work();
                self.standby = Some(self.start_standby(&self.active));
                self.note("restart");
            }
            3 => self.check_with_hidden_resource(),
            4 => self.cut_over(),
            5 | 6 => self.fail_over(),
            7 => self.change_config(),
            8 => self.redrive_elsewhere(),
            _ => self.work(),
        }
    }

    fn finish(&mut self) {
        self.cut_over();
        GROUPS.iter().for_each(|group| self.consume(group, usize::MAX));
        self.redrive("");
        self.query();
        for group in GROUPS {
            let skipped = values(&self.active, "events").into_iter().find(|event| !self.read[group].contains(event));
            self.check(skipped.is_none(), &format!("group {group} has skipped {skipped:?}"));
        }
        for (from, to) in [("events", "results"), ("dead", "retried")] {
            let sent = Vec::from_iter(values(&self.active, to).iter().map(|value| number(value)));
            for n in values(&self.active, from).iter().map(|value| number(value)) {
                let times = sent.iter().filter(|each| **each == n).count();
                let is_right = times == 1 || times > 1 && self.may_repeat || times == 0 && self.excused.contains(&n);
                self.check(is_right, &format!("{n} of {from} is in {to} {times} times"));
            }
        }
        for record in decoded(&self.active) {
            self.check(self.avro.contains(&record), &format!("{record} was not produced"));
        }
    }
}

fn run(seed: u32, steps: usize) -> Counts {
    let (active, passive) = sides([&AUTHORIZER, &AUTHORIZER]);
    active.done(&format!("topics create {}", TOPICS.join(" ")));
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_be_bytes().repeat(8));
    let (standby, generation, schemas, avro, read, may_repeat, excused, counts) = Default::default();
    let (next, story) = (1, vec![format!("FAILOVER_SEEDS={seed}..{}", seed + 1)]);
    let mut model = Model {
        active,
        passive,
        random,
        standby,
        generation,
        next,
        schemas,
        avro,
        read,
        may_repeat,
        excused,
        story,
        counts,
    };
    SUBJECTS.iter().for_each(|(_, subject)| model.register(subject));
    model.produce();
    (0..steps).for_each(|_| model.step());
    model.finish();
    model.counts
}

#[test]
fn failovers_and_cutovers_skip_nothing() {
    run(1, 12);
}

#[test]
#[ignore = "slow: make test-full"]
fn failovers_and_cutovers_skip_nothing_for_many_seeds() {
    run_seeds("100..240", &KINDS, |seed| run(seed, 12));
}

/// Runs the seeds in `FAILOVER_SEEDS`, or else `default`, and checks that each of `kinds` has taken effect.
fn run_seeds(default: &str, kinds: &[&str], run: fn(u32) -> Counts) {
    let seeds = std::env::var("FAILOVER_SEEDS").unwrap_or(default.to_owned());
    let (start, end) =
        seeds.split_once("..").map(|(start, end)| (start.parse().unwrap(), end.parse().unwrap())).unwrap();
    let (mut counts, mut failed) = (BTreeMap::<_, usize>::new(), Vec::new());
    for seed in start..end {
        match std::panic::catch_unwind(|| run(seed)) {
            Ok(own) => own.into_iter().for_each(|(kind, count)| *counts.entry(kind).or_default() += count),
            Err(_) => failed.push(seed),
        }
    }
    println!("{counts:?}");
    assert_eq!(failed, [0_u32; 0]);
    assert!(end - start < 20 || kinds.iter().all(|kind| counts.contains_key(kind)), "{counts:?}");
}
