"""Replicas that move between nodes while everything else goes on (`logbus partitions reassign`)."""

import json
import os

from tests.suites.chaos.red import Red
from tests.harness.waits import holds_within

MOVED_SECONDS = 90
# What `logbus` ends with when the cluster could not be asked.
NOBODY_ANSWERS = 3


def moves(run):
    """Half of the partitions leave a node, and get it or another one back, in a new order, with an election of the leaders
    that are preferred then. Half of the time the next fault comes while the copies are under way."""
    run.wait_until_in_sync()
    run.brief.begin_anew(*run.nodes)
    node = run.note_target(run.dice.choice(run.nodes))
    chosen = [key for key in sorted(run.cluster.partitions()) if run.dice.random() < 0.5]
    before = {key: run.cluster.partitions()[key].replicas for key in chosen}
    reassign(run.cluster, {key: [id for id in replicas if id != node.id] for key, replicas in before.items()}, wait=True)
    run.brief.begin_anew(*run.nodes)
    hit = all(node.id not in run.cluster.partitions()[key].replicas for key in chosen)
    ids = [n.id for n in run.nodes]
    reassign(run.cluster, {key: run.dice.sample(ids, run.cluster.replicas) for key in chosen}, wait=run.dice.random() < 0.5)
    run.brief.begin_anew(*run.nodes)
    run.cluster.try_tool("partitions", "elect", "--all")
    return hit and len(chosen) > 0


def reassign(cluster, replicas, wait):
    """Moves replicas."""
    plan = {
        "version": 1,
        "partitions": [{"topic": t, "partition": p, "replicas": ids} for (t, p), ids in replicas.items()],
    }
    path = os.path.join(cluster.nodes[0].home, "moves.json")
    with open(path, "w") as file:
        json.dump(plan, file)
    undo = f"{path}.undo"
    how = ["--undo", undo, "--wait" if wait else "--no-wait", "--timeout", f"{MOVED_SECONDS}s"]
    said = []

    def is_decided():
        if os.path.exists(undo):
            os.unlink(undo)
        done = cluster.try_tool("partitions", "reassign", "apply", path, *how)
        said.append((done.returncode, done.stderr.strip()[-1000:]))
        return done.returncode != NOBODY_ANSWERS

    # Where many share the cores, an election may take longer than a broker looks for a controller.
    holds_within(is_decided, MOVED_SECONDS, pause=1)
    code, why = said[-1]
    if code != 0:
        raise Red(f"moves fail with exit code {code}: {why}")
