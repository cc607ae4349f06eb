"""Faults of disks: full, slow, without power, empty and damaged."""

import itertools
import os
import signal

from tests.harness.waits import holds_within
from tests.suites.chaos.events import now
from tests.suites.chaos.red import Red

DISK_TROUBLE = ("is offline", "are offline", "No space left", "Input/output error", "Read-only file system")
TROUBLE_SECONDS = 30
# Enough for the dead node's session to expire, and far below `unclean.recovery.timeout.ms`.
ELECTION_SECONDS = 45


def _disk_trouble(run, node, seen):
    """Whether the node has noticed its disk: by a line in its log, or by ending."""
    noticed = holds_within(
        lambda: not node.runs() or any(word in node.log_since(seen) for word in DISK_TROUBLE), TROUBLE_SECONDS
    )
    run.pause(0, min(20, run.seconds / 20))
    return noticed


def full_disk(run):
    """A disk without a free byte, on which the node may have to start as well; it goes on by itself once there is room."""
    node = run.note_target(run.dice.choice(run.nodes))
    disk = node.log_disks[-1 if run.dice.random() < 0.7 else 0]
    seen = node.log_size()
    hit = disk.fill() and _disk_trouble(run, node, seen)
    if run.dice.random() < 0.5:
        hit = node.kill() and hit
        run.start(node)
    disk.relieve()
    return hit


def slow_disk(run):
    """All disks of a node do 1 MB/s, the metadata log on one of them."""
    node = run.note_target(run.dice.choice(run.nodes))
    rate, size = 1_000_000, 500_000
    hit = all([disk.throttle(rate) for disk in node.disks])
    hit = hit and node.disks[0].seconds_to_write(size) > 0.5 * size / rate
    run.pause(5, min(60, max(15, run.seconds / 10)))
    for disk in node.disks:
        disk.throttle(0)
    return hit


def _cut_power(run, node):
    """From one moment on nothing more reaches the disks; what was written and not synced is gone after that."""
    node.expected_up = False
    node.signal(signal.SIGSTOP)
    for disk in node.disks:
        disk.fail()
    run.brief.begin_anew(node)
    return node.kill()


def power_cut(run):
    """One node loses what it had not synced; the others are in sync with it before."""
    run.wait_until_in_sync()
    node = run.note_target(run.dice.choice(run.nodes))
    hit = _cut_power(run, node)
    for disk in node.disks:
        disk.reboot()
    run.pause(0, min(20, run.seconds / 20))
    run.start(node)
    return hit


def _cut_power_of_all(run):
    for node in run.nodes:
        node.expected_up = False
        node.signal(signal.SIGSTOP)
    hit = all([_cut_power(run, node) for node in run.nodes])
    for node in run.nodes:
        for disk in node.disks:
            disk.reboot()
    return hit


def power_cut_of_all(run):
    """All nodes at once. Nothing may be lost, except for the latest records with --unsynced."""
    cut_at = now()
    hit = _cut_power_of_all(run)
    if run.given.unsynced:
        # The checker takes every later poll for a response of the restarted nodes, but a consumer that is behind has
        # prefetched many records. The allowed loss is still measured from the time of the cut.
        if not run.clients.wait_until_drained():
            raise Red(f"the clients still return records while all nodes are down: {run.clients.progress()}")
        run.events.note_earlier("power_cut", cut_at)
        run.may_lose = True
    run.start(*run.nodes)
    return hit


def power_cut_with_dead_node(run):
    """All nodes lose power, and one never returns. The others must serve everything before an empty node replaces it."""
    run.wait_until_in_sync()
    dead = run.note_target(run.dice.choice([run.cluster.controller() or run.nodes[0], run.dice.choice(run.nodes)]))
    survivors = [node for node in run.nodes if node is not dead]
    hit = _cut_power_of_all(run)
    run.start(*survivors)

    def waiting():
        views = [run.cluster.states(node) for node in survivors]
        if not all(views):
            return ["a node returns no metadata"]
        return [(key, state) for view in views for key, state in view.items() if state.leader < 0 or dead.id in state.isr]

    if not holds_within(lambda: not waiting(), ELECTION_SECONDS, pause=0.5):
        raise Red(f"partitions wait for node {dead.id}, which died in a power cut: {waiting()[:5]}")
    run.say(f"every partition has a leader without node {dead.id}")
    run.wait_for_progress(f"node {dead.id} had died in a power cut")
    return _wipe(run, dead, 0) and hit


def wiped_node(run):
    """A node comes back with empty disks, and is filled by the others."""
    run.wait_until_in_sync()
    return _wipe(run, run.dice.choice(run.nodes), min(20, run.seconds / 20))


def wiped_controller(run):
    """The active controller returns with empty disks at once, while the others still know it as their leader."""
    run.wait_until_in_sync()
    node = run.cluster.controller()
    if node is None:
        return False
    if node.has_dynamic_quorum:
        # This delays the election until the node is back. In a static quorum, the empty node's vote would decide it.
        for source, target in itertools.permutations([other.id for other in run.nodes if other is not node], 2):
            run.network.cut(source, target)
    return _wipe(run, node, 0)


def _wipe(run, node, max_downtime):
    run.note_target(node)
    hit = node.kill()
    run.brief.begin_anew(node)
    for disk in node.disks:
        disk.wipe()
    node.format(run.cluster_id)
    run.pause(0, max_downtime)
    node.start()
    run.pause(1, 2)
    run.network.heal()
    run.wait_until_ready(node)
    if node.has_dynamic_quorum:
        # With its new directory ID, the node is only an observer.
        run.cluster.tool("quorum", "remove", str(node.id), "--execute")
        run.add_voter(node)
    run.wait_until_in_sync()
    return hit


def _damage(run, damage):
    """Kills a node that is in sync, damages the newest segments of half its partitions, and starts it. It is whole again
    before anything else happens: a second copy that goes bad with the first is a loss that nobody can prevent."""
    run.wait_until_in_sync()
    node = run.note_target(run.dice.choice(run.nodes))
    killed = node.kill()
    segments = [path for disk in node.disks for path in disk.segments() if run.dice.random() < 0.5]
    for path in segments:
        with open(path, "r+b") as segment:
            damage(segment, os.path.getsize(path))
    run.start(node)
    run.wait_until_in_sync()
    # Damage below the mark is found by whoever reads it, and by nobody before.
    run.wait_until_whole(node)
    return killed and len(segments) > 0


def torn_tail(run):
    """Files that end anywhere in their last 64 KiB, or in zeros, as after a crash of the machine."""

    def tear(segment, size):
        segment.truncate(size - run.dice.randint(1, min(size, 65536)))
        if run.dice.random() < 0.3:
            segment.seek(0, os.SEEK_END)
            segment.write(bytes(run.dice.randint(1, 4096)))

    return _damage(run, tear)


def flipped_bit(run):
    """One bit of a segment is another one."""

    def flip(segment, size):
        at = run.dice.randrange(size)
        segment.seek(at)
        byte = segment.read(1)[0]
        segment.seek(at)
        segment.write(bytes([byte ^ (1 << run.dice.randrange(8))]))

    return _damage(run, flip)
