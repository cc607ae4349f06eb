"""Chaos: a cluster of three real brokers under load from real clients, faults chosen by a seed, and one verdict.

Every acknowledged record must be there once and in order. The clients' histories are judged by the checker that the
simulator uses (`logbus sim check`). The run is red as well when a client stands still for a minute after a fault has
healed, a healthy partition is not served in time, an offline replica is in an ISR,
a broker ends or panics without being asked to, a replica stays out of sync, or a kind of fault never hit.
The seed also selects the setting: the delay, security, name lookups and firewall between the nodes, and the
stresses, such as heavy writes during a fault, a slow disk, a throttled process or packet loss.

It takes root: nodes have network namespaces, small disks and a process namespace of their own, and all of that is gone
when the program ends, however it ends. Exit code: 0 green, 1 red, 77 when it cannot run here.
"""

import argparse
import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from tests.harness import ROOT
from tests.harness.configs import UNSYNCED_BROKER
from tests.harness.isolated.availability import create_probe_topic
from tests.harness.isolated.disks import FILE_SYSTEMS, missing_file_system
from tests.harness.isolated.namespaces import NAMESPACES, can_isolate
from tests.harness.isolated.nodes import LAYOUTS
from tests.harness.isolated.setting import SYNTAX_WITH_STRESSES, Setting, draw_setting, parse_setting_with_stresses
from tests.harness.isolated.site import Site
from tests.suites.chaos.demotion import holds_after_backoff
from tests.suites.chaos.red import Red
from tests.suites.chaos.silent_faults import MIN_NODES, SILENT_FAULTS, unmet_need

INSIDE = "LOGBUS_CHAOS_INSIDE"
CANNOT = 77
IN_SYNC_SECONDS = 90
READ_SECONDS = 180
SYNC_SECONDS = 5
EMPTIED_SECONDS = 90
# With --unsynced, the only fault that may lose records, and the share of the time that it gets at the end of a run with other faults.
LOSSY, LOSSY_SHARE = "power cut of all", 0.15


def isolate():
    """Runs this program again in namespaces of its own, which end with it."""
    if os.environ.get(INSIDE):
        return
    if not can_isolate():
        print("chaos: namespaces are not allowed here: run it as root", file=sys.stderr)
        sys.exit(CANNOT)
    words = [sys.executable, os.path.abspath(sys.argv[0]), *sys.argv[1:]]
    os.execvpe("unshare", [*NAMESPACES, *words], {**os.environ, INSIDE: "1", "AWS_EC2_METADATA_DISABLED": "true"})


def options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=None, help="chooses faults and load (default: the time)")
    parser.add_argument("--setting", type=parse_setting_with_stresses, help=f"the network: {SYNTAX_WITH_STRESSES} (default: drawn from the seed, or plain with --canary)")
    parser.add_argument("--minutes", type=float, default=5, help="time for faults; one round of all kinds always ends")
    parser.add_argument("--logbus", default=os.path.join(ROOT, "target/quick/logbus"), help="the binary")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--layout", nargs="+", choices=LAYOUTS, default=list(LAYOUTS), help="log directories of the nodes, in turn (default: one node of each)")
    parser.add_argument("--file-system", choices=FILE_SYSTEMS, default="ext4", help="of the disks (default: %(default)s)")
    parser.add_argument("--dynamic-quorum", action="store_true", help="use a dynamic quorum (KIP-853) instead of a static one")
    parser.add_argument("--canary", action="store_true", help="the nodes run Apache Kafka, and one logbus broker joins them")
    parser.add_argument("--tiered", action="store_true", help="tier the topics into SeaweedFS, which also fails; no hand-back to Apache Kafka")
    parser.add_argument("--topics", type=int, default=6)
    parser.add_argument("--partitions", type=int, default=None, help="partitions of each topic (default: 50, or 4 with --tiered)")
    parser.add_argument("--rate", type=float, default=100, help="records a second of each of the four producers")
    parser.add_argument("--consumer-pause", type=float, default=0, help="seconds between the polls of the librdkafka consumer, which then falls behind")
    parser.add_argument("--copies", type=float, default=None, help="records a second that are copied twice, exactly once each (default: as --rate)")
    parser.add_argument("--groups", default="consumer,share,streams", help="workloads of tests/suites/groups/clients.py, or '' for none (default: %(default)s)")
    parser.add_argument("--mib", type=int, default=None, help="size of each of a node's two log disks; a single one is twice as large (default: by the minutes)")
    parser.add_argument("--only", action="append", help="one kind of fault; may be repeated (tests/suites/chaos/README.md has all)")
    parser.add_argument("--unsynced", action="store_true", help="the brokers acknowledge records before they sync them, so a power cut of all nodes may lose the latest")
    parser.add_argument("--without-java", action="store_true", help="load from librdkafka alone, no --groups, and no hand-back to Apache Kafka")
    parser.add_argument("--keep", metavar="DIR", help="leave logs and histories here; kept anyway when the run is red")
    given = parser.parse_args()
    if given.canary and given.dynamic_quorum:
        parser.error("--canary needs a static quorum")
    if given.canary and given.tiered:
        parser.error("--tiered cannot be combined with --canary, because Apache Kafka has no plug-in for the bucket")
    given.partitions = given.partitions or (4 if given.tiered else 50)
    given.seed = int(time.time()) if given.seed is None else given.seed
    given.setting = given.setting or (Setting() if given.canary else draw_setting(given.seed))
    given.nodes += given.canary
    given.copies = given.rate if given.copies is None else given.copies
    if given.only == [LOSSY] and given.unsynced:
        # They would end before the first fault.
        given.copies = 0
        given.groups = ""
    given.groups = given.groups.split(",") if given.groups and not given.without_java else []
    # A disk that the load itself fills is a fault that nobody injected and nobody heals.
    # With less than 1 GiB free, a broker deletes moved replicas at once, and the hand-back needs some.
    given.mib = given.mib or 1536 + int(128 * given.minutes)
    return given


class Run:
    def __init__(self, given, home):
        # Imported late: the clients' library is not needed to say what is missing.
        from tests.suites.chaos import brief
        from tests.suites.chaos import copies
        from tests.suites.chaos import group_load
        from tests.suites.chaos.canary import KafkaNode, configure_canary
        from tests.suites.chaos.cluster_view import Cluster
        from tests.suites.chaos.events import Recorder
        from tests.harness.isolated.nodes import Node
        from tests.suites.chaos.progress import QUIET_PARTITIONS, QUIET_TOPIC, Probe
        from tests.suites.chaos.tiered import Tiered

        self.given = given
        self.home = home
        self.seconds = given.minutes * 60
        self.dice = random.Random(given.seed)
        self.reds = []
        self.injected, self.hit = Counter(), Counter()
        # How often each node was the only sick one.
        self.sickened = Counter()
        self.target = ""
        self.began = time.monotonic()
        # Kafka's own session timeout where there is time for it.
        session = 9000 if given.minutes >= 5 else given.setting.extend_timeout(3000, default_ms=9000)
        # With --unsynced, this is also how long a record may be only in memory.
        self.checkpoint_seconds = 60 if given.minutes >= 5 else 10
        self.site = Site(given.setting, given.nodes, Path(home))
        self.network = self.site.network
        self.settings = settings = {
            "broker.session.timeout.ms": session,
            "broker.heartbeat.interval.ms": session // 6,
            "log.segment.bytes": 1 << 20,
            "log.retention.check.interval.ms": 1000,
            "log.cleaner.backoff.ms": 1000,
            "log.flush.offset.checkpoint.interval.ms": 1000 * self.checkpoint_seconds,
            "log.initial.task.delay.ms": 500 * self.checkpoint_seconds,
            "replica.lag.time.max.ms": given.setting.extend_timeout(10000 if given.minutes >= 5 else 4000, default_ms=30000),
            "metadata.log.max.snapshot.interval.ms": 3000,
            "metadata.max.retention.bytes": 1048576,
            **(UNSYNCED_BROKER if given.unsynced else {}),
            **self.site.quorum_configs(range(1, given.nodes + 1), given.dynamic_quorum),
            **self.site.memory_configs(),
            **group_load.BROKER_CONFIG,
        }
        images = os.path.join(home, "images")
        os.makedirs(images)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", images], check=True)
        self.tiered = Tiered(self) if given.tiered else None
        if self.tiered:
            settings.update(self.tiered.broker_config(given.nodes))
        self.nodes = [
            (KafkaNode if given.canary and n < given.nodes else Node)(
                n, given.nodes, os.path.join(home, f"node-{n}"), images, given.logbus,
                settings | self.site.listener_configs(n), given.mib,
                given.layout[(n - 1) % len(given.layout)], file_system=given.file_system,
            )
            for n in range(1, given.nodes + 1)
        ]
        if given.canary:
            configure_canary(self.nodes, self.site)
        self.topics = {f"chaos-{t}": given.partitions for t in range(given.topics)}
        copied = dict.fromkeys(copies.TOPICS, copies.PARTITIONS) if given.copies else {}
        probed = {**self.topics, QUIET_TOPIC: QUIET_PARTITIONS}
        self.cluster = Cluster(self.nodes, {**probed, **copied, brief.TOPIC: brief.PARTITIONS})
        self.clients = None
        self.copies = None
        self.groups = None
        self.brief = None
        self.compacted = None
        # Whether the copies and the groups are still running.
        self.has_exact_load = True
        # What clients cannot know and their histories must tell: power cuts.
        self.events = Recorder(os.path.join(home, "run.events"))
        self.probe = Probe(self.cluster, probed, self.events)
        # The time until writes resumed after each silent fault, and its occasion.
        self.write_pauses = []
        self.may_lose = False
        self.cluster_id = ""

    def say(self, text):
        print(f"{time.monotonic() - self.began:7.1f}s  {text}", flush=True)

    def red(self, why):
        self.say(f"RED: {why}")
        self.reds.append(why)

    def pause(self, least, most):
        """Holds things as they are for a time that the seed chooses."""
        time.sleep(self.dice.uniform(least, max(least, most)))

    def note_target(self, node):
        self.target = f" of node {node.id}" if node else ""
        return node

    def start(self, *nodes):
        for node in nodes:
            node.start()
        self.wait_until_ready(*nodes)

    def wait_until_ready(self, *nodes):
        for node in nodes:
            if not node.wait_until_ready():
                raise Red(f"node {node.id} did not get ready\n{node.log_tail()}")

    def add_voter(self, node):
        self.cluster.tool("quorum", "add", "--config", node.config, "--execute")

    def wait_until_in_sync(self):
        if not holds_after_backoff(self.cluster.is_in_sync, IN_SYNC_SECONDS, 0.5, self.nodes):
            out = self.cluster.out_of_sync()
            some = dict(list(out.items())[:5])
            raise Red(f"{len(out)} partitions stay out of sync, such as {some}")

    def wait_until_whole(self, node):
        """Every record that a node should have can be read from it, and it is in sync with that."""
        broken = self.cluster.read_replica(node, IN_SYNC_SECONDS)
        if broken:
            some = dict(list(broken.items())[:5])
            raise Red(f"{len(broken)} damaged partitions of node {node.id} do not heal, such as {some}")
        self.wait_until_in_sync()

    def prepare(self, java, kinds):
        from tests.suites.chaos import brief
        from tests.suites.chaos.clients import Clients
        from tests.suites.chaos.clock import Clock
        from tests.suites.chaos.compacted import CompactedTopic
        from tests.suites.chaos.copies import Copies
        from tests.suites.chaos.group_load import GroupLoad

        self.cluster_id = subprocess.run(
            [self.given.logbus, "storage", "random-uuid"], capture_output=True, text=True, check=True
        ).stdout.strip()
        if self.given.dynamic_quorum:
            self.nodes[0].format_as_first_voter(self.cluster_id)
        for node in self.nodes:
            node.format(self.cluster_id)
            if "clock jump" in (self.given.only or []):
                node.clock = Clock(node.home)
        self.start(*self.nodes)
        if self.given.dynamic_quorum:
            for node in self.nodes[1:]:
                self.add_voter(node)
        self.cluster.create_topics({brief.TOPIC: brief.CONFIG})
        if any(kind in SILENT_FAULTS for kind in kinds):
            create_probe_topic(self.given.logbus, self.nodes[0].id)
        # Apache Kafka removes tombstones that an absent replica still needs.
        self.compacted = CompactedTopic(self.cluster, self.given.seed, cleans_tombstones=not self.given.canary, is_broker_unsynced=self.given.unsynced)
        self.wait_until_in_sync()
        self.brief = brief.Brief(self.cluster, self.events)
        self.say(f"{len(self.nodes)} nodes, {len(self.topics)} topics of {self.given.partitions} partitions")
        self.groups = GroupLoad(self.given.groups, self.given.logbus, self.cluster.bootstrap, self.cluster.replicas, self.home, self.given.seed)
        self.groups.start()
        if self.groups.problems:
            raise Red(self.groups.problems[0])
        self.clients = Clients(self.cluster.bootstrap, self.topics, self.home, self.given.seed, self.given.rate, java, self.given.consumer_pause)
        if self.given.copies:
            self.copies = Copies(self.cluster.bootstrap, self.events, self.home, self.given.seed, self.given.copies, java)
        if not self.clients.wait_until_under_way():
            raise Red(f"the load did not come under way: {self.clients.progress()} {self.clients.fatal()}")
        if self.tiered:
            self.tiered.start()
        self.wait_for_progress("the load had begun")

    def inject(self, kind):
        from tests.suites.chaos.faults import KINDS, MORE_KINDS

        self.target = ""
        before = time.monotonic()
        hit = {**KINDS, **MORE_KINDS}[kind](self)
        self.injected[kind] += 1
        self.hit[kind] += bool(hit)
        self.say(f"{kind}{self.target}: {'hit' if hit else 'missed'}, healed after {time.monotonic() - before:.1f}s")
        self.wait_for_progress(f"`{kind}` had healed")
        self.watch()

    def wait_for_progress(self, after):
        from tests.suites.chaos.clients import stand_still

        self.probe.check(f"after {after}")
        loads = [self.clients, *([self.copies, self.groups] if self.has_exact_load else [])]
        stuck = stand_still(lambda: {name: count for load in loads if load for name, count in load.progress().items()})
        if stuck:
            self.clients.ask_where()
            time.sleep(1)
            # A client library that crashed is no cluster that stands still.
            ended = "".join(f"; {told}" for told in (self.clients.fatal() + self.groups.problems)[:3])
            raise Red(f"no progress in a minute after {after}: {', '.join(stuck)}{ended}")

    def watch(self):
        """What must not happen at any time."""
        for node in self.nodes:
            if node.expected_up and not node.runs():
                raise Red(f"node {node.id} ended by itself with {node.process.returncode}\n{node.log_tail()}")
        # An idempotent producer ends when records are gone that it was told of.
        expected = "OUT_OF_ORDER_SEQUENCE" if self.may_lose else None
        given_up = [told for told in self.clients.fatal() if expected is None or expected not in told]
        if given_up:
            raise Red(f"a client gave up: {given_up[:3]}")
        if self.groups.problems:
            raise Red(self.groups.problems[0])
        if self.compacted.problems:
            raise Red(self.compacted.problems[0])

    def faults(self, kinds):
        """Injects the fault that may lose records last: what a copy was made of could be gone, and the copy not."""
        if not self.given.unsynced or LOSSY not in kinds:
            self.inject_rounds(kinds, self.seconds)
            return
        others = [kind for kind in kinds if kind != LOSSY]
        if others:
            self.inject_rounds(others, (1 - LOSSY_SHARE) * self.seconds)
            self.end_exact_load()
            # Their records must outlive the power cuts.
            subprocess.run(["sync", "--file-system", *(disk.path for node in self.nodes for disk in node.disks)], check=True)
        self.inject_rounds([LOSSY], LOSSY_SHARE * self.seconds if others else self.seconds)

    def inject_rounds(self, kinds, seconds):
        from tests.suites.chaos.faults import rounds

        end = time.monotonic() + seconds
        for number, order in enumerate(rounds(kinds, self.dice)):
            for kind in order:
                if number > 0 and time.monotonic() >= end:
                    return
                self.inject(kind)
                # Half of the faults fall on a cluster that has not recovered from the one before.
                if self.dice.random() < 0.5:
                    self.wait_until_in_sync()
                else:
                    self.pause(0, 2)

    def end_exact_load(self):
        """Lets the groups and the copies catch up on a healthy cluster, and ends them."""
        self.network.heal()
        self.wait_until_in_sync()
        self.wait_for_progress("everything had healed")
        if not self.has_exact_load:
            return
        self.has_exact_load = False
        for problem in self.groups.finish():
            self.red(problem)
        if self.copies:
            if not self.copies.drain():
                self.red(f"not everything was copied: {self.copies.progress()} of {self.copies.acked}")
            self.copies.end()

    def check_compacted_topic(self):
        self.compacted.stop()
        count, problems = self.compacted.check(self.cluster)
        self.say(f"the compacted topic has {count:,} of its {self.compacted.acked:,} records")
        if self.seconds >= 30 and count >= self.compacted.acked:
            problems.append("the cleaner has removed nothing from the compacted topic")
        for problem in self.compacted.problems + problems:
            self.red(problem)

    def compare_replicas(self):
        from tests.suites.chaos import brief
        from tests.suites.chaos.replica_files import compare_replicas

        complete = set() if self.tiered else self.cluster.topics.keys() - {brief.TOPIC}
        count, differences = compare_replicas(self.cluster, complete)
        self.say(f"compared the files of {count:,} replicas")
        if differences:
            self.red(f"the replicas of {len(differences)} partitions differ: {'; '.join(differences[:3])}")

    def finish(self):
        """Everything healed: sends end, readers come to the end, and all is read once more."""
        self.end_exact_load()
        if not self.clients.stop_sending():
            self.red("some sends have no outcome two minutes after the last")
        self.check_compacted_topic()
        self.compare_replicas()
        if not self.brief.rest(EMPTIED_SECONDS):
            self.red("retention does not empty a topic that nobody writes to")
        self.brief.end()
        if self.tiered:
            self.tiered.drain()
        self.say("everything healed, the load has ended; reading everything back")
        finals, not_whole = self.cluster.read_everything(READ_SECONDS)
        if not_whole:
            self.red(f"{len(not_whole)} partitions could not be read to their end, such as {list(not_whole.items())[:3]}")
        count = sum(len(records) for (topic, _), records in finals.items() if topic in self.topics)
        if not self.clients.wait_until_read(count):
            self.red(f"the consumer of everything read {self.clients.progress().get('rdkafka-c0')} of {count} records")
        self.watch()
        stuck = self.clients.end()
        if stuck:
            self.red(f"clients that did not end: {', '.join(stuck)}")
        for node in self.nodes:
            for line in node.panics():
                self.red(f"node {node.id}: {line}")
        return finals

    def judge(self, finals):
        from tests.suites.chaos.events import merge

        path = os.path.join(self.home, "history.jsonl")
        self.events.close()
        count = merge([self.events.path, *self.clients.event_files, *(self.copies.event_files if self.copies else [])], finals, path)
        self.say(f"judging {count:,} events")
        # A sync takes its time, and so do acknowledgements that are on their way when the power goes.
        allowed = ["--unsynced", f"{self.checkpoint_seconds + SYNC_SECONDS}s"] if self.given.unsynced else []
        verdict = subprocess.run([self.given.logbus, "sim", "check", path, *allowed], capture_output=True, text=True)
        print(verdict.stdout, end="")
        if verdict.returncode != 0:
            self.red(f"the checker says no (exit code {verdict.returncode})\n{verdict.stderr.strip()[:2000]}")

    def set_data_aside(self):
        from tests.suites.chaos.operator_faults import missing_set_aside_data, set_data_aside

        self.say("setting data aside for the hand-back")
        set_data_aside(self)
        for pattern in missing_set_aside_data(self.nodes):
            self.red(f"no node has set aside {pattern}")

    def hand_back(self, finals, java):
        from tests.suites.chaos.hand_back import hand_back

        self.say("starting Apache Kafka on copies of the directories")
        problems = hand_back(self.cluster, finals, self.compacted, java)
        for problem in problems:
            self.red(problem)
        if not problems:
            self.say("Apache Kafka serves the same records and committed offsets")

    def figures(self, kinds):
        print("\n| fault | injected | hit |\n|---|---:|---:|")
        for kind in kinds:
            print(f"| {kind} | {self.injected[kind]} | {self.hit[kind]} |")
            if not self.hit[kind] and not self.reds:
                self.red(f"`{kind}` never hit")
        print(f"\nsetting: {self.given.setting}")
        for what, count in self.site.counts().items():
            print(f"{what}: {count:,}")
        if self.write_pauses:
            seconds, after = max(self.write_pauses)
            print(f"\nwrites resumed in time in {len(self.write_pauses)} checks; the longest pause was {seconds:.1f}s, after {after}")
        if self.probe.checks:
            seconds, when = max(self.probe.checks)
            print(f"\nevery healthy partition was served in {len(self.probe.checks)} checks; the slowest took {seconds:.1f}s, {when}")
        if self.clients:
            outcomes = self.clients.totals("outcomes")
            print("\n| sends acknowledged | unknown | failed | records polled |\n|---:|---:|---:|---:|")
            print("|" + "|".join(f" {outcomes[k]:,} " for k in ("acked", "unknown", "failed", "polled")) + "|")
            if self.copies:
                print(f"\ncopied exactly once: {self.copies.acked:,} records, twice each, by programs that were killed {self.copies.killed} times")
            for workload in self.groups.workloads:
                print(f"\n{workload.summary()}")
            print(f"\nclients' errors: {dict(self.clients.totals('errors')) or 'none'}")

    def close(self):
        """Ends every process and unmounts every disk; what is on it is kept when the run is red."""
        if self.tiered:
            self.tiered.close()
        if self.compacted:
            self.compacted.close()
        if self.copies:
            self.copies.end()
        if self.groups:
            self.groups.close()
        if self.clients:
            self.clients.kill()
        for node in self.nodes:
            node.signal(signal.SIGCONT)
            if node.runs():
                node.kill()
            for disk in node.disks:
                if disk.has_failed:
                    disk.mount_again()
                disk.throttle(0)
                if self.reds:
                    shutil.copytree(disk.path, f"{disk.path}-kept", symlinks=True, dirs_exist_ok=True)
                disk.close()
        subprocess.run(["umount", "-l", os.path.join(self.home, "images")], capture_output=True)


def class_path():
    """Apache Kafka's jars, where they are installed."""
    libs = os.path.join(ROOT, ".cache/kafka-libs")
    if os.path.exists(os.path.join(libs, "complete")) and shutil.which("javac"):
        return f"{libs}/*"
    return None


def main():
    given = options()
    venv = os.path.join(ROOT, ".cache/venv/bin/python")
    if os.path.realpath(sys.prefix) != os.path.realpath(os.path.join(ROOT, ".cache/venv")):
        if not os.path.exists(venv):
            print("chaos: no Python clients: scripts/setup/test-env installs them", file=sys.stderr)
            return CANNOT
        # Before the namespaces: a seed taken from the time must stay the same.
        words = sys.argv[1:] if "--seed" in " ".join(sys.argv) else [*sys.argv[1:], "--seed", str(given.seed)]
        os.execv(venv, [venv, os.path.abspath(__file__), *words])
    java = None if given.without_java else class_path()
    if not given.without_java and java is None:
        print("chaos: no Java client: scripts/setup/test-env installs it, --without-java goes without", file=sys.stderr)
        return CANNOT
    if problem := missing_file_system(given.file_system):
        print(f"chaos: {problem}", file=sys.stderr)
        return CANNOT

    # Download before the namespaces, which have no route to the package registries.
    if "consumer" in given.groups:
        from tests.suites.groups.programs import download_go_modules

        download_go_modules()
    if given.tiered:
        from tests.harness import LaunchError, seaweedfs

        try:
            seaweedfs.install()
        except LaunchError as why:
            print(f"chaos: {why}", file=sys.stderr)
            return CANNOT

    isolate()
    from tests.suites.chaos.canary import CANARY_FAULTS, SHARED_FAULTS
    from tests.suites.chaos.faults import DEAD_NODE, KINDS, MORE_KINDS
    from tests.suites.chaos.tiered import STORE_FAULTS

    kinds = given.only or ([*SHARED_FAULTS, *CANARY_FAULTS] if given.canary else [*KINDS, *(STORE_FAULTS if given.tiered else ())])
    if not given.tiered and (needs_store := [kind for kind in kinds if kind in STORE_FAULTS]):
        print(f"chaos: the fault `{needs_store[0]}` needs --tiered", file=sys.stderr)
        return 2
    if not given.only and "two-dirs" not in given.layout[: given.nodes]:
        kinds = [kind for kind in kinds if kind not in ("move between disks", "slow syncs of one disk")]
    if not given.only and set(given.layout[: given.nodes]) == {"one-dir"}:
        kinds = [kind for kind in kinds if kind != "slow writes"]
    if DEAD_NODE in kinds and (given.unsynced or given.canary or given.nodes < MIN_NODES):
        if given.only:
            print(f"chaos: the fault `{DEAD_NODE}` needs at least {MIN_NODES} logbus nodes that sync", file=sys.stderr)
            return 2
        kinds.remove(DEAD_NODE)
    for kind in given.only or []:
        if need := unmet_need(kind, given.setting, given.nodes):
            print(f"chaos: the fault `{kind}` needs {need}", file=sys.stderr)
            return 2
    kinds = [kind for kind in kinds if not unmet_need(kind, given.setting, given.nodes)]
    unknown = [kind for kind in kinds if kind not in {**KINDS, **MORE_KINDS}]
    if unknown:
        print(f"chaos: no such fault: {unknown[0]}; there are {', '.join({**KINDS, **MORE_KINDS})}", file=sys.stderr)
        return 2
    home = given.keep or tempfile.mkdtemp(prefix="logbus-chaos-")
    os.makedirs(home, exist_ok=True)
    print(f"chaos: seed {given.seed}, setting {given.setting}, {given.minutes:g} minutes, {given.logbus}, logs in {home}", flush=True)
    run = Run(given, home)
    try:
        run.prepare(java, kinds)
        run.faults(kinds)
        if java and not run.tiered and not given.canary:
            run.set_data_aside()
        finals = run.finish()
        run.judge(finals)
        if run.tiered:
            run.tiered.delete_topics()
        elif java:
            run.hand_back(finals, java)
    except Red as why:
        run.red(str(why))
    finally:
        run.close()
    run.figures(kinds)
    for why in run.reds:
        print(f"\nRED: {why}")
    if run.reds:
        again = ["scripts/python", "tests/suites/chaos/run.py", *sys.argv[1:], *([] if "--seed" in sys.argv else ["--seed", str(given.seed)])]
        print(f"\nchaos: red with the setting {given.setting}; the same faults again: {shlex.join(again)}; logs in {home}")
        return 1
    if not given.keep:
        shutil.rmtree(home, ignore_errors=True)
    print(f"\nchaos: green, seed {given.seed}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
