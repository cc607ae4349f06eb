"""What the cluster says of itself: leaders, replicas in sync, the active controller, and every record at the end."""

import random
import subprocess
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, IsolationLevel, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from tests.suites.chaos import probe_requests
from tests.harness.isolated.network import address
from tests.harness.isolated.nodes import KAFKA
from tests.suites.chaos.protocol import active_controller, fetch
from tests.suites.chaos.red import Red
from tests.harness.waits import holds_within

ANSWER_SECONDS = 5
TOOL_SECONDS = 60


class Cluster:
    def __init__(self, nodes, topics):
        self.nodes = nodes
        self.topics = topics
        self.replicas = min(3, len(nodes))
        self.bootstrap = ",".join(node.bootstrap for node in nodes)
        self.admin = AdminClient({"bootstrap.servers": self.bootstrap, "socket.timeout.ms": 5000, "log_level": 0})
        # Short intervals, so that a measured pause is the cluster's and not the client's.
        self.producer_config = {
            "bootstrap.servers": self.bootstrap,
            "enable.idempotence": True,
            "acks": "all",
            # A deleted topic would return with one replica, and stay offline once that node's disks are wiped.
            "allow.auto.create.topics": False,
            "retry.backoff.max.ms": 100,
            "reconnect.backoff.max.ms": 500,
            "topic.metadata.refresh.interval.ms": 250,
            "metadata.max.age.ms": 60_000,
            "log_level": 0,
        }

    def try_tool(self, *words):
        command = [self.nodes[0].binary, *words, "--bootstrap-server", self.bootstrap]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)

    def tool(self, *words):
        """Runs a logbus command until it succeeds, because a controller election may be in progress."""
        results = []

        def succeeds():
            results.append(self.try_tool(*words))
            return results[-1].returncode == 0

        if not holds_within(succeeds, TOOL_SECONDS, pause=1):
            raise Red(f"`logbus {' '.join(words)}` fails: {results[-1].stderr.strip()}")

    def change_metadata(self, topic):
        """Makes every node append to its metadata log, with a config change that has no effect on the run."""
        self.tool("kafka-configs", "--alter", "--topic", topic, "--add-config", f"delete.retention.ms={time.time_ns() // 10**6}")

    def elect_preferred(self, replicas):
        """Makes the first of each partition's replicas its leader."""

        def is_elected():
            self.try_tool("partitions", "elect", "--all")
            views = [self.states(node) for node in self.nodes]
            return all(key in view and view[key].leader == ids[0] for view in views for key, ids in replicas.items())

        if not holds_within(is_elected, TOOL_SECONDS, pause=0.5):
            raise Red(f"the preferred leaders are not elected: {replicas}")

    def states(self, node=None):
        """Returns the partitions of all topics according to this node, or to any node. Empty if none responds."""
        for asked in [node] if node else random.sample(self.nodes, len(self.nodes)):
            try:
                return probe_requests.metadata(asked.id)
            except OSError:
                continue
        return {}

    def create_topics(self, configs):
        """`configs` has settings of single topics."""
        common = {"min.insync.replicas": str(min(2, self.replicas))}
        wanted = [
            NewTopic(name, count, self.replicas, config={**common, **configs.get(name, {})})
            for name, count in self.topics.items()
        ]
        for name, made in self.admin.create_topics(wanted, request_timeout=30).items():
            try:
                made.result()
            except KafkaException as e:
                raise SystemExit(f"cannot create {name}: {e}") from e

    def partitions(self):
        """Every partition's metadata, or nothing while no broker answers."""
        try:
            metadata = self.admin.list_topics(timeout=ANSWER_SECONDS)
        except KafkaException:
            return {}
        return {
            (name, index): partition
            for name in self.topics
            if name in metadata.topics
            for index, partition in metadata.topics[name].partitions.items()
        }

    def is_in_sync(self):
        return not self.out_of_sync()

    def out_of_sync(self):
        """Returns the partitions that lack a leader or a full ISR, internal ones included. It asks every node, because
        one that was paused or cut off still reports the ISR from before."""
        views = {node.id: self.states(node) for node in self.nodes}
        keys = {(topic, index) for topic, count in self.topics.items() for index in range(count)}.union(*views.values())
        found = {}
        for number, view in views.items():
            for key in keys:
                state = view.get(key)
                if state is None or state.leader < 0 or len(state.isr) < len(state.replicas):
                    found[key] = state or f"unknown to node {number}"
        return found

    def leader(self, dice):
        """A node that leads some partition."""
        led = sorted({p.leader for p in self.partitions().values() if p.leader > 0})
        return self._node(dice.choice(led)) if led else None

    def follower(self, dice):
        """A node that follows in some partition's ISR, and is not the active controller."""
        controller = self.controller()
        found = {r for p in self.partitions().values() for r in p.isrs if r != p.leader}
        found.discard(controller.id if controller else None)
        return self._node(dice.choice(sorted(found))) if found else None

    def controller(self):
        """The node whose controller is active, as a node that runs knows it."""
        for node in random.sample(self.nodes, len(self.nodes)):
            leader = active_controller(address(node.id), KAFKA) if node.runs() else None
            if leader is not None and leader > 0:
                return self._node(leader)
        return None

    def _node(self, number):
        return next((node for node in self.nodes if node.id == number), None)

    def ends(self, topics=None, seconds=20):
        """The first offset and the end of every partition."""
        # Else librdkafka asks with the leaders' terms that it remembers, which a restart makes too old for minutes.
        self.admin.list_topics(timeout=seconds)
        asked = [TopicPartition(t, i) for t, count in (topics or self.topics).items() for i in range(count)]

        def ask(spec):
            isolation = IsolationLevel.READ_COMMITTED
            answers = self.admin.list_offsets({p: spec for p in asked}, isolation_level=isolation, request_timeout=seconds)
            return {(p.topic, p.partition): answer.result().offset for p, answer in answers.items()}

        starts, ends = ask(OffsetSpec.earliest()), ask(OffsetSpec.latest())
        untold = [key for key in asked if min(starts[key.topic, key.partition], ends[key.topic, key.partition]) < 0]
        if untold:
            # It may give no error with that: the leader went away meanwhile.
            raise KafkaException(KafkaError(KafkaError.LEADER_NOT_AVAILABLE, f"{untold[0]} tells no offset"))
        return {key: (starts[key], ends[key]) for key in starts}

    def read_replica(self, node, seconds):
        """Reads every partition that a node has from the node itself, until all came whole: what was damaged is found by
        that and fetched anew from the others. Gives those that did not come whole in time."""
        ends = self.ends()
        open_ends = {key: end for key, (start, end) in ends.items() if end > start}
        positions = {key: ends[key][0] for key in open_ends}

        def step():
            try:
                reached = fetch(address(node.id), KAFKA, {key: positions[key] for key in open_ends})
                if None in reached.values():
                    # Retention may have moved the start meanwhile.
                    ends.update(self.ends())
            except (OSError, KafkaException):
                return False
            for key, offset in reached.items():
                # Refused: it is damaged, or being mended, and what was read may be gone again.
                positions[key] = ends[key][0] if offset is None else offset
                if positions[key] >= open_ends[key]:
                    del open_ends[key]
            return not open_ends

        holds_within(step, seconds, pause=0.05)
        return {key: (positions[key], end) for key, end in open_ends.items()}

    def _ends_after_elections(self, seconds):
        """Like `ends`, but waits for new leaders, which report no end offset until their followers fetch (KIP-207)."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                return self.ends()
            except KafkaException as error:
                if error.args[0].code() != KafkaError.OFFSET_NOT_AVAILABLE or time.monotonic() > deadline:
                    raise
            time.sleep(0.1)

    def read_everything(self, seconds):
        """Every record of every partition: (start, [(offset, value)]) by partition, and those that did not come whole."""
        ends = self._ends_after_elections(seconds)
        read = {key: (start, []) for key, (start, _) in ends.items()}
        open_ends = {key: end for key, (start, end) in ends.items() if end > start}
        consumer = Consumer({
            "bootstrap.servers": self.bootstrap,
            "group.id": "chaos-final",
            "isolation.level": "read_committed",
            "auto.offset.reset": "error",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "log_level": 0,
        })
        consumer.assign([TopicPartition(t, i, OFFSET_BEGINNING) for t, i in open_ends])

        def step():
            for message in consumer.consume(5000, timeout=0.5):
                key = (message.topic(), message.partition())
                if message.error() is None:
                    read[key][1].append((message.offset(), value_of(message.value())))
                # The end may be that of a control record, which nobody is shown: EOF says that it is reached.
                if message.offset() is not None and message.offset() + 1 >= open_ends.get(key, 0):
                    open_ends.pop(key, None)
            return not open_ends

        holds_within(step, seconds, pause=0)
        consumer.close()
        return read, open_ends


def value_of(payload):
    """The number that a record's payload begins with."""
    return int(payload.split(b":", 1)[0])
