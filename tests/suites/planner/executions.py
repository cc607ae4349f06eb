"""Plays seeded histories of reassignments: two operators and the admin daemon start, cancel, throttle, kill and resume
plans, while topics are deleted and brokers stop.

    scripts/python tests/suites/planner/executions.py --logbus BINARY --histories 100 --jobs 3
    scripts/python tests/suites/planner/executions.py --logbus BINARY --seed 17 --histories 1 --kafka 3.9.1
"""

import argparse
import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from tests.harness import AdminDaemon, Cluster, WaitError, holds_within, isolate, wait_until
from tests.harness.topic_policy import refuse_topic_configs
from tests.suites.planner import observer
from tests.suites.planner.operators import Console, Operator, Run

RACKS = {1: "a", 2: "a", 3: "b", 4: "b"}
CONFIGS = {
    "broker.heartbeat.interval.ms": "300",
    "broker.session.timeout.ms": "3000",
    "log.segment.delete.delay.ms": "0",
    "offsets.topic.replication.factor": "2",
    "auto.create.topics.enable": "false",
    # Kafka holds a throttled follower back for up to a whole window after a burst.
    "replication.quota.window.num": "2",
}
# The assignment of each topic, and the records of 100 kB in each partition. A replica of 1 MiB counts as a whole move.
TOPICS = {"large": ("1:3,2:4,3:2,4:1,1:4,2:3", 11), "doomed": ("1:3,4:2,3:1,2:4", 11), "single": ("1,2,3,4", 1)}
PACES = ["--throttle 200kB", "--throttle 200kB --moves-per-broker 1", "--moves-per-broker 1", "--moves-per-broker 1"]
PACES += ["--throttle 2MB --moves-per-broker 1", "--throttle 300kB --no-wait", "--no-wait"]
NEW_RATE = 777_000
# The time in which a plan that has not stopped would start its next batch.
NEXT_BATCH_S = 1.5
EFFECTS = ["start", "refusal", "daemon start", "cancel", "throttle", "kill", "resume", "daemon resume", "wait"]
EFFECTS += ["wait in vain", "delete", "stop", "left out"]


class ViolationError(AssertionError):
    """A rule does not hold."""


def require(condition: object, rule: str) -> None:
    if not condition:
        raise ViolationError(rule)


class History:
    """One seed's steps. It knows only what the commands have reported, and what `observer` sees."""

    def __init__(self, seed: int, cluster: Cluster, operators: list[Operator], console: Console) -> None:
        self.random, self.cluster, self.operators, self.console = random.Random(seed), cluster, operators, console
        self.names = {kind: f"{kind}-{seed}" for kind in TOPICS}
        self.topics = set(self.names.values())
        self.steps: list[str] = []
        self.outputs = ""
        self.effects = Counter[str]()
        self.records = observer.Records(cluster)
        self.throttles_before: observer.Throttles = {}
        # The replicas at the time when a command promised that no move starts, and that promise.
        self.frozen: tuple[dict[observer.Partition, set[int]], str] | None = None
        # The last command that started moves, or the broker that the daemon drains.
        self.latest: Run | int | None = None
        self.is_cancelled = False
        self.once_stopped: set[int] = set()
        self.log_start = len(console.daemon.log_file.read_text())

    def operator(self) -> Operator:
        return self.random.choice(self.operators)

    def run(self, words: str, operator: Operator | None = None) -> tuple[int, str]:
        operator = operator or self.operator()
        done = operator.run(words)
        self.outputs += done.stdout + done.stderr
        self.steps.append(f"{operator.name}: {words} -> {done.returncode}: {(done.stdout + done.stderr)[:400]!r}")
        require(done.returncode >= 0 and "panicked" not in done.stderr, "a command crashed")
        return done.returncode, done.stdout + done.stderr

    def replicas(self) -> dict[observer.Partition, set[int]]:
        return observer.replicas(self.cluster, self.topics)

    def factor(self, topic: str) -> int:
        return 1 if topic == self.names["single"] else 2

    def is_moving(self) -> bool:
        return any(len(ids) > self.factor(topic) for (topic, _), ids in self.replicas().items())

    def is_empty(self, broker: int) -> bool:
        return all(broker not in ids for ids in self.replicas().values())

    def running(self) -> list[Run]:
        return [run for operator in self.operators for run in operator.runs if run.is_running()]

    def set_up(self) -> None:
        for kind, (assignment, _) in TOPICS.items():
            self.operators[0].run(f"topics create {self.names[kind]} --assignment {assignment}").check_returncode()
        for topic, index in self.replicas():
            for _ in range(TOPICS[topic.split("-")[0]][1]):
                self.records.write((topic, index), 100_000)
        self.records.keep_writing([at for at in self.replicas() if at[0] == self.names["large"]])
        if self.random.random() < 0.3:
            self.run(f"brokers throttle --rate 90MB --broker 1 --topic {self.names['single']}")
            self.throttles_before = observer.throttles(self.cluster, self.topics)

    def goal(self) -> str:
        stopped = [node.id for node in self.cluster.brokers if not node.running]
        broker = self.random.choice([*RACKS, *stopped * 3])
        return f"brokers drain {broker}" if self.random.random() < 0.85 else "brokers rebalance --leaders --replicas"

    def launch(self, commands: list[tuple[Operator, str]]) -> None:
        """Starts commands at the same moment."""
        self.check_frozen()
        views = observer.partitions(self.cluster, self.topics)
        offline = {at: set(state.replicas) for at, state in views[0].items() if state.leader < 0}
        earlier = self.running()
        runs = [operator.start(words) for operator, words in commands]
        accepted = [run for run in runs if run.wait_until_decided()]
        for (operator, words), run in zip(commands, runs, strict=True):
            self.steps.append(f"{operator.name}: {words} -> {run.process.poll()}: {run.output()[:400]!r}")
            self.effects["refusal"] += "already in progress" in run.output()
            self.effects["left out"] += "left out" in run.output()
        if accepted:
            self.effects["resume" if "resuming" in accepted[0].output() else "start"] += 1
            self.latest, self.frozen, self.is_cancelled = accepted[0] if len(accepted) == 1 else None, None, False
            rivals = earlier + accepted
            is_alone = holds_within(lambda: sum(run.is_running() for run in rivals) <= 1, 4)
            require(is_alone, "P2: two plans run at the same time")
            now = self.replicas()
            require(all(now[at] <= ids for at, ids in offline.items()), "P1: a partition without a leader is moved")

    def start(self) -> None:
        self.launch([(self.operator(), f"{self.goal()} --execute {self.random.choice(PACES)}")])

    def race(self) -> None:
        self.launch([(operator, f"{self.goal()} --execute {self.random.choice(PACES)}") for operator in self.operators])

    def resume(self) -> None:
        is_repeated = isinstance(self.latest, Run) and self.random.random() < 0.5
        words = self.latest.words if isinstance(self.latest, Run) and is_repeated else "partitions reassign resume"
        self.launch([(self.operator(), words)])

    def start_in_console(self) -> None:
        self.check_frozen()
        broker, earlier = self.random.choice(list(RACKS)), self.running()
        has_started = self.console.act({"type": "drain_broker", "broker": broker, "throttle": "400kB"})
        self.steps.append(f"console: drain {broker} -> {has_started}")
        if has_started:
            self.effects["daemon start"] += 1
            self.latest, self.frozen, self.is_cancelled = broker, None, False
            is_alone = holds_within(lambda: not any(run.is_running() for run in earlier), 4)
            require(is_alone, "P2: the daemon's plan runs beside another")

    def freeze(self, promise: str) -> None:
        time.sleep(0.2)
        self.frozen = self.replicas(), promise
        time.sleep(NEXT_BATCH_S)
        self.check_frozen()
        require(holds_within(lambda: not self.is_moving(), 5), f"P2: partitions move after {promise}")
        require(holds_within(lambda: not self.running(), 15), f"P2: a command runs on after {promise}")

    def check_frozen(self) -> None:
        if self.frozen:
            before, promise = self.frozen
            moved = [at for at, ids in self.replicas().items() if not ids <= before[at]]
            require(not moved, f"P2: {moved} started to move after {promise}")

    def cancel(self) -> None:
        was_busy = bool(self.running()) or self.is_moving()
        if self.random.random() < 0.2:
            is_done = self.console.act({"type": "cancel_reassignments"})
            self.steps.append(f"console: cancel -> {is_done}")
        else:
            is_done = self.run("partitions reassign cancel --yes")[0] == 0
        self.is_cancelled = True
        if is_done:
            self.effects["cancel"] += was_busy
            self.freeze("a cancel that succeeded")

    def wait(self) -> None:
        if self.run("wait --until no-moves --timeout 1s")[0] != 0:
            self.effects["wait in vain"] += 1
            return
        self.effects["wait"] += 1
        self.freeze("a wait that passed")
        self.check_latest_is_complete()

    def check_latest_is_complete(self) -> None:
        """A drain that was not cancelled, and that has met no stopped broker, must have emptied its broker."""
        words = self.latest.words.split() if isinstance(self.latest, Run) else ["brokers", "drain", self.latest]
        if self.latest and words[1] == "drain" and not self.is_cancelled and not self.once_stopped:
            broker = int(str(words[2]))
            require(holds_within(lambda: self.is_empty(broker), 5), f"P2, P10: broker {broker} was not drained")

    def set_rate(self, rate: int) -> bool:
        """Returns whether a plan has got the rate. The command of 0.6.0 may throttle all topics, which is undone."""
        command = self.random.choice(["partitions reassign throttle", "brokers throttle"])
        code, output = self.run(f"{command} --rate {rate}")
        if "throttled replication of" in output:
            require(command == "brokers throttle", "P5: the command for plans has throttled all topics")
            self.run("brokers throttle --clear")
            self.throttles_before = {}
        return code == 0 and "the plan to" in output

    def throttle(self) -> None:
        if self.set_rate(NEW_RATE) and not self.once_stopped:
            time.sleep(NEXT_BATCH_S)

            def has_rate() -> bool:
                rates = observer.throttles(self.cluster, []).values()
                return any(NEW_RATE <= int(rate) < NEW_RATE * 1.1 for rate in rates) or not self.is_moving()

            require(holds_within(has_rate, 5), "P5: the plan does not use the new rate")
            self.effects["throttle"] += 1

    def kill(self) -> None:
        how = self.random.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGINT])
        if isinstance(self.latest, int):
            self.steps.append(f"the daemon restarts after {how.name}")
            self.effects["daemon resume"] += self.is_moving()
            self.console.restart(how)
        for run in self.running():
            self.steps.append(f"`{run.words}` gets {how.name}")
            run.end(how)
            self.effects["kill"] += 1

    def delete(self) -> None:
        if self.names["doomed"] in self.topics:
            self.effects["delete"] += self.is_moving()
            self.topics.remove(self.names["doomed"])
            self.run(f"topics delete {self.names['doomed']} --yes")

    def stop_or_start_broker(self) -> None:
        if len(self.cluster.running_nodes()) < len(RACKS):
            self.start_brokers()
            return
        node, is_clean = self.cluster.nodes[self.random.choice(list(RACKS))], self.random.random() < 0.5
        self.steps.append(f"broker {node.id} {'stops' if is_clean else 'is killed'}")
        self.effects["stop"] += self.is_moving()
        self.once_stopped.add(node.id)
        if is_clean:
            node.stop()
        else:
            node.kill()
        if self.random.random() < 0.7:
            self.cluster.wait_until_ready()

    def start_brokers(self) -> None:
        for node in self.cluster.brokers:
            if not node.running:
                self.steps.append(f"broker {node.id} starts")
                node.start()
        self.cluster.wait_until_ready()

    def reap(self) -> None:
        for run in [run for operator in self.operators for run in operator.runs]:
            if run.is_reaped or run.is_running():
                continue
            run.is_reaped, words = True, run.words.split()
            self.steps.append(f"`{run.words}` has exited with {run.process.returncode}: {run.output()[-300:]!r}")
            require("panicked" not in run.output(), "a command crashed")
            if run is self.latest and run.process.returncode == 0 and words[1] == "drain" and "--no-wait" not in words:
                broker = int(words[2])
                require(holds_within(lambda: self.is_empty(broker), 5), "a drain exits with 0, and replicas remain")  # noqa: B023

    def play(self) -> None:
        self.set_up()
        weights: dict[Callable[[], None], float] = {self.start: 2, self.race: 1, self.start_in_console: 1}
        first = dict(weights) | {self.stop_or_start_broker: 0.7}
        weights |= {self.cancel: 2, self.wait: 2, self.throttle: 1.5, self.kill: 2.5, self.resume: 1.5}
        weights |= {self.delete: 1.5, self.stop_or_start_broker: 2}
        for number in range(self.random.randint(3, 7)):
            choices = weights if number else first
            self.random.choices(list(choices), list(choices.values()))[0]()
            time.sleep(self.random.choice([0, 0, 0.1, 0.3, 0.6]))
            self.reap()
        self.finish()
        self.check_end()

    def finish(self) -> None:
        """Brings the open plan to its end, as its operator would. The daemon's plan needs no help."""
        self.start_brokers()
        if self.random.random() < 0.3:
            self.cancel()
        if self.is_moving():
            self.set_rate(80_000_000)

        def has_ended() -> bool:
            if not self.running() and not isinstance(self.latest, int):
                self.check_frozen()
                output = self.run("partitions reassign resume --throttle 80MB")[1]
                self.effects["resume"] += "resuming" in output
                if "unrecognized" in output and isinstance(self.latest, Run) and not self.is_cancelled:
                    self.run(self.latest.words.replace("200kB", "80MB"), self.owner(self.latest))
            return self.run("wait --until no-moves --timeout 3s")[0] == 0

        wait_until("no plan is left", has_ended, 90, 0)
        self.check_frozen()
        self.freeze("a wait that passed")
        self.reap()
        self.check_latest_is_complete()

    def owner(self, run: Run) -> Operator:
        return next(operator for operator in self.operators if run in operator.runs)

    def check_end(self) -> None:
        for operator in self.operators:
            self.run("partitions reassign status --sample 0s", operator)

        def changed() -> set[tuple[str, str]]:
            now = observer.throttles(self.cluster, self.topics)
            # Only a broker itself changes its configs, so a command says which one was down and keeps its rate.
            return {key for key, _ in now.items() ^ self.throttles_before.items() if key[0] not in was_down}

        outputs = (
            self.outputs + self.console.outputs + "".join(run.output() for each in self.operators for run in each.runs)
        )
        outputs += self.console.daemon.log_file.read_text()[self.log_start :]
        was_down = {str(broker) for broker in self.once_stopped if f"broker {broker} is down and still" in outputs}
        require(holds_within(lambda: not changed(), 3), f"P4: the throttles differ from before: {changed()}")
        for (topic, index), ids in self.replicas().items():
            racks = {RACKS[broker] for broker in ids}
            require(len(ids) == len(racks) == self.factor(topic), f"P8: {topic}-{index} ends on {ids}")
        require(self.records.lost(self.topics) == 0, "P1: acknowledged records are lost")
        left = [topic for topic in self.cluster.metadata().topics if topic.startswith("__logbus")]
        require(not left, f"{left} is left")

    def clean_up(self) -> None:
        self.records.stop()
        for run in self.running():
            run.end(signal.SIGKILL)
        self.start_brokers()
        for operator in self.operators:
            operator.run("partitions reassign cancel --yes")
            operator.runs.clear()
        self.operators[0].run(f"topics delete --yes {' '.join(self.topics)}")
        self.operators[0].run("brokers throttle --clear")


def play_all(options: argparse.Namespace, seeds: range) -> tuple[Counter[str], Counter[str]]:
    """Plays histories on one cluster. Returns the counts of the effects and of the broken rules."""
    effects, violations = Counter[str](), Counter[str]()
    software = {"release": options.kafka} if options.kafka else {"logbus": options.brokers or options.logbus}
    cluster = Cluster(nodes=len(RACKS), controllers=1, zookeeper=False, configs=CONFIGS, **software)
    for broker, rack in RACKS.items():
        cluster.nodes[broker].configs["broker.rack"] = rack
    if options.policy:
        refuse_topic_configs(cluster)
    isolate(cluster.home)
    with cluster, AdminDaemon(options.logbus, cluster.home, cluster.bootstrap, "--name", "test") as daemon:
        operators = [Operator(name, options.logbus, cluster) for name in ("first", "second")]
        for seed in seeds:
            history, started = History(seed, cluster, operators, Console(daemon)), time.monotonic()
            try:
                history.play()
                print(f"seed {seed}: passed in {time.monotonic() - started:.0f} s", flush=True)
            except (ViolationError, WaitError) as error:
                violations[str(error).split(":")[0]] += 1
                print(f"seed {seed}: FAILED: {error}", *history.steps[-30:], sep="\n    ", flush=True)
            finally:
                history.clean_up()
            effects += history.effects
        violations.update(cluster.crashes() + daemon.crashes())
    return effects, violations


def main() -> int:
    def path(text: str) -> str:
        return str(Path(text).resolve())

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", type=path, required=True, help="the binary to test")
    parser.add_argument("--brokers", type=path, help="another binary for the brokers")
    parser.add_argument("--kafka", metavar="RELEASE", help="run the cluster with this release of Apache Kafka")
    parser.add_argument("--policy", action="store_true", help="make Apache Kafka refuse some topic configs")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--histories", type=int, default=100)
    parser.add_argument("--jobs", type=int, default=1, help="the number of clusters")
    options = parser.parse_args()
    shares = [range(options.seed + job, options.seed + options.histories, options.jobs) for job in range(options.jobs)]
    with ProcessPoolExecutor(options.jobs) as pool:
        results = list(pool.map(play_all, [options] * options.jobs, shares))
    effects, violations = (sum(counts, Counter[str]()) for counts in zip(*results, strict=True))
    unused = [effect for effect in EFFECTS if not effects[effect] and options.histories >= 50]
    print(f"{options.histories} histories: {dict(effects)}")
    print(f"FAILED: {dict(violations)}; never exercised: {unused}" if violations or unused else "passed")
    return int(bool(violations or unused))


if __name__ == "__main__":
    sys.exit(main())
