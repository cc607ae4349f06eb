"""Measures how long acks=all writes wait when one of three combined nodes is lost or slow. It needs root.

    benches/run failover kafka NEW             # beside Apache Kafka, at round trips of 2 and 80 ms
    benches/run failover OLD NEW --rtt 0       # two logbus binaries, with no router between the nodes
    benches/run failover kafka NEW --faults busy-vanish slow-writes --runs 1    # about five minutes
    benches/run failover kafka NEW --faults slow-syncs throttled packet-loss --runs 1    # about eight minutes

`crash` and `vanish` take the active controller or another node from an idle cluster. In a crash it gets SIGKILL, so
its peers get resets. If its host vanishes, they get nothing. The pause lasts until each of six partitions has
acknowledged a write. They have three replicas and min.insync.replicas=2, and each node leads two of them. The nodes
have default configs. The client has no delay and retries at once, so a client library adds its own timeouts and
backoffs. These clusters mostly wait for timeouts, so those of different round trips run at the same time.

`busy-vanish` and `slow-writes` hit a node that is not the active controller, while librdkafka producers write. Each run
has a new cluster with no delay, whatever --rtt is. In `busy-vanish`, the host vanishes while 16 producers send 75 MB/s
to 500 partitions, which needs 20 GB of disk space. In `slow-writes`, each write to the node's log directory takes
500 ms, while one producer sends 10 records per second.

`slow-syncs`, `throttled` and `packet-loss` hit such a node too: its syncs take 2 s, it is paused for 80% of the time, or
its link loses 25% of the packets. librdkafka clients with default configs run meanwhile. An idempotent producer sends
200 records per second, and 12 groups and 12 transactional producers each commit once a second. The figures cover the
15 seconds before the fault, and the 15 seconds that begin ten seconds after it. The percentages are the
turns that succeed within five seconds. A client misses its turn while its last commit still waits.

Nothing else should run meanwhile.
"""

import argparse
import functools
import itertools
import os
import random
import statistics
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from benches.compare.scenarios import failover_sick_broker, failover_under_load
from benches.compare.support import paired
from benches.compare.support.progress import say
from tests.harness import Release, wait_until
from tests.harness.isolated.availability import TOPIC, create_probe_topic, seconds_until_writable
from tests.harness.isolated.cluster import IsolatedCluster
from tests.harness.isolated.namespaces import call_isolated
from tests.harness.isolated.setting import Setting
from tests.harness.jars import LATEST_RELEASE

KAFKA = "kafka"
IDLE_FAULTS = ("crash", "vanish")
FAULTS = (*IDLE_FAULTS, *failover_under_load.TITLES, *failover_sick_broker.TITLES)
CONTROLLER, OTHER = "active controller", "another node"
MAX_PAUSE_SECONDS = 120
HEARTBEAT_SECONDS = 2


def restore(cluster: IsolatedCluster, tools: str) -> None:
    """Waits until all replicas are in sync, and the preferred ones lead."""

    def is_balanced() -> bool:
        states = cluster.metadata().topics[TOPIC].values()
        if all(state.leader == state.replicas[0] for state in states):
            return True
        subprocess.run([tools, "partitions", "elect", "--all", *cluster.connection()], capture_output=True, check=False)
        return False

    wait_until("all replicas are in sync", cluster.is_in_sync)
    wait_until("the preferred replicas lead", is_balanced)
    wait_until("writes succeed", lambda: seconds_until_writable(cluster.running_ids()) < 1)


def measure_pause(cluster: IsolatedCluster, fault: str, role: str) -> float:
    # The pause depends on the time since the node's last heartbeat.
    time.sleep(1 + random.uniform(0, HEARTBEAT_SECONDS))
    controller = cluster.active_controller()
    others = [node for node in cluster.brokers if node is not controller]
    node = controller if role == CONTROLLER else random.choice(others)

    if fault == "vanish":
        cluster.site.network.unplug(node.id)
    began = time.monotonic()
    node.kill()
    exit_seconds = time.monotonic() - began
    pause = exit_seconds + seconds_until_writable(cluster.running_ids(), MAX_PAUSE_SECONDS)

    cluster.bring_back(node)
    return pause


def measure_cluster(side: str, given: argparse.Namespace, round_trip_ms: int, home: str) -> paired.Result:
    result = paired.Result()
    with IsolatedCluster(Setting(round_trip_ms), logbus=None if side == KAFKA else side, home=home) as cluster:
        create_probe_topic(given.new, 1)
        faults = [fault for fault in given.faults if fault in IDLE_FAULTS]
        for _, fault, role in itertools.product(range(given.runs), faults, (CONTROLLER, OTHER)):
            restore(cluster, given.new)
            pause = measure_pause(cluster, fault, role)
            say(f"{side}, {round_trip_ms} ms, {fault}, {role}: {pause:.3f} s")
            result.add({f"{fault}, {role}": pause})
    return result


def measure_isolated(side: str, given: argparse.Namespace, round_trip_ms: int) -> paired.Result:
    with tempfile.TemporaryDirectory(prefix="logbus-failover-") as home:
        return call_isolated(measure_cluster, side, given, round_trip_ms, home)


def median_and_range(values: list[float]) -> str:
    if len(values) == 1:
        return f"{values[0]:.2f}"
    return f"{statistics.median(values):.2f} ({min(values):.2f}–{max(values):.2f})"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", help="`kafka`, or the binary to compare with")
    parser.add_argument("new", type=os.path.abspath, help="the binary under test")
    parser.add_argument("--rtt", type=int, nargs="+", default=[2, 80], help="round trips in ms (default: 2 80)")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS, help="(default: all)")
    parser.add_argument("--runs", type=int, default=3, help="of each fault on each kind of node (default: 3)")
    return parser.parse_args()


def column_names(given: argparse.Namespace) -> str:
    return f"logbus | Apache Kafka {LATEST_RELEASE}" if given.old == KAFKA else "new | old"


def compare_idle(given: argparse.Namespace) -> None:
    with ThreadPoolExecutor(len(given.rtt)) as pool:
        new_results = list(pool.map(functools.partial(measure_isolated, given.new, given), given.rtt))
        old_results = list(pool.map(functools.partial(measure_isolated, given.old, given), given.rtt))

    print(f"The pause in seconds: the median and the range, with --runs {given.runs}\n")
    print(f"| round trip | fault | {column_names(given)} | ratio |\n|---:|---|---:|---:|---:|")
    for round_trip_ms, new_result, old_result in zip(given.rtt, new_results, old_results, strict=True):
        for figure, new in new_result.figures.items():
            old = old_result.figures[figure]
            ratio = statistics.median(new) / statistics.median(old)
            print(f"| {round_trip_ms} ms | {figure} | {median_and_range(new)} | {median_and_range(old)} | {ratio:.2f} |")
    print(flush=True)


def measure_under_load(fault: str, tools: str, side: str) -> paired.Readings:
    measure = failover_sick_broker.measure if fault in failover_sick_broker.TITLES else failover_under_load.measure
    readings = measure(fault, None if side == KAFKA else side, tools)
    say(f"{side}, {fault}: " + "; ".join(f"{figure}: {paired.rounded(value)}" for figure, value in readings.items()))
    return readings


def measure_both(given: argparse.Namespace, fault: str) -> list[paired.Result]:
    """Returns the results of the new side and of the old one."""
    results = [paired.Result(), paired.Result()]
    measure = functools.partial(measure_under_load, fault, given.new)
    for turn in range(given.runs):
        paired.take_turn(turn, [given.new, given.old], results, measure)
    return results


def compare_under_load(given: argparse.Namespace, faults: list[str]) -> None:
    rows = []
    for fault in faults:
        new_result, old_result = measure_both(given, fault)
        title = failover_under_load.TITLES[fault]
        for figure, new in new_result.figures.items():
            old = old_result.figures[figure]
            rows.append(f"| {title} | {figure} | {median_and_range(new)} | {median_and_range(old)} |")

    print(f"Under load: the median and the range, with --runs {given.runs}\n")
    print(f"| Fault | Metric | {column_names(given)} |\n|---|---|---:|---:|")
    print(*rows, sep="\n", end="\n\n", flush=True)


def compare_sick_broker(given: argparse.Namespace, faults: list[str]) -> None:
    rows = []
    for fault in faults:
        for name, result in zip(column_names(given).split(" | "), measure_both(given, fault), strict=True):
            cells = " | ".join(map(median_and_range, result.figures.values()))
            rows.append(f"| {failover_sick_broker.TITLES[fault]} | {name} | {cells} |")

    print(f"One sick broker, from ten seconds after the fault: the median and the range, with --runs {given.runs}\n")
    print(f"| Fault | Broker | {' | '.join(result.figures)} |\n|---|---|{'---:|' * len(result.figures)}")
    print(*rows, sep="\n")


def main() -> int:
    given = parse_arguments()
    if given.old == KAFKA:
        Release(LATEST_RELEASE).class_path()

    if any(fault in IDLE_FAULTS for fault in given.faults):
        compare_idle(given)
    if loaded_faults := [fault for fault in given.faults if fault in failover_under_load.TITLES]:
        compare_under_load(given, loaded_faults)
    if sick_faults := [fault for fault in given.faults if fault in failover_sick_broker.TITLES]:
        compare_sick_broker(given, sick_faults)
    return 0
