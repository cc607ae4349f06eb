"""Compares plans for small generated clusters with the optimum of an integer program.

For a drain, the program says whether any assignment keeps the hard limits. For a rebalance, it finds the fewest bytes
for an assignment that is at least as well spread and balanced as the planner's. It ignores the order of the moves.
"""

import argparse
import json
import math
import statistics
import subprocess
import sys
from collections import Counter
from itertools import combinations
from pathlib import Path
from typing import Any

import highspy

DISK_LIMIT, TOLERANCE, AIM = 0.85, 0.1, 0.05
# Below these values, the planner's tolerance no longer shrinks with the mean.
SMALL = {"disk": 1e6, "input": 1e5}
# The tolerance of an emptier disk is that of one that is this full.
NEARLY_EMPTY = 0.2
Assignment = list[list[int]]


class Model:
    """A snapshot, and the goal to empty some of its brokers."""

    def __init__(self, path: Path, drained: list[int]) -> None:
        self.path, self.drained = path, drained
        snapshot = json.loads(path.read_text())
        self.disks = {broker["id"]: broker["disks"][0] for broker in snapshot["brokers"]}
        self.racks = {broker["id"]: broker["rack"] or broker["id"] for broker in snapshot["brokers"]}
        self.brokers = [broker for broker in self.disks if broker not in drained]
        partitions = snapshot["partitions"]
        self.names = [(p["topic"], p["partition"]) for p in partitions]
        self.now = [[replica["broker"] for replica in p["replicas"]] for p in partitions]
        self.amounts = {
            "disk": [p["replicas"][0]["bytes"] for p in partitions],
            "input": [p["bytes_in_per_second"] for p in partitions],
            "count": [1] * len(partitions),
        }

    def plan(self, logbus: str) -> tuple[Assignment, int] | None:
        goal = ["--drain", str(self.drained[0])] if self.drained else ["--balance"]
        command = [logbus, "partitions", "reassign", "plan", "--snapshot", str(self.path), *goal, "-o", "json"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode == 1 and "not enough" in done.stdout + done.stderr:
            return None
        data = json.loads(done.stdout)["data"]
        moved = {(move["topic"], move["partition"]): move["to"] for move in data["moves"]}
        return [moved.get(name, now) for name, now in zip(self.names, self.now, strict=True)], data["bytes"]

    def share(self, quantity: str, broker: int) -> tuple[float, float]:
        """Returns a broker's share, and the amount that counts as 100%."""
        total = sum(amount * len(now) for amount, now in zip(self.amounts[quantity], self.now, strict=True))
        weights = {b: 1 if quantity == "input" else self.disks[b]["total_bytes"] for b in self.brokers}
        share = total * weights[broker] / sum(weights.values())
        floor = NEARLY_EMPTY * self.disks[broker]["total_bytes"] if quantity == "disk" else 0
        return share, max(share, floor, SMALL.get(quantity, 1))

    def deviation(self, assignment: Assignment, quantity: str, broker: int) -> float:
        load = sum(amount for amount, ids in zip(self.amounts[quantity], assignment, strict=True) if broker in ids)
        share, scale = self.share(quantity, broker)
        return float(abs(load - share) / scale)

    def crowding(self, ids: list[int] | tuple[int, ...]) -> int:
        return sum(self.racks[a] == self.racks[b] for a, b in combinations(ids, 2))

    def solve(self, crowding: list[int], deviations: dict[str, dict[int, float]]) -> float | None:
        """Returns the fewest bytes to copy, or None if the limits cannot be kept."""
        solver = highspy.Highs()
        solver.silent()
        # One variable for each possible replica set of each partition.
        choices: list[tuple[int, tuple[int, ...], Any]] = []
        unit = max(*self.amounts["disk"], 1)
        for index, now in enumerate(self.now):
            sets = [ids for ids in combinations(self.brokers, len(now)) if self.crowding(ids) <= crowding[index]]
            if not sets:
                return None
            size = self.amounts["disk"][index] / unit
            choices += [(index, ids, solver.addBinary(obj=size * len(set(ids) - set(now)))) for ids in sets]
            solver.addConstr(solver.qsum(choice[2] for choice in choices[-len(sets) :]) == 1)

        def load(quantity: str, broker: int, scale: float) -> Any:
            return solver.qsum(
                self.amounts[quantity][at] / scale * chosen for at, ids, chosen in choices if broker in ids
            )

        for broker in self.brokers:
            disk = self.disks[broker]
            room = max(0, disk["free_bytes"] - disk["total_bytes"] * (1 - DISK_LIMIT))
            solver.addConstr(load("disk", broker, unit) <= (disk["replica_bytes"] + room) / unit + 1e-9)
            for quantity, allowed in deviations.items():
                share, scale = self.share(quantity, broker)
                solver.addConstr(load(quantity, broker, scale) <= share / scale + allowed[broker] + 1e-6)
                solver.addConstr(load(quantity, broker, scale) >= share / scale - allowed[broker] - 1e-6)
        solver.run()
        is_solved = solver.getModelStatus() == highspy.HighsModelStatus.kOptimal
        return float(solver.getObjectiveValue() * unit) if is_solved else None


def check_drain(model: Model, logbus: str, counts: Counter[str]) -> float | None:
    def allowed(now: list[int]) -> int:
        kept = set(now) - set(model.drained)
        possible = (model.crowding(ids) for ids in combinations(model.brokers, len(now)) if kept <= set(ids))
        return max(model.crowding(now), min(possible, default=0))

    planned, best = model.plan(logbus), model.solve([allowed(now) for now in model.now], {})
    counts["impossible drains" if best is None else "possible drains"] += 1
    if (planned is None) != (best is None):
        what = "wrongly called impossible" if planned is None else "wrongly called possible"
        counts[what] += 1
        print(f"{model.path.name}, drain {model.drained}: {what}")
    return planned[1] / best if planned and best else None


def check_rebalance(model: Model, logbus: str, counts: Counter[str]) -> float | None:
    after, copied = model.plan(logbus) or sys.exit(f"{model.path.name}: a rebalance was refused")
    crowding = [model.crowding(ids) for ids in after]
    worst = {quantity: max(model.deviation(after, quantity, b) for b in model.brokers) for quantity in SMALL}
    deviations = {quantity: dict.fromkeys(model.brokers, max(AIM, worst[quantity])) for quantity in SMALL}
    deviations["count"] = {
        broker: max(model.deviation(after, "count", broker), 0.999 / model.share("count", broker)[1])
        for broker in model.brokers
    }
    if max(worst.values()) > TOLERANCE:
        within = model.solve(crowding, {quantity: dict.fromkeys(model.brokers, TOLERANCE) for quantity in SMALL})
        counts["tolerance out of reach" if within is None else "tolerance missed"] += 1
    else:
        counts["tolerance reached"] += 1
    best = model.solve(crowding, deviations)
    if best is None:
        sys.exit(f"{model.path.name}: the plan breaks a hard limit")
    return (copied / best if best else math.inf) if copied else None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, help="the binary to test")
    parser.add_argument("snapshots", type=Path, help="the directory that the planner's `write_snapshots` has filled")
    options, counts = parser.parse_args(), Counter[str]()
    paths, medians = sorted(options.snapshots.glob("small-*.json")), []
    for name, check, drained in (("drain", check_drain, [1]), ("rebalance", check_rebalance, [])):
        results = ((check(Model(path, drained), options.logbus, counts), path.name) for path in paths)
        ratios = sorted((ratio, case) for ratio, case in results if ratio is not None)
        medians.append(statistics.median(ratio for ratio, _ in ratios))
        print(f"{name}: {len(ratios)} plans copy {medians[-1]:.2f} times the optimum in the median,", end=" ")
        print(f"{ratios[len(ratios) * 9 // 10][0]:.2f} at p90, and {ratios[-1][0]:.2f} at worst ({ratios[-1][1]})")
    print(dict(counts))
    return int(max(medians) > 1.25 or counts["wrongly called possible"] > 0)


if __name__ == "__main__":
    sys.exit(main())
