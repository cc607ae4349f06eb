"""Faults of the network: cuts, and cables that are slow or lose what they carry."""


def _cut(run, directions):
    """Cuts, checks that these and no others are cut, holds, and heals."""
    for source, target in directions:
        run.network.cut(source, target)
    hit = not any(run.network.reaches(source, target) for source, target in directions)
    back = [(t, s) for s, t in directions if (t, s) not in directions]
    hit = hit and all(run.network.reaches(source, target) for source, target in back)
    run.pause(2, min(40, max(5, run.seconds / 20)))
    run.network.heal()
    return hit


def cut_off(run):
    """One node and the others do not hear each other; the clients hear all of them, or lose that one too."""
    node = run.note_target(run.dice.choice([run.cluster.controller() or run.nodes[0], run.dice.choice(run.nodes)]))
    others = [n.id for n in run.nodes if n is not node] + ([0] if run.dice.random() < 0.5 else [])
    return _cut(run, [(node.id, o) for o in others] + [(o, node.id) for o in others])


def cut_one_way(run):
    """One node hears the others and is not heard, or the other way round; or so with only one of them."""
    node = run.note_target(run.dice.choice([run.cluster.controller() or run.nodes[0], run.dice.choice(run.nodes)]))
    others = [n.id for n in run.nodes if n is not node]
    if run.dice.random() < 0.3:
        others = [run.dice.choice(others)]
    is_deaf = run.dice.random() < 0.5
    return _cut(run, [(o, node.id) if is_deaf else (node.id, o) for o in others])


def slow_link(run):
    """One node has 1 Mbit/s in each direction: less than replicas and clients want of it."""
    node = run.note_target(run.dice.choice(run.nodes))
    run.network.slow_down(node.id, "1mbit")
    run.pause(5, min(60, max(15, run.seconds / 10)))
    return run.network.speed_up(node.id) > 0


def lossy_link(run):
    """A tenth of what one node sends and gets is lost, and the rest is late and out of order."""
    node = run.note_target(run.dice.choice(run.nodes))
    cable = run.network.bad_cable(node.id, loss=0.1, delay=(0.005, 0.1))
    run.pause(5, min(60, max(15, run.seconds / 10)))
    cable.close()
    return cable.lost > 0 and cable.passed > 0
