"""Faults of processes: killed, stopped for a while, restarted in turn, and with a clock that jumps."""

import signal
from concurrent.futures import ThreadPoolExecutor

from tests.harness.waits import holds_within

HOUR = 3600
# A start leaves retention alone for `log.initial.task.delay.ms`.
EMPTIED_SECONDS = 90


def kill(run, node):
    if node is None:
        return False
    hit = node.runs() and node.kill()
    run.pause(0.2, min(20, run.seconds / 20))
    run.start(node)
    return hit


def kill_leader(run):
    return kill(run, run.note_target(run.cluster.leader(run.dice)))


def kill_follower(run):
    return kill(run, run.note_target(run.cluster.follower(run.dice)))


def kill_controller(run):
    return kill(run, run.note_target(run.cluster.controller()))


def kill_all(run):
    """Every node at the same moment."""
    for node in run.nodes:
        node.expected_up = False
        node.signal(signal.SIGKILL)
    hit = all(node.kill() for node in run.nodes)
    run.start(*run.nodes)
    return hit


def restart_all(run):
    """A controlled shutdown of all nodes at once: the last ones have no controller to ask."""
    with ThreadPoolExecutor() as at_once:
        hit = all(code == 0 for code in at_once.map(lambda node: node.stop(), run.nodes))
    run.start(*run.nodes)
    return hit


def restart_emptied(run):
    """Retention takes every record of a topic, and then nodes are restarted: one or all, in order or not."""
    hit = run.brief.rest(EMPTIED_SECONDS)
    restart = run.dice.choice([restart_all, kill_all, kill_leader, rolling_restart])
    hit = restart(run) and hit
    run.brief.go_on()
    return hit


def stop_and_continue(run):
    """SIGSTOP, for up to a minute in a long run."""
    choices = [run.cluster.leader(run.dice), run.cluster.controller(), run.dice.choice(run.nodes)]
    node = run.note_target(run.dice.choice([c for c in choices if c]))
    node.signal(signal.SIGSTOP)
    hit = holds_within(lambda: node.state() == "T", 5)
    run.pause(2, min(60, max(5, run.seconds / 20)))
    hit = hit and node.state() == "T"
    node.signal(signal.SIGCONT)
    return hit


def rolling_restart(run):
    """A controlled shutdown and a start of each node, the next when all is in sync again."""
    hit = True
    for node in run.nodes:
        code = node.stop()
        if code != 0:
            run.red(f"node {node.id} ended its controlled shutdown with {code}\n{node.log_tail()}")
        hit = hit and code == 0
        run.start(node)
        run.wait_until_in_sync()
    return hit


def clock_jump(run):
    """The wall clock of a node that runs jumps by an hour or two: ahead, behind, or to where it belongs. It stays there, so
    that what comes next meets nodes that do not agree on the time."""
    node = run.note_target(run.dice.choice([run.cluster.controller() or run.nodes[0], run.dice.choice(run.nodes)]))
    node.clock.shift(run.dice.choice([ahead for ahead in (-HOUR, 0, HOUR) if ahead != node.clock.ahead]))
    run.pause(2, min(60, max(10, run.seconds / 10)))
    return node.clock.reads() > 0
