"""A node loses its metadata log or all its disks, and the operator replaces it, sometimes after a wrong attempt."""

from __future__ import annotations

from tests.harness.isolated.shell import run

from . import incidents, online
from .checks import check_everything
from .online import Step
from .oracle import Violation
from .outages import bring_up, halt, take_down
from .servers import Server
from .world import World, data, metadata_log

# Longer than a voter stays without a leader before it asks other nodes about the quorum.
LEADERLESS_SECONDS = 4


def _start_unsupervised(world: World, node: Server) -> None:
    """Starts a node that may refuse to run. The history sends it no requests."""
    world.launch(node)
    node.expected_up = False


def _start_with_flipped_bit(world: World, node: Server) -> None:
    """A node with a corrupt metadata log must either refuse to start, or serve what the others do."""
    paths = sorted(metadata_log(node).glob("*.log"))
    if not paths or not incidents.flip_a_bit(world, world.dice.choice(paths), 0, [incidents.LEADER_EPOCH]):
        return
    _start_unsupervised(world, node)
    world.wait(f"node {node.id} is ready or has exited", lambda: node.is_ready() or not node.runs())
    world.did("flip a bit in a metadata log", f"node {node.id} {'starts' if node.runs() else 'exits'}")
    if node.runs():
        node.expected_up = True
        check_everything(world)
        take_down(world, node)


def _format_standalone(world: World, node: Server) -> None:
    """Formats an empty voter as the first one of a new quorum. The intact voters must keep theirs."""
    others = [world.node(number) for number in world.voters if number != node.id]
    world.dice.shuffle(others)
    is_after_crash = world.dice.random() < 0.6
    if is_after_crash:
        for other in others:
            halt(world, other, "kill")
    if node.try_format("--standalone").returncode == 0:
        _start_unsupervised(world, node)
        world.did("format a voter with --standalone", f"node {node.id}")
        world.linger(1)
    elif is_after_crash:
        raise Violation("stuck", f"`format --standalone` fails on node {node.id}, although no controller runs")
    else:
        world.say(f"`format --standalone` refuses on node {node.id}")
        return
    for other in others if is_after_crash else []:
        bring_up(world, other)
        world.linger(LEADERLESS_SECONDS)
    if not is_after_crash:
        world.linger(LEADERLESS_SECONDS)
    # This needs a quorum.
    online.change_config(world)
    node.kill()
    world.say(f"kill node {node.id}, and empty its disks again")
    # It may have joined as a broker in the meantime.
    online.wait_for_ejection(world, node, world.all_partitions())
    incidents.wipe(world, node, node.disks)


def replace_node(world: World) -> None:
    """Follows "Replace a node" in the manual, for a broker or one of three voters."""
    candidates = [node for node in world.nodes if world.has_quorum_without(node)]
    if not candidates or len(world.brokers) < 2:
        return
    node = world.dice.choice(candidates)
    is_dynamic_voter = world.has_dynamic_quorum and node.id in world.voters
    causes = {"metadata": 8, "disks": 2 if node.id in world.voters else 6}
    cause = world.choose({**causes, "wrong format": 8 * is_dynamic_voter})
    take_down(world, node)
    online.meanwhile(world, 0, 1)
    if world.dice.random() < 0.5:
        _start_with_flipped_bit(world, node)
    if cause in ("disks", "wrong format") and incidents.can_lose(world, node, node.disks):
        incidents.wipe(world, node, node.disks)
        world.did("wipe a voter" if node.id in world.voters else "wipe a broker", f"node {node.id}")
        if cause == "wrong format":
            _format_standalone(world, node)
    else:
        run(["rm", "-rf", data(node.disks[0])])
        world.did("wipe a metadata log", f"node {node.id}")
    if is_dynamic_voter:
        world.change_voter(node, is_voter=False)
    world.format(node)
    bring_up(world, node)
    if is_dynamic_voter:
        world.change_voter(node, is_voter=True)
    incidents.converge(world)


def replace_voter(world: World) -> None:
    """Does the same only in a cluster of three voters, so that those get their share of it."""
    if len(world.voters) == 3:
        replace_node(world)


STEPS: dict[Step, int] = {replace_node: 4, replace_voter: 14}
