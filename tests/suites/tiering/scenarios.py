"""The steps that compare.py runs on both brokers. Each scenario has a topic of its own, named after it."""

from tests.suites.tiering import metadata_topic
from tests.suites.tiering.observer import FIRST_TIMESTAMP, Observer, fetched, listed
from tests.suites.tiering.raw_client import (
    DEBUGGING_REPLICA,
    EARLIEST,
    EARLIEST_LOCAL,
    EARLIEST_PENDING_UPLOAD,
    LATEST,
    LATEST_TIERED,
    error_name,
)

ONLY_ACTIVE_IS_LOCAL = {"local.retention.bytes": "1"}


def offsets(o: Observer) -> None:
    """Three leader epochs, one of which starts inside a segment, and a largest timestamp in the remote tier."""
    partition = o.create({})
    o.stage("empty")
    o.write(2)
    o.stage("only an active segment")
    o.write(1, at=50)
    o.write(1)
    o.stage("one segment copied", o.is_copied(30))
    partition.assign([2, 1])
    o.write(5)
    o.stage("second leader", o.is_copied(60))
    partition.assign([1, 2])
    o.write(5)
    o.stage("in both tiers", o.is_copied(120))
    o.alter(ONLY_ACTIVE_IS_LOCAL)
    o.stage("tiered", o.is_tiered(120))
    o.note_times(0, 15, 1000, 1091, 3000, 50_090, 50_091)
    o.note_fetches(0, 15, 29, 30, 45, 119, 120, 140, 141)
    o.note_follower_fetches(0, 119)
    o.note("Fetch v4 at 0", fetched(o.fetch(0, version=4)))
    o.note("Fetch of 1 byte at 0", fetched(o.fetch(0, max_bytes=1)))
    o.note("Fetch at 0 from the follower", fetched(o.fetch(0, broker=2)))
    o.note("read from 0", o.read(0))
    for epoch in range(4):
        end = partition.end_of_epoch(epoch)
        o.note(f"end of epoch {epoch}", f"{error_name(end.error_code)}, {end.end_offset}, epoch {end.leader_epoch}")
    for which, version in ((EARLIEST_LOCAL, 7), (LATEST_TIERED, 8), (EARLIEST_PENDING_UPLOAD, 10), (-7, 11)):
        o.note(f"ListOffsets v{version} {which}", listed(partition.list_offset(which, version=version)))
    for epoch in (1, 2, 3):
        o.note(f"ListOffsets -4 in epoch {epoch}", listed(partition.list_offset(EARLIEST_LOCAL, epoch=epoch)))
    for which in (EARLIEST, EARLIEST_LOCAL):
        result = partition.list_offset(which, replica=DEBUGGING_REPLICA, broker=2)
        o.note(f"ListOffsets {which} on the follower", listed(result))


def times(o: Observer) -> None:
    """Rising timestamps, until local retention by time leaves nothing on disk."""
    partition = o.create(ONLY_ACTIVE_IS_LOCAL)
    o.write(4)
    o.settle(o.is_tiered(30))
    partition.assign([2, 1])
    o.write(4)
    o.stage("tiered", o.is_tiered(60))
    o.note_times(0, 2090, 2091, 3005, 4000, 5090, 5091, 7090, 7091)
    o.alter({"local.retention.ms": "1000"})
    o.stage("nothing local", o.is_tiered(80))
    o.note_times(0, 7090, 7091)
    o.note_fetches(79, 80, 81)
    o.alter({"retention.ms": "1000"})
    o.stage("expired", lambda: not o.stored())
    o.note_fetches(0, 80)


def transactions(o: Observer) -> None:
    """An aborted transaction whose marker is two segments after its last record, and one whose marker is local."""
    partition = o.create(ONLY_ACTIVE_IS_LOCAL)
    first, second = partition.transactional("first"), partition.transactional("second")
    o.write(4)
    o.write(1, first)
    o.write(2, second)
    partition.end_transaction(second, commit=True)
    o.write(4)
    o.stage("a transaction is open", o.is_tiered(30))
    o.note("ListOffsets -1, read_committed", listed(partition.list_offset(LATEST, committed=True)))
    o.note("ListOffsets T+6000, read_committed", listed(partition.list_offset(FIRST_TIMESTAMP + 6000, committed=True)))
    o.note("read_committed from 0", o.read(0, committed=True))
    partition.end_transaction(first, commit=False)
    o.write(1, first)
    partition.end_transaction(first, commit=True)
    o.write(1, second)
    o.write(3)
    partition.end_transaction(second, commit=False)
    o.stage("tiered", o.is_tiered(153))
    for offset in (0, 30, 45, 50, 71, 112, 123):
        o.note(f"read_committed from {offset}", o.read(offset, committed=True))
    o.note("read_committed, a batch at a time", o.read(0, committed=True, max_bytes=1))
    o.note("read_uncommitted", o.read(0))


def replica(o: Observer) -> None:
    """A new replica starts from the remote tier, and then leads with the epochs and producers that it loaded."""
    partition = o.create(ONLY_ACTIVE_IS_LOCAL, replicas=[1])
    producer = partition.transactional("replica")
    o.write(2, producer)
    partition.end_transaction(producer, commit=False)
    o.write(6)
    o.stage("one replica", o.is_tiered(61))
    partition.assign([2, 1])
    o.stage("the new replica leads")
    o.note("last sequences", [state.last_sequence for state in partition.producers()])
    o.note("read_committed", o.read(0, committed=True))
    o.write(3)
    o.stage("the new replica copies", o.is_tiered(91))


def trimmed(o: Observer) -> None:
    """DeleteRecords inside a remote segment, at a segment's end, inside the local log, and beyond the end."""
    partition = o.create(ONLY_ACTIVE_IS_LOCAL)
    o.write(11)
    o.stage("tiered", o.is_tiered(90))
    for offset, remaining in ((15, 3), (45, 2), (60, 1), (95, 0)):
        result = partition.delete_records(offset)
        o.stage(f"deleted before {offset}", lambda left=remaining: len(o.stored()) <= left)  # type: ignore[misc]
        o.note("DeleteRecords", f"{error_name(result.error_code)}, low watermark {result.low_watermark}")
        o.note_times(0)
        o.note_fetches(offset - 1, offset)
        o.note_follower_fetches(offset - 1)
    o.note("DeleteRecords beyond the end", error_name(partition.delete_records(111).error_code))


def sized(o: Observer) -> None:
    """Retention by size counts a segment that is in both tiers once."""
    o.create({"local.retention.bytes": "1500000"})
    o.write(17)
    o.stage("tiered", o.is_tiered(120))
    o.alter({"retention.bytes": "3000000"})
    o.stage("3 MB", lambda: len(o.stored()) < 5)
    o.note_fetches(0, 59, 60)
    o.alter({"retention.bytes": "1", "local.retention.bytes": "1"})
    o.stage("1 byte", lambda: not o.stored())
    o.note("read", o.read(o.partition.offset(EARLIEST)))


def readonly(o: Observer) -> None:
    """`remote.log.copy.disable` stops the copies and keeps the remote tier readable."""
    o.create(ONLY_ACTIVE_IS_LOCAL)
    o.write(7)
    o.stage("tiered", o.is_tiered(60))
    o.alter({"remote.log.copy.disable": "true"})
    o.alter({"remote.log.copy.disable": "true", "local.retention.bytes": "-2"})
    o.stage("disabled")
    o.write(6)
    o.stage("written while disabled")
    o.note("read", o.read(0))
    o.alter({"retention.bytes": "2900000"})
    o.stage("retention while disabled", lambda: len(o.stored()) < 2)
    o.alter({"remote.log.copy.disable": "false", **ONLY_ACTIVE_IS_LOCAL})
    o.stage("enabled again", o.is_tiered(120))


def switched(o: Observer) -> None:
    """Tiering is switched on for existing records, off, and on again."""
    o.create({"remote.storage.enable": "false"})
    o.write(7)
    o.stage("never tiered")
    o.alter({"remote.storage.enable": "true", **ONLY_ACTIVE_IS_LOCAL})
    o.stage("on", o.is_tiered(60))
    o.alter({"remote.storage.enable": "false"})
    o.alter({"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
    o.stage("off", lambda: not o.stored())
    o.note_fetches(0, 60)
    o.write(3)
    o.alter({"remote.storage.enable": "true"})
    o.stage("on again", o.is_tiered(90))
    o.note("read", o.read(o.partition.offset(EARLIEST)))


def deleted(o: Observer) -> None:
    """A topic is deleted, and another one gets its name."""
    o.create(ONLY_ACTIVE_IS_LOCAL)
    o.write(7)
    o.stage("tiered", o.is_tiered(60))
    o.note("DeleteTopics", error_name(o.client.delete_topic(o.topic)))
    o.settle(lambda: not o.stored())
    o.note("segments in the store after the deletion", o.stored())
    o.note("all metadata records after the deletion", o.events())
    o.create(ONLY_ACTIVE_IS_LOCAL)
    o.stage("created again")


def configs(o: Observer) -> None:
    """Invalid topic configs, and the metadata topic itself."""
    o.create(ONLY_ACTIVE_IS_LOCAL)
    o.write(4)
    o.stage("tiered", o.is_tiered(30))
    o.alter({"cleanup.policy": "compact"})
    o.alter({"cleanup.policy": "compact,delete"})
    o.alter({"retention.bytes": "100", "local.retention.bytes": "200"})
    o.alter({"retention.ms": "100", "local.retention.ms": "200"})
    o.alter({"retention.ms": "100", "local.retention.ms": "-1"})
    o.alter({"local.retention.ms": "-3"})
    compacted = {"remote.storage.enable": "true", "cleanup.policy": "compact"}
    o.note("create a compacted topic", error_name(o.client.create_topic("compacted", [[1]], compacted)))
    described = o.client.describe(metadata_topic.TOPIC)
    o.note("metadata topic: configs", o.client.overrides(metadata_topic.TOPIC))
    o.note("metadata topic: replicas", [len(state.replica_nodes) for state in described.partitions])
    o.note("metadata topic: internal", described.is_internal)


ALL = (offsets, times, transactions, replica, trimmed, sized, readonly, switched, deleted, configs)
