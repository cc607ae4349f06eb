"""Drills: what clients feel while a cluster of real processes loses a node, restarts one by one, or moves data.

    benches/run drills failover [--partitions 10000]   kill -9 of a broker: until every partition takes records again
    benches/run drills rolling  [--rounds 1]           each node stopped in order and started, under load
    benches/run drills move     [--gib 5]              a topic moved with a throttle and a kill -9 of either end, then undone
    benches/run drills tools    [--partitions 20000]   the tools' time and memory on a large cluster with many groups

Each starts a cluster in a temporary directory, and prints what it measured as JSON. The load is
librdkafka's (`make setup` has it): idempotent, acks=all, default retries; every record carries its partition's number and a
count, and `move` and `rolling` read everything back and say what was lost, doubled or out of order. Nothing else should run
meanwhile. `docs/internals/benchmarks.md` has the figures.
"""

import argparse
import collections
import contextlib
import json
import os
import subprocess
import threading
import time

from benches.compare.support import brokers
from benches.compare.support.progress import say
from tests.harness import LogbusCluster, wait_until


@contextlib.contextmanager
def started(binary, nodes, configs=None):
    """A cluster with the configs of `logbus cluster start`."""
    configs = (brokers.REPLICATED if nodes >= 3 else {}) | {"group.initial.rebalance.delay.ms": "0"} | (configs or {})
    with LogbusCluster(binary, nodes, admin=True, cheap=False, configs=configs) as cluster:
        yield cluster


def ask(cluster, *words, check=True):
    command = [cluster.logbus, *words, "-b", cluster.bootstrap]
    done = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    if check and done.returncode != 0:
        raise SystemExit(f"logbus {' '.join(words)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done


def start_again(cluster, node):
    cluster.nodes[node].start()
    cluster.wait_until_ready()


class Load:
    """Counted records to every partition of a topic, at a rate, and what became of them."""

    def __init__(self, bootstrap, topic, partitions, rate, size=1000):
        from confluent_kafka import Producer

        self.topic, self.partitions, self.rate, self.size = topic, partitions, rate, size
        self.producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 5, "log_level": 0})
        self.sent = [0] * partitions
        self.acked = [[] for _ in range(partitions)]
        self.errors = collections.Counter()
        self.last_ack = [None] * partitions
        self.gaps = []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.thread.join()

    def told(self, error, message):
        if error is not None:
            self.errors[error.name()] += 1
            return
        now, partition = time.monotonic(), message.partition()
        self.acked[partition].append(int(message.value()[:12]))
        before = self.last_ack[partition]
        if before is not None:
            self.gaps.append((now - before, now))
        self.last_ack[partition] = now

    def run(self):
        filler = b"x" * (self.size - 12)
        began, count = time.monotonic(), 0
        while not self.stopping.is_set():
            for _ in range(max(1, int((time.monotonic() - began) * self.rate) - count)):
                partition = count % self.partitions
                value = b"%012d" % self.sent[partition] + filler
                try:
                    self.producer.produce(self.topic, value, partition=partition, on_delivery=self.told)
                except BufferError:
                    break
                self.sent[partition] += 1
                count += 1
            self.producer.poll(0.002)
        self.producer.flush(120)

    def longest_gap(self, since=0.0):
        return max((gap for gap, at in self.gaps if at >= since), default=0.0)


def read_back(bootstrap, topic, partitions):
    """The counts in each partition, in the order of their offsets."""
    from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "drill-check", "enable.partition.eof": True, "log_level": 0})
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in range(partitions)])
    found, ended = [[] for _ in range(partitions)], set()
    while len(ended) < partitions:
        for message in consumer.consume(10_000, 1.0):
            if message.error():
                ended.add(message.partition())
            elif message.value()[:1].isdigit():
                found[message.partition()].append(int(message.value()[:12]))
    consumer.close()
    return found


def verdict(load, found):
    lost = doubled = disordered = 0
    for acked, read in zip(load.acked, found):
        seen = collections.Counter(read)
        lost += sum(count not in seen for count in acked)
        doubled += sum(times - 1 for times in seen.values())
        disordered += sum(b < a for a, b in zip(read, read[1:]))
    acked = sum(map(len, load.acked))
    return {"acknowledged": acked, "errors": dict(load.errors), "lost": lost, "doubled": doubled, "out_of_order": disordered}


def failover(given):
    from confluent_kafka import Producer

    with started(given.logbus, 3) as cluster:
        topics, each = given.partitions // 1000 or 1, min(given.partitions, 1000)
        for t in range(topics):
            ask(cluster, "topics", "create", f"t{t}", "--partitions", str(each))
        producer = Producer({
            "bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "linger.ms": 5,
            "topic.metadata.refresh.interval.ms": 1000, "queue.buffering.max.messages": 1_000_000, "log_level": 0,
        })

        def write_all():
            done = []
            began = time.monotonic()
            for t in range(topics):
                for p in range(each):
                    producer.produce(f"t{t}", b"x", partition=p, on_delivery=lambda error, _: done.append((time.monotonic() - began, error)))
            producer.flush(300)
            failed = [error for _, error in done if error]
            if failed or len(done) < topics * each:
                raise SystemExit(f"{len(done)} answers, {len(failed)} failed: {failed[:1]}")
            return sorted(at for at, _ in done)

        healthy = write_all()
        controller = json.loads(ask(cluster, "quorum", "describe", "-o", "json").stdout)["data"]["leader_id"]
        dead = next(node for node in (1, 2, 3) if node != controller)
        say(f"node {dead} is killed")
        killed = time.monotonic()
        cluster.nodes[dead].kill()
        times = {}

        def watch():
            while True:
                topics_now = producer.list_topics(timeout=10).topics.values()
                if all(p.leader not in (dead, -1) for t in topics_now for p in t.partitions.values()):
                    times["led by the living"] = time.monotonic() - killed
                    return
                time.sleep(0.1)

        watcher = threading.Thread(target=watch)
        watcher.start()
        after = write_all()
        watcher.join()
        again = write_all()
        return {
            "partitions": topics * each, "session_s": 9,
            "first write of each, s": healthy[-1], "write after the kill: half, all, s": [after[len(after) // 2], after[-1]],
            "led by the living, s": times["led by the living"], "a write of each afterwards, s": again[-1],
        }


def is_in_sync(cluster):
    report = ask(cluster, "isr", "-o", "json", check=False).stdout
    return report and not json.loads(report)["data"]


def rolling(given):
    from confluent_kafka import Consumer

    partitions = 12
    with started(given.logbus, 3) as cluster:
        ask(cluster, "topics", "create", "rolled", "--partitions", str(partitions))
        rebalances, stop = [], threading.Event()

        def consume():
            consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "drill", "auto.offset.reset": "earliest", "log_level": 0})
            consumer.subscribe(["rolled"], on_assign=lambda *_: rebalances.append(time.monotonic()))
            while not stop.is_set():
                consumer.consume(1000, 0.2)
            consumer.close()

        members = [threading.Thread(target=consume) for _ in range(2)]
        [member.start() for member in members]
        steps = []
        try:
            with Load(cluster.bootstrap, "rolled", partitions, given.rate) as load:
                time.sleep(8)
                for node in [1, 2, 3] * given.rounds:
                    began, before = time.monotonic(), len(rebalances)
                    cluster.nodes[node].stop()
                    stopped = time.monotonic() - began
                    start_again(cluster, node)
                    wait_until("all replicas are in sync", lambda: is_in_sync(cluster))
                    time.sleep(5)
                    steps.append({
                        "node": node, "stop_s": round(stopped, 2), "longest gap of a partition, ms": round(load.longest_gap(began) * 1000),
                        "assignments to two members": len(rebalances) - before,
                    })
                    say(str(steps[-1]))
        finally:
            stop.set()
            [member.join() for member in members]
        return {"steps": steps, **verdict(load, read_back(cluster.bootstrap, "rolled", partitions))}


def move(given):
    partitions = 4
    with started(given.logbus, 4, {"log.segment.bytes": "268435456"}) as cluster:
        ask(cluster, "topics", "create", "moved", "--assignment", "1:2,2:1,1:2,2:1", "--config", "min.insync.replicas=1")
        ask(cluster, "bench", "produce", "moved", "--size", "1000", "--records", str(given.gib * (1 << 30) // 1000), "--timeout", "600s")
        plan, undo = os.path.join(cluster.home, "plan.json"), os.path.join(cluster.home, "undo.json")
        ask(cluster, "partitions", "reassign", "plan", "--topic", "moved", "--onto", "3,4", "--out", plan, check=False)
        with Load(cluster.bootstrap, "moved", partitions, given.rate) as load:
            time.sleep(3)
            began = time.monotonic()
            words = [given.logbus, "partitions", "reassign", "apply", plan, "--throttle", "20MB", "--undo", undo, "-b", cluster.bootstrap]
            apply = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            sizes, kills = [], {60: 3, 120: 1}
            while apply.poll() is None:
                at = time.monotonic() - began
                sizes.append((at, [size_of(cluster.nodes[n].data_dir, "moved-") for n in (3, 4)]))
                due = next((k for k in kills if at >= k), None)
                if due:
                    node = kills.pop(due)
                    say(f"kill -9 of node {node}")
                    cluster.nodes[node].kill()
                    time.sleep(5)
                    start_again(cluster, node)
                time.sleep(1)
            moved = time.monotonic() - began
            say(f"moved in {moved:.0f} s: {apply.stdout.read()[-600:]}")
            throttles = ask(cluster, "configs", "describe", "--topic", "moved", "-o", "json").stdout
            say("the way back")
            back = ask(cluster, "partitions", "reassign", "apply", undo, "--timeout", "600s", check=False)
        described = ask(cluster, "topics", "describe", "moved").stdout
        say(described)
        windows = []
        for begin, end in zip(sizes, sizes[20:]):
            windows.append([round((b - a) / (end[0] - begin[0]) / 1e6, 1) for a, b in zip(begin[1], end[1])])
        rates = [[w[i] for w in windows if w[i] > 0] for i in (0, 1)]
        return {
            "moved_s": moved, "exit": apply.returncode, "throttle left": "throttled" in throttles,
            "MB/s of each destination in 20 s: least, median, most": [[min(r), sorted(r)[len(r) // 2], max(r)] for r in rates if r],
            "undone": back.returncode, **verdict(load, read_back(cluster.bootstrap, "moved", partitions)),
        }


def tools(given):
    """One node, since the tools ask as much of one as of many; every partition has records, every group offsets in ten."""
    from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
    from confluent_kafka.admin import AdminClient

    with started(given.logbus, 1) as cluster:
        topics, each = given.partitions // 1000, 1000
        for t in range(topics):
            ask(cluster, "topics", "create", f"t{t}", "--partitions", str(each))
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "linger.ms": 5, "log_level": 0, "queue.buffering.max.messages": 1_000_000})
        failed = []
        for t in range(topics):
            for p in range(each):
                producer.produce(f"t{t}", b"x" * 100, partition=p, on_delivery=lambda error, _: error and failed.append(error))
        producer.flush(300)
        say(f"{topics * each} partitions written, {len(failed)} failed {failed[:1]}")
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        for g in range(given.groups):
            offsets = [TopicPartition(f"t{g % topics}", (g * 10 + p) % each, 0) for p in range(10)]
            done = admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(f"group-{g:04}", offsets)])
            [future.result() for future in done.values()]
        say(f"{given.groups} groups have offsets")
        read = {"partitions": topics * each, "groups": given.groups, "failed writes": len(failed)}
        for words in (["topics", "list"], ["topics", "describe"], ["lag", "--all"], ["health"], ["groups", "list"]):
            timed = ["/usr/bin/time", "-f", "%e %M", given.logbus, *words, "-b", cluster.bootstrap]
            runs = [subprocess.run(timed, capture_output=True, text=True) for _ in range(3)]
            figures = [run.stderr.splitlines()[-1].split() for run in runs]
            read[" ".join(words)] = {
                "s": [float(seconds) for seconds, _ in figures], "MB": max(int(kib) for _, kib in figures) * 1024 // 10**6,
                "exit": runs[0].returncode, "rows": len(runs[0].stdout.splitlines()),
            }
        return read


def size_of(data, prefix):
    """Bytes of the logs in a data directory."""
    total = 0
    for name in os.listdir(data):
        if name.startswith(prefix):
            with os.scandir(os.path.join(data, name)) as files:
                total += sum(f.stat().st_size for f in files if f.name.endswith(".log"))
    return total


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("drill", choices=["failover", "rolling", "move", "tools"])
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--partitions", type=int, help="failover, tools: partitions of the cluster")
    parser.add_argument("--groups", type=int, default=2000, help="tools: groups of the cluster")
    parser.add_argument("--rounds", type=int, default=1, help="rolling: how often every node is restarted")
    parser.add_argument("--gib", type=int, default=5, help="move: size of the topic")
    parser.add_argument("--rate", type=int, default=2000, help="records a second of the load")
    given = parser.parse_args()
    given.partitions = given.partitions or (20_000 if given.drill == "tools" else 10_000)
    read = globals()[given.drill](given)
    print(json.dumps(read, indent=2))
    return 1 if any(read.get(wrong) for wrong in ("lost", "doubled", "out_of_order", "errors", "exit", "undone")) else 0
