"""The cases. Each starts on a cluster that is in sync, and its docstring appears in `--help`."""

import subprocess
import time
from typing import NamedTuple

from tests.harness.isolated.setting import FIREWALL_IDLE_SECONDS, SLOW_LOOKUP_MS, Setting
from tests.suites.networks.clients import Clients
from tests.suites.networks.testbed import Steps, Testbed

# For the whole cluster. Each lookup sends two queries.
MAX_QUERIES_PER_SECOND = 20
QUERY_SAMPLE_SECONDS = 15
MAX_HEALTH_SECONDS = 20


def serve_clients(testbed: Testbed) -> None:
    """A Java and a librdkafka client produce, consume and commit, while each node in turn is killed."""
    clients = Clients(testbed)
    clients.require_progress()
    for node in testbed.cluster.brokers:
        node.kill()
        testbed.require_writes(f"{node.name} was killed")
        clients.require_progress()
        testbed.bring_back(node)
    clients.require_progress()


def lose_each_host(testbed: Testbed) -> None:
    """The host of each node in turn vanishes without a reset."""
    for node in testbed.cluster.brokers:
        testbed.cluster.vanish(node)
        testbed.require_writes(f"{node.name} vanished")
        testbed.bring_back(node)


def slow_down_dns(testbed: Testbed) -> None:
    """Lookups start to take 200 ms, and the active controller is killed and restarted. Retries must not flood DNS."""
    name_server = testbed.cluster.site.name_server
    assert name_server, "this case needs a setting with dns=MS"
    name_server.lookup_ms = SLOW_LOOKUP_MS
    controller = testbed.cluster.active_controller()
    queries = name_server.queries
    began = time.monotonic()

    controller.kill()
    controller.start()
    try:
        testbed.require_writes("the controller was killed and restarted")
        testbed.require_in_sync("that")
        time.sleep(max(0, began + QUERY_SAMPLE_SECONDS - time.monotonic()))
    finally:
        rate = (name_server.queries - queries) / (time.monotonic() - began)
        testbed.log(f"the nodes sent {rate:.1f} DNS queries per second")
    assert rate <= MAX_QUERIES_PER_SECOND, f"{rate:.0f} DNS queries per second (limit: {MAX_QUERIES_PER_SECOND})"


def count_lookups_of_dead_node(testbed: Testbed) -> None:
    """A node stays down. The retries of the others must not flood DNS."""
    name_server = testbed.cluster.site.name_server
    assert name_server, "this case needs a setting with dns=MS"
    node = testbed.other_node()
    node.kill()
    testbed.require_writes(f"{node.name} was killed")

    queries = name_server.queries
    time.sleep(QUERY_SAMPLE_SECONDS)
    rate = (name_server.queries - queries) / QUERY_SAMPLE_SECONDS
    testbed.log(f"the nodes sent {rate:.1f} DNS queries per second")
    assert rate <= MAX_QUERIES_PER_SECOND, f"{rate:.0f} DNS queries per second (limit: {MAX_QUERIES_PER_SECOND})"
    testbed.bring_back(node)


def idle_then_kill(testbed: Testbed) -> None:
    """No metadata changes until the firewall has forgotten idle connections. Then a follower is killed."""
    idle_seconds = testbed.cluster.setting.firewall_idle_seconds
    assert idle_seconds, "this case needs a setting with firewall=SECONDS"
    node = testbed.other_node()
    time.sleep(idle_seconds + 5)
    node.kill()
    testbed.require_writes(f"{node.name} was killed")

    health = [testbed.logbus, "health", *testbed.cluster.connection()]
    done = subprocess.run(health, capture_output=True, timeout=MAX_HEALTH_SECONDS, check=False)
    assert done.returncode != 0, f"`health` passes although {node.name} is down"
    testbed.bring_back(node)


def change_address(testbed: Testbed) -> None:
    """A voter's host vanishes, and returns after 3 s with a new address. Then that of the active controller does."""
    for choose in (testbed.other_node, testbed.cluster.active_controller):
        node = choose()
        testbed.cluster.vanish(node)
        time.sleep(3)
        testbed.bring_back(node, has_new_address=True)


def forget_connections(testbed: Testbed) -> None:
    """The firewall forgets all connections. It then does so again, just as a node is killed."""
    router = testbed.cluster.site.router
    assert router, "this case needs a setting other than plain"
    router.forget_connections()
    testbed.require_writes("the firewall forgot all connections")
    testbed.require_in_sync("that")
    assert router.counts().dropped > 0, "the firewall has dropped nothing"

    node = testbed.other_node()
    router.forget_connections()
    node.kill()
    testbed.require_writes(f"the firewall forgot them again, and {node.name} was killed")
    testbed.bring_back(node)


class Case(NamedTuple):
    setting: Setting
    steps: Steps


FAR = Setting(round_trip_ms=150, client_round_trip_ms=150, sasl_ssl=True)
CASES = {
    "far-clients": Case(FAR, serve_clients),
    "far-vanished-hosts": Case(FAR, lose_each_host),
    "slow-dns": Case(Setting(lookup_ms=0), slow_down_dns),
    "dns-retries": Case(Setting(lookup_ms=0), count_lookups_of_dead_node),
    "idle-firewall": Case(Setting(firewall_idle_seconds=FIREWALL_IDLE_SECONDS), idle_then_kill),
    "new-address": Case(Setting(lookup_ms=0), change_address),
    "firewall-forgets": Case(Setting(round_trip_ms=2), forget_connections),
}
