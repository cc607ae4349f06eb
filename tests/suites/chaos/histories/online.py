"""Steps that need no restart. Each may also run while a node or a disk is down, and does nothing if it cannot."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
from collections.abc import Callable, Iterator, Mapping

from tests.harness.isolated.disks import Disk
from tests.harness.waits import holds_within
from tests.suites.chaos.probe_requests import metadata
from tests.suites.chaos.segments import CorruptBatch, Record, read_log

from . import survivors, wire
from .checks import check_erased, check_leader
from .oracle import BUSY_GROUP, COLD_GROUP, Commits, Expected, IdempotentProducer, Violation
from .servers import Server
from .wire import Refused
from .world import OFFSETS, Topic, World, data, disks_with

Step = Callable[[World], None]

UNKNOWN_TOPIC, TOPIC_EXISTS = 3, 36
PRODUCER_ERRORS = (wire.OUT_OF_ORDER_SEQUENCE, wire.INVALID_PRODUCER_EPOCH, wire.UNKNOWN_PRODUCER_ID)
SEGMENT_BYTES = 2048
KEYS = [key.encode() for key in "abcdefghijkl"]
# These are written when a topic is created, so they outlive compaction. Only a leader's crash tries to change them.
COLD_KEYS = [b"x", b"y", b"z"]
# How long a step waits for the cleaner or an upload. The step does not count if that takes longer.
BACKGROUND_SECONDS = 3
TIERED = {"remote.storage.enable": "true", "local.retention.ms": 1}
CONFIGS: dict[str, dict[str, object]] = {
    "plain": {},
    "compacted": {"cleanup.policy": "compact", "delete.retention.ms": 100, "min.cleanable.dirty.ratio": 0.01},
    "tiered": TIERED,
}
# None of these orders a deletion. A value of None removes the override.
HARMLESS_CONFIGS: dict[str, tuple[object, ...]] = {
    "internal.segment.bytes": (SEGMENT_BYTES, 2 * SEGMENT_BYTES),
    "retention.ms": (-1, 86_400_000, None),
    "retention.bytes": (1 << 30, None),
    "segment.ms": (500, None),
    "index.interval.bytes": (1, 512, None),
    "file.delete.delay.ms": (0, None),
}


def make_pairs(world: World, partition: Expected, keys: list[bytes], tombstones: float) -> list[wire.Pair]:
    stamp, dice = world.topics[partition.topic].stamp, world.dice
    values = [(stamp + b"%d:" % next(world.numbers)).ljust(200, dice.choice((b".", b"\0"))) for _ in keys]
    return [(key, None if dice.random() < tombstones else value) for key, value in zip(keys, values, strict=True)]


def _random_pairs(world: World, partition: Expected) -> list[wire.Pair]:
    keys = world.dice.sample(KEYS, world.dice.randint(1, 5))
    return make_pairs(world, partition, keys, 0.2 if partition.is_compacted else 0)


def _send(
    world: World, partition: Expected, pairs: list[wire.Pair], producer: wire.Producer | None = None, sequence: int = 0
) -> list[Record]:
    def attempt() -> int | Refused:
        try:
            return wire.produce(world.leader(partition.key), partition.key, pairs, producer, sequence)
        except (OSError, Refused) as failure:
            if isinstance(failure, Refused) and failure.code in PRODUCER_ERRORS:
                return failure
            # A producer's sequence number keeps the retry from making a second copy.
            partition.unacknowledged.update([] if producer else pairs)
            raise

    first = world.retry(f"write to {partition}", attempt)
    if isinstance(first, Refused):
        raise Violation("broken-producer", f"{partition} rejects sequence {sequence} of {producer}: {first}") from first
    partition.note_append(first, len(pairs))
    return [Record(first + delta, *pair) for delta, pair in enumerate(pairs)]


def _send_idempotently(world: World, partition: Expected, pairs: list[wire.Pair]) -> list[Record]:
    if not partition.producer:
        new = world.retry("InitProducerId", lambda: wire.init_producer(world.any_broker(), None))
        partition.producer = IdempotentProducer(new.id, new.epoch)
    producer = partition.producer
    try:
        records = _send(world, partition, pairs, wire.Producer(None, producer.id, producer.epoch), producer.sequence)
    except Violation as violation:
        if violation.kind != "broken-producer" or producer.sequence == 0:
            raise
        # Clients recover from this error with a new epoch. The others are fatal for librdkafka.
        if not isinstance(violation.__cause__, Refused) or violation.__cause__.code != wire.UNKNOWN_PRODUCER_ID:
            with world.unless_ignored():
                raise
        partition.producer = IdempotentProducer(producer.id, producer.epoch + 1)
        return _send_idempotently(world, partition, pairs)
    if producer.sequence > 0 and not producer.last_batch:
        world.did("a producer outlives its topic", str(partition))
    producer.sequence += len(records)
    producer.last_batch = records
    return records


def append(world: World, partition: Expected, pairs: list[wire.Pair]) -> list[Record]:
    """Writes one batch exactly once, and returns its records."""
    records = _send_idempotently(world, partition, pairs)
    partition.required += records
    return records


def write_to(world: World, partition: Expected, batches: int) -> None:
    send = world.dice.choice((_send, _send_idempotently))
    # A key that is written only once keeps compaction from emptying this leader epoch.
    once = [make_pairs(world, partition, [b"once-%d" % next(world.numbers)], 0)] if world.dice.random() < 0.5 else []
    contents = [*once, *(_random_pairs(world, partition) for _ in range(batches))]
    written = [record for pairs in contents for record in send(world, partition, pairs)]
    partition.required += written
    how = " idempotently" if send is _send_idempotently else ""
    world.did("write", f"{partition}{how}, offsets {written[0].offset} to {written[-1].offset}")


def write_new_keys(world: World, partition: Expected, count: int) -> None:
    """Writes batches of one record that no cleaner removes, so that a log lacks it only after a loss."""
    send = world.dice.choice((_send, _send_idempotently))
    for _ in range(count):
        pairs = make_pairs(world, partition, [b"once-%d" % next(world.numbers)], 0)
        partition.required += send(world, partition, pairs)


def commit(world: World, group: str, partition: Expected) -> int:
    """Commits an offset, and returns it."""
    # No two commits have the same offset, so an old one cannot pass for the latest.
    offset = next(world.numbers)
    world.retry("OffsetCommit", lambda: wire.commit_offset(world.any_broker(), group, partition.key, offset))
    partition.commits[group] = Commits(offset)
    return offset


def commit_offsets(world: World) -> None:
    """Commits a few offsets, or enough to fill a segment, so that the cleaner removes the older ones."""
    partitions = world.available()
    if partitions and world.available([world.internal[OFFSETS]]):
        count = world.dice.choice((2, 25))
        for partition in world.dice.choices(partitions, k=count):
            commit(world, BUSY_GROUP if COLD_GROUP in partition.commits else COLD_GROUP, partition)
        world.did("commit offsets", f"{count} times")


def _some(world: World, partitions: list[Expected]) -> list[Expected]:
    return world.dice.sample(partitions, world.dice.randint(min(1, len(partitions)), len(partitions)))


def _of_kind(world: World, kind: str) -> list[Expected]:
    return [partition for partition in world.available() if world.topics[partition.topic].kind == kind]


def write(world: World) -> None:
    for partition in _some(world, world.available()):
        write_to(world, partition, world.dice.randint(1, 6))


@contextlib.contextmanager
def open_transaction(world: World) -> Iterator[None]:
    """Writes in a transaction, and commits or aborts it at the end of the block. All brokers must be up at both ends."""
    broker, name = world.any_broker(), f"transaction-{next(world.numbers)}"
    producer = world.retry("InitProducerId", lambda: wire.init_producer(broker, name))
    written = []
    for partition in _some(world, world.partitions())[:3]:
        world.retry("AddPartitionsToTxn", functools.partial(wire.add_to_transaction, broker, producer, partition.key))
        records: list[Record] = []
        for _ in range(world.dice.randint(1, 4)):
            records += _send(world, partition, _random_pairs(world, partition), producer, len(records))
        written.append((partition, records))
    where = ", ".join(f"{partition} from {records[0].offset}" for partition, records in written)
    world.say(f"begin a transaction in {where}")
    world.has_open_transaction = True
    with world.indented():
        yield
    world.has_open_transaction = False
    commits = world.dice.random() < 0.5
    world.retry("EndTxn", lambda: wire.end_transaction(world.any_broker(), producer, commits))
    for partition, records in written:
        if commits:
            partition.required = sorted(partition.required + records, key=lambda record: record.offset)
        else:
            partition.aborted.update(records)
    world.did("commit" if commits else "abort")
    for partition, _ in written:
        # This waits for the markers.
        check_leader(world, partition)


def transact(world: World) -> None:
    if len(world.healthy()) == len(world.brokers) and not world.has_open_transaction:
        with open_transaction(world):
            pass


def delete_key(world: World) -> None:
    """Deletes keys, and writes other keys until the cleaner has removed the tombstones from the leader."""
    if world.has_open_transaction:
        return
    for partition in _of_kind(world, "compacted"):
        alive = [key for key, last in partition.latest().items() if key in KEYS and key and last.value is not None]
        if not alive:
            continue
        keys = world.dice.sample(alive, min(2, len(alive)))
        tombstones = _send(world, partition, make_pairs(world, partition, keys, 1))
        partition.required += tombstones
        world.did("tombstone", f"{partition}, keys {b' '.join(keys).decode()} at offset {tombstones[0].offset}")
        state = world.state(partition.key)
        # The cleaner keeps tombstones for a replica that is out of sync, so two rounds only show that it does.
        for _ in range(12 if len(state.isr) == len(state.replicas) else 2):
            partition.required += _send(world, partition, make_pairs(world, partition, [b"filler"] * 6, 0))
            if holds_within(functools.partial(_lacks, world.node(state.leader), partition, tombstones), 0.1):
                world.did("tombstone cleaned", str(partition))
                break


def _lacks(node: Server, partition: Expected, records: list[Record]) -> bool:
    try:
        logs = [read_log(data(disk) / str(partition)) for disk in disks_with(node, partition)]
    except CorruptBatch:
        return False
    return not any(record in records for log in logs for batch in log for record in batch.records())


def overwrite_keys(world: World, partition: Expected) -> None:
    """Overwrites all but the cold keys twice, and waits until the leader's cleaner has removed the first round."""
    keys = [*KEYS, b"filler"]
    written: list[Record] = []
    # The last round closes the segments of the second.
    for _ in range(3):
        for some in (keys[:7], keys[7:]):
            written += _send(world, partition, make_pairs(world, partition, some, 0))
    partition.required += written
    world.did("write", f"{partition}, all keys three times, offsets {written[0].offset} to {written[-1].offset}")
    leader = world.node(world.state(partition.key).leader)
    if holds_within(lambda: _lacks(leader, partition, written[: len(keys)]), BACKGROUND_SECONDS):
        world.did("compaction", str(partition))


def compact(world: World) -> None:
    if not world.has_open_transaction:
        for partition in _of_kind(world, "compacted"):
            overwrite_keys(world, partition)


def upload(world: World, partition: Expected) -> Record:
    """Fills segments of a tiered partition, and waits a while for the first upload. Returns the first new record."""
    count = len(partition.required)
    write_to(world, partition, 12)
    first = partition.required[count]
    holds_within(lambda: first in survivors.records_of(survivors.in_bucket(world, partition)), BACKGROUND_SECONDS)
    return first


def offload(world: World) -> None:
    """Writes to a tiered partition, and waits until its leader has deleted the first of these records from its disk."""
    if world.has_open_transaction:
        return
    for partition in _of_kind(world, "tiered")[:1]:
        count = len(partition.required)
        write_to(world, partition, 10)
        leader = world.node(world.leader(partition.key))
        is_remote = functools.partial(_lacks, leader, partition, partition.required[count : count + 1])
        if holds_within(is_remote, BACKGROUND_SECONDS if len(world.healthy()) == len(world.brokers) else 0.5):
            world.did("local segment offloaded", str(partition))


def trim(world: World, partition: Expected, before: int) -> None:
    world.retry("DeleteRecords", lambda: wire.delete_records(world.leader(partition.key), partition.key, before))
    partition.trim(before)
    world.did("DeleteRecords", f"{partition} before offset {before}")


def delete_records(world: World, spared: Expected | None = None) -> None:
    partitions = [partition for partition in world.available() if partition is not spared]
    candidates = [p for p in partitions if not p.is_compacted and len(p.required) > 1 and not p.doubted]
    if candidates and not world.has_open_transaction:
        partition = world.dice.choice(candidates)
        trim(world, partition, world.dice.choice(partition.required[1:]).offset + (world.dice.random() < 0.2))


def request(world: World, what: str, send: Callable[[int], None], done: int | None = None) -> None:
    """Sends a request for the controller. The error code `done` means that an earlier attempt has succeeded."""

    def attempt() -> None:
        try:
            send(world.any_broker())
        except Refused as refusal:
            if refusal.code != done:
                raise

    world.retry(what, attempt)


def set_configs(world: World, topic: str, configs: Mapping[str, object]) -> None:
    request(world, f"configure {topic}", lambda broker: wire.set_configs(broker, wire.TOPIC, topic, configs))


def create_topic(world: World, name: str, kind: str, predecessor: Topic | None = None) -> Topic:
    """Creates and fills a topic. The producers of its deleted predecessor continue with their next sequence numbers."""
    dice, brokers = world.dice, world.healthy()
    factor = min(len(brokers), 3 if world.has_default_replication else dice.choice((1, 2, 2, 3)))
    replicas = [dice.sample(brokers, factor) for _ in range(dice.randint(1, 2))]
    configs = {"internal.segment.bytes": SEGMENT_BYTES, **CONFIGS[kind]}
    request(world, "CreateTopics", lambda broker: wire.create_topic(broker, name, replicas, configs), TOPIC_EXISTS)
    partitions = [Expected(name, index, ids, kind == "compacted") for index, ids in enumerate(replicas)]
    topic = world.topics[name] = Topic(name, kind, f"{name}#{next(world.numbers)}:".encode(), partitions)
    world.did(f"create a {kind} topic", f"{name} on {replicas}")
    world.settle(partitions)
    for partition, old in zip(partitions, predecessor.partitions if predecessor else [], strict=False):
        if old.producer:
            partition.producer = dataclasses.replace(old.producer, last_batch=[])
    for partition in partitions:
        cold = make_pairs(world, partition, COLD_KEYS, 0)
        partition.required += _send_idempotently(world, partition, cold)
        write_to(world, partition, dice.randint(3, 8))
    return topic


def recreate_topic(world: World, name: str | None = None) -> None:
    if world.has_open_transaction or not world.healthy():
        return
    topic = world.topics.pop(name or world.dice.choice(sorted(world.topics)))
    request(world, "DeleteTopics", lambda broker: wire.delete_topic(broker, topic.name), UNKNOWN_TOPIC)
    world.did("delete a topic", topic.name)
    world.wait("the topic is gone", lambda: all((topic.name, 0) not in metadata(node.id) for node in world.running()))
    # A broker that misses the deletion may only learn that the topic is unknown, and then sets it aside.
    roots = [data(disk) for number in world.healthy() for disk in world.node(number).log_disks]
    check_erased(world, topic, [*roots, world.bucket] if len(world.healthy()) == len(world.brokers) else roots)
    create_topic(world, topic.name, topic.kind, topic)


def change_config(world: World) -> None:
    topic = world.topics[world.dice.choice(sorted(world.topics))]
    name = world.dice.choice(sorted(HARMLESS_CONFIGS))
    configs = {name: world.dice.choice(HARMLESS_CONFIGS[name])}
    set_configs(world, topic.name, configs)
    world.did("change a config", f"{topic.name} {configs}")


def enable_tiering(world: World) -> None:
    if world.has_tiering and (plain := [topic for topic in world.topics.values() if topic.kind == "plain"]):
        topic = world.dice.choice(plain)
        set_configs(world, topic.name, TIERED)
        topic.kind = "tiered"
        world.did("enable tiering", topic.name)


def churn_metadata(world: World) -> None:
    """Writes more than 1 MiB of metadata that leaves no state, so that a replay takes several fetches."""
    clients = [f"{number:02}".ljust(30_000, "x") for number in range(19)]
    for rate in (1e9, None):
        request(world, "AlterClientQuotas", functools.partial(wire.set_quotas, clients=clients, rate=rate))
    world.did("1 MiB of metadata")


def maybe_churn(world: World) -> None:
    # Every later start replays it, so a history has only a few.
    if world.dice.random() < world.churn and world.effects["1 MiB of metadata"] < 3:
        churn_metadata(world)


def reassign_to(world: World, targets: list[tuple[Expected, list[int]]], effect: str) -> None:
    """Reassigns partitions, and waits for those whose new replicas are all up."""
    for partition, replicas in targets:
        request(world, "reassign", functools.partial(wire.reassign, partition=partition.key, replicas=replicas))
        world.did(effect, f"{partition} from {partition.replicas} to {replicas}")
        partition.replicas = replicas
    world.settle([partition for partition, replicas in targets if set(replicas) <= set(world.healthy())])


def reassign(world: World) -> None:
    brokers = world.healthy()
    if len(world.brokers) > 1 and brokers:
        chosen = _some(world, world.available())
        min_factor = len(brokers) if world.has_default_replication else 1
        targets = [(p, world.dice.sample(brokers, world.dice.randint(min_factor, len(brokers)))) for p in chosen]
        reassign_to(world, [(p, replicas) for p, replicas in targets if replicas != p.replicas], "reassign")


def drain(world: World, node: Server) -> list[tuple[Expected, list[int]]]:
    """Reassigns all replicas away from a broker. Returns the plan that undoes it."""
    others = [number for number in world.healthy() if number != node.id]
    undo = [(p, p.replicas) for p in world.available() if node.id in p.replicas and others]
    targets = [(p, world.dice.sample(others, min(len(others), len(replicas)))) for p, replicas in undo]
    reassign_to(world, targets, "drain" if node.expected_up else "drain a stopped broker")
    return undo


def undo_drain(world: World, undo: list[tuple[Expected, list[int]]], effect: str = "undo") -> None:
    available = world.available()
    # A topic may have been recreated in the meantime.
    reassign_to(world, [(p, ids) for p, ids in undo if any(p is other for other in available)], effect)


def lead(world: World, partition: Expected, number: int) -> None:
    """Makes a replica the leader."""

    def is_elected() -> bool:
        wire.elect_preferred(world.any_broker(), partition.key)
        return world.state(partition.key).leader == number

    replicas = [number, *(other for other in partition.replicas if other != number)]
    request(world, "reassign", lambda broker: wire.reassign(broker, partition.key, replicas))
    partition.replicas = replicas
    world.wait(f"broker {number} leads {partition}", is_elected)
    world.settle([partition])
    world.did("elect", f"broker {number} for {partition}")


def change_leader(world: World) -> None:
    for partition in _some(world, [p for p in world.available() if set(p.replicas) <= set(world.healthy())]):
        if len(partition.replicas) > 1:
            lead(world, partition, world.dice.choice(partition.replicas[1:]))


def start_move(world: World, node: Server, key: tuple[str, int], target: Disk) -> None:
    world.retry("AlterReplicaLogDirs", lambda: wire.move_to_dir(node.id, key, str(data(target))))


def move_to(world: World, node: Server, key: tuple[str, int], target: Disk) -> None:
    name = f"{key[0]}-{key[1]}"
    start_move(world, node, key, target)
    world.wait(f"{name} of broker {node.id} is in {target.name}", lambda: disks_with(node, name) == [target])


def movable(world: World) -> list[tuple[Server, Expected, Disk, Disk]]:
    """Returns the replicas that can move, each with its disk and the other one."""
    replicas = [(world.node(n), p) for p in world.available() for n in p.replicas if n in world.healthy()]
    return [
        (node, partition, source, target)
        for node, partition in replicas
        for source in disks_with(node, partition)[:1]
        for target in node.log_disks
        if target is not source
    ]


def move_dir(world: World) -> None:
    if candidates := movable(world):
        node, partition, _, target = world.dice.choice(candidates)
        move_to(world, node, partition.key, target)
        world.did("move between disks", f"{partition} of broker {node.id} to {target.name}")


def wait_for_ejection(world: World, node: Server, partitions: list[Expected]) -> None:
    """Waits until a broker is neither leader nor in-sync follower of these partitions, and others have taken over."""

    def is_ejected() -> bool:
        states = [view[p.key] for view in (metadata(broker.id) for broker in world.running()) for p in partitions]
        return all(state.leader != node.id and (state.leader < 0 or node.id not in state.isr) for state in states)

    world.wait(f"broker {node.id} has left the ISR", is_ejected)


STEPS: dict[Step, int] = {
    write: 4,
    transact: 2,
    commit_offsets: 3,
    delete_key: 3,
    compact: 1,
    offload: 2,
    delete_records: 2,
    recreate_topic: 1,
    change_config: 1,
    enable_tiering: 1,
    reassign: 2,
    change_leader: 1,
    move_dir: 2,
}


def meanwhile(world: World, least: int = 1, most: int = 3) -> None:
    """Runs a few of these steps, if a broker is there to take them."""
    if world.running():
        with world.indented(), world.own_dice():
            for _ in range(world.dice.randint(least, most)):
                with world.own_dice():
                    world.choose(STEPS)(world)
            maybe_churn(world)
