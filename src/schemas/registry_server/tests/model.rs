//! Several nodes race on one log, with delayed and lost requests, lost responses, crashes and compaction.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde_json::{Value, json};

use super::{Log, Node, call, record};
use crate::record::{Key, KeyFields, SchemaValue};
use crate::route::{Call, Route};
use crate::subject::context_of;
use crate::write::{Attempts, Step};

const SUBJECTS: [&str; 4] = ["a", "b", ":.x:a", ":.x:b"];

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }
}

/// A request in progress.
struct Pending {
    call: Call,
    attempts: Attempts,
    /// The log end offset when the request arrived.
    since: i64,
}

/// What a history covered, so that the test cannot pass without races.
#[derive(Debug, Default)]
struct Coverage {
    acknowledged: usize,
    rejected_batches: usize,
    hard_deletes: usize,
}

struct World {
    log: Log,
    /// Reads every record before it can be compacted.
    witness: Node,
    /// Batches on their way to the broker, each with the log end offset that it was decided on.
    network: Vec<(Bytes, i64)>,
    /// The text of every id that the log ever had.
    texts: BTreeMap<(String, i32), String>,
    /// For each subject, version and id: the offset at which it stopped being live, if it did.
    lifetimes: BTreeMap<(String, i32, i32), Option<i64>>,
}

impl World {
    /// Delivers a batch, and checks what it changes.
    fn deliver(&mut self, batch: &[u8], decided_at: i64, coverage: &mut Coverage) {
        let start = self.log.end;
        if !self.log.produce(batch) {
            coverage.rejected_batches += 1;
            return;
        }
        assert_eq!(decided_at, start, "the broker stored a batch that was decided on an old state");
        for (_, key, value) in self.log.records().filter(|record| record.0 >= start) {
            let key = serde_json::from_slice::<KeyFields>(key).unwrap().into_key().unwrap();
            let Some(Key::Schema { subject, version }) = key else { continue };
            let before = self.witness.replica.state.version(&subject, version);
            let Some(value) = value.as_deref().map(|value| SchemaValue::decode(value).unwrap()) else {
                assert!(before.unwrap().deleted, "a live version was removed");
                coverage.hard_deletes += 1;
                continue;
            };
            assert!(before.is_none_or(|before| before.id == value.id && value.deleted), "a version was overwritten");
            let known = self.texts.entry((context_of(&subject).into(), value.id)).or_insert(value.content.text.clone());
            assert_eq!(*known, value.content.text, "id {} was given twice", value.id);
        }
        self.witness.catch_up(&self.log);
        let live: BTreeSet<_> = summary(&self.witness).into_iter().filter(|v| !v.3).map(|v| (v.0, v.1, v.2)).collect();
        for (_, ended) in self.lifetimes.iter_mut().filter(|(version, _)| !live.contains(*version)) {
            ended.get_or_insert(start);
        }
        self.lifetimes.extend(live.into_iter().map(|version| (version, None)));
    }

    /// Checks that an acknowledged version was live at some time during its request, with the schema that was sent.
    fn check_acknowledged(&self, pending: &Pending, subject: &str, body: &[u8]) {
        let response: Value = serde_json::from_slice(body).unwrap();
        let version = response["version"].as_i64().unwrap() as i32;
        let id = response["id"].as_i64().unwrap() as i32;
        let ended = self.lifetimes.get(&(subject.to_owned(), version, id)).expect("the version is not in the log");
        assert!(ended.is_none_or(|ended| ended >= pending.since), "the version was deleted before the request");
        assert_eq!(pending.call.json::<Value>().unwrap()["schema"], self.texts[&(context_of(subject).into(), id)]);
    }
}

fn summary(node: &Node) -> Vec<(String, i32, i32, bool)> {
    node.replica.state.all().map(|v| (v.subject.to_string(), v.number, v.id, v.deleted)).collect()
}

fn random_call(random: &mut Random) -> Call {
    let subject = SUBJECTS[random.below(SUBJECTS.len())];
    let version = 1 + random.below(3);
    let (line, body) = match random.below(12) {
        0 | 1 => (format!("DELETE /subjects/{subject}"), Value::Null),
        2..=4 => (format!("DELETE /subjects/{subject}?permanent=true"), Value::Null),
        5 => (format!("DELETE /subjects/{subject}/versions/{version}"), Value::Null),
        6 => (format!("DELETE /subjects/{subject}/versions/{version}?permanent=true"), Value::Null),
        7 => (format!("PUT /config/{subject}"), json!({ "compatibility": "FULL" })),
        _ => (format!("POST /subjects/{subject}/versions"), record("R", &[&format!("f{}_", random.below(12))])),
    };
    call(&line, body.to_string().as_bytes()).unwrap()
}

fn run(seed: u64, coverage: &mut Coverage) {
    let random = &mut Random(seed);
    let (texts, lifetimes) = Default::default();
    let mut world = World { log: Log::default(), witness: Node::new(), network: Vec::new(), texts, lifetimes };
    let mut nodes: Vec<(Node, Option<Pending>)> = (0..3).map(|_| (Node::new(), None)).collect();
    for _ in 0..500 {
        let (node, request) = &mut nodes[random.below(3)];
        match random.below(40) {
            0 => (*node, *request) = (Node::new(), None),
            1 | 2 => world.log.compact(world.log.end - random.below(4) as i64),
            3 => {
                // A day passes without requests, and the broker forgets the producer.
                world.network.clear();
                world.log.next_sequence = None;
                world.log.compact(i64::MAX);
            }
            4..=20 if !world.network.is_empty() => {
                let (batch, decided_at) = world.network.swap_remove(random.below(world.network.len()));
                // The request is lost, arrives, or arrives twice.
                for _ in 0..[0, 1, 1, 1, 1, 2][random.below(6)] {
                    world.deliver(&batch, decided_at, coverage);
                }
            }
            _ => {
                // No node sees a response to its appends, as if all of them timed out.
                let since = world.log.end;
                let new = || Pending { call: random_call(random), attempts: Attempts::default(), since };
                let pending = request.get_or_insert_with(new);
                node.catch_up(&world.log);
                assert_eq!(summary(node), summary(&world.witness), "seed {seed}: a node has another state");
                match node.step(&mut pending.attempts, &pending.call) {
                    Step::Append(batch) => world.network.push((batch, world.log.end)),
                    Step::Respond(response) => {
                        assert!(matches!(response.status, 200 | 404), "{}", String::from_utf8_lossy(&response.body));
                        if let Route::Register(subject) = &pending.call.route {
                            world.check_acknowledged(pending, subject, &response.body);
                            coverage.acknowledged += 1;
                        }
                        *request = None;
                    }
                }
            }
        }
    }
}

#[test]
fn racing_nodes_reuse_no_id_and_lose_no_acknowledged_version() {
    let mut coverage = Coverage::default();
    for seed in 0..20 {
        run(seed, &mut coverage);
    }
    assert!(
        coverage.acknowledged > 200 && coverage.rejected_batches > 200 && coverage.hard_deletes > 50,
        "{coverage:?}"
    );
}

#[test]
fn a_node_recognizes_its_own_delete_after_a_lost_response() {
    let mut single = super::Single::new();
    single.register("s", &record("R", &[]));
    let delete = call("DELETE /subjects/s", b"").unwrap();
    let mut attempts = Attempts::default();
    let mut node = Node::new();
    node.catch_up(&single.log);
    let Step::Append(batch) = node.step(&mut attempts, &delete) else { panic!("nothing to append") };
    assert!(single.log.produce(&batch));
    single.register("t", &record("R", &[]));
    node.catch_up(&single.log);
    assert!(matches!(node.step(&mut attempts, &delete), Step::Respond(response) if response.body == b"[1]"));
}
