"""The few requests of Kafka's protocol that no client library makes, by hand."""

import struct

from tests.harness.wire import connect, exchange_frame, quorum_leader, string

FETCH, LIST_OFFSETS = 1, 2
# Of tools that ask a replica whether it leads or not; and the first offset.
DEBUGGING_REPLICA, EARLIEST = -2, -2
MIB = 1 << 20


def active_controller(host, port):
    """DescribeQuorum (version 0); None when nobody answers."""
    try:
        with connect(f"{host}:{port}", timeout=2) as connection:
            connection.settimeout(10)
            leader = quorum_leader(connection)
    except OSError:
        return None
    return leader if leader >= 0 else None


def fetch(host, port, positions):
    """Fetch (version 11) from this very replica, leader or not. `positions` has an offset by topic and partition; gives the
    offset behind what was read by the same, or None where the replica refused. Who is not in the answer had no room."""
    topics = {}
    for (topic, partition), offset in positions.items():
        topics.setdefault(topic, []).append(struct.pack(">iiqqi", partition, -1, offset, -1, MIB))
    # A consumer that waits 100 ms for a byte, takes 16 MiB, sees what is not committed, and has no session.
    body = struct.pack(">iiiibii", -1, 100, 1, 16 * MIB, 0, 0, -1) + struct.pack(">i", len(topics))
    for topic, partitions in topics.items():
        body += string(topic) + struct.pack(">i", len(partitions)) + b"".join(partitions)
    answer = _ask(host, port, struct.pack(">hhih", FETCH, 11, 7, -1) + body + struct.pack(">i", 0) + string(""))
    reached, at = {}, 4 + 4 + 2 + 4
    (count,), at = struct.unpack_from(">i", answer, at), at + 4
    for _ in range(count):
        (length,), at = struct.unpack_from(">h", answer, at), at + 2
        topic, at = answer[at:at + length].decode(), at + length
        (partitions,), at = struct.unpack_from(">i", answer, at), at + 4
        for _ in range(partitions):
            partition, error, _, _, _, aborted = struct.unpack_from(">ihqqqi", answer, at)
            at += 34 + 16 * max(0, aborted) + 4
            (size,), at = struct.unpack_from(">i", answer, at), at + 4
            key = (topic, partition)
            reached[key] = None if error else _behind(answer[at:at + max(0, size)], positions[key])
            at += max(0, size)
    return reached


def log_starts(host, port, topic, count):
    """ListOffsets (version 1): where this very replica's log of each partition begins. Those it refuses are left out."""
    wanted = b"".join(struct.pack(">iq", partition, EARLIEST) for partition in range(count))
    body = struct.pack(">ii", DEBUGGING_REPLICA, 1) + string(topic) + struct.pack(">i", count) + wanted
    answer = _ask(host, port, struct.pack(">hhih", LIST_OFFSETS, 1, 7, -1) + body)
    # Correlation id, one topic with its name, and its partitions.
    at = 4 + 4
    at += 2 + struct.unpack_from(">h", answer, at)[0] + 4
    found = (struct.unpack_from(">ihqq", answer, at + 22 * n) for n in range(count))
    return {partition: offset for partition, error, _, offset in found if error == 0}


def _behind(records, offset):
    """The offset behind the last whole batch."""
    at = 0
    while at + 27 <= len(records):
        base, length = struct.unpack_from(">qi", records, at)
        if at + 12 + length > len(records):
            break
        offset = base + struct.unpack_from(">i", records, at + 23)[0] + 1
        at += 12 + length
    return offset


def _ask(host, port, request):
    with connect(f"{host}:{port}", timeout=2) as connection:
        connection.settimeout(10)
        return exchange_frame(connection, request)
