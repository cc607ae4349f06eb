"""Runs command lines with Apache Kafka's own tools and with logbus's, and compares what comes out.

    scripts/python tests/suites/parity/compare.py --jars DIR --logbus target/debug/logbus [--nodes 3] [CASES]... [--only REGEX]
    scripts/python tests/suites/parity/compare.py --jars DIR --logbus target/debug/logbus --bootstrap-server HOST:PORT [CASES]... [--only REGEX]
    scripts/python tests/suites/parity/compare.py --jars DIR --logbus target/debug/logbus --on logbus --record tests/data/golden/parity
    scripts/python tests/suites/parity/compare.py --logbus target/debug/logbus --stored tests/data/golden/parity

Without a bootstrap server it starts two clusters, Apache Kafka and logbus, of one node or of `--nodes`, and compares the
tools on each. A case is a line of a file: a tool's name and its words. Unless files are named they are those of
tests/data/parity/*.txt; for three nodes tests/data/parity/three-nodes.txt alone. Standard output, the first line of
standard error (all of it, if it begins with a usage) and the exit code must be the same. In a case

    @B      stands for the bootstrap server, @A for its address alone
    @C      for a controller (`--bootstrap-controller`), @M for a segment of the metadata log and @S for a snapshot of it,
            copied from a node; cases that name what was not given are left out
    @D      for a directory of this run, in which `@X.properties` is the file of a node that was never formatted
    @X      is `Aa` for Kafka's tool and `BB` for ours, so that each side may create its own topics and groups; Java
            hashes the two alike, so that rows which come in a hash map's order come in the same
    @(A|B)  is A for Kafka's tool and B for ours: B is a spelling from an older release, which only ours accepts
    <<< T   behind the words gives standard input, with \\n for a line's end
    !name   in front runs both sides without comparing them: it sets the scene (`!sleep 2` waits)

What is made alike before comparing, and which cases are not held to be the same, is printed at the end with the reasons.
A command line that is refused before anybody is asked is compared on the first cluster alone. Exit code 1 when a case
differs.

`--record` also stores what Kafka's tools said to a cluster of logbus; `--stored` compares our tools with that, and needs no
Java. There our tools stand on both sides, so that what both made is there when somebody lists it.
"""

import argparse
import base64
import collections
import concurrent.futures
import difflib
import glob
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from tests.harness import ROOT
from tests.suites.parity.clusters import copy_metadata_log, new_cluster

CLASSES = {
    "connect-internal-topics": "org.apache.kafka.tools.ConnectInternalTopics",
    "kafka-acls": "org.apache.kafka.tools.AclCommand",
    "kafka-transactions": "org.apache.kafka.tools.TransactionsCommand",
    "kafka-groups": "org.apache.kafka.tools.GroupsCommand",
    "kafka-share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "kafka-streams-application-reset": "org.apache.kafka.tools.StreamsResetter",
    "kafka-server-start": "kafka.Kafka",
    "kafka-verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
    "kafka-verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
    "kafka-console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "kafka-share-consumer-perf-test": "org.apache.kafka.tools.ShareConsumerPerformance",
    "kafka-verifiable-share-consumer": "org.apache.kafka.tools.VerifiableShareConsumer",
    "kafka-streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
    "kafka-delegation-tokens": "org.apache.kafka.tools.DelegationTokenCommand",
    "kafka-replica-verification": "org.apache.kafka.tools.ReplicaVerificationTool",
    "kafka-topics": "org.apache.kafka.tools.TopicCommand",
    "kafka-consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "kafka-console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "kafka-dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "kafka-configs": "org.apache.kafka.tools.ConfigCommand",
    "kafka-get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "kafka-delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "kafka-client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
    "kafka-storage": "kafka.tools.StorageTool",
    "kafka-metadata-shell": "org.apache.kafka.shell.MetadataShell",
    "kafka-metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "kafka-leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "kafka-features": "org.apache.kafka.tools.FeatureCommand",
    "kafka-cluster": "org.apache.kafka.tools.ClusterTool",
    "kafka-log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "kafka-producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
    "kafka-consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "kafka-reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "kafka-e2e-latency": "org.apache.kafka.tools.EndToEndLatency",
}

# Lines that say nothing about what was asked for.
ADVICE = re.compile(
    r"SLF4J|The consumer rebalance protocol \(KIP-848\) is production-ready!"
    # What the Java client logs of requests that were refused, before the tool says so itself.
    r"|\[[^]]*\] (WARN|ERROR) \[((Legacy)?AdminClient|ShareConsumer) clientId="
    # Whether a topic that is made by asking for it is there at the second look is chance.
    r"|\[[^]]*\] WARN \[Consumer clientId=[^]]*\] The metadata response from the cluster reported a recoverable issue"
    # What ours says to who writes what is gone, below the line that is Kafka's.
    r"|hint: "
    # What Java's producer and consumer log for each attempt to connect.
    r"|\[[^]]*\] WARN \[(Producer|Consumer) clientId=[^]]*\] (Connection to node|Bootstrap broker) "
    # What ours says once when it waits for a broker.
    r"|warning: .*; (waiting for up to .*|retrying)$"
    # What ours says of a client file: Java takes a misspelt setting without a word.
    r"|\[[^]]*\] WARN .*: unknown setting "
    # Said of the header of every snapshot.
    r"|\[[^]]*\] ERROR Ignoring control record .* \(org\.apache\.kafka\.metadata\.util\.SnapshotFileReader\)"
)

# The console consumers of Kafka print this among the records, and ours on standard error.
DEPRECATED_OPTION = re.compile(r"^Option --\S+ is deprecated and will be removed in a future version\..*\n", re.M)
CONSOLE_CONSUMERS = ("kafka-console-consumer", "kafka-console-share-consumer")


def shape(match):
    """What was measured, as the number of its decimals."""
    return re.sub(r"\b\d+(\.\d+)?(?![\d.]*th)", lambda number: "N" + ".n" * bool(number[1]) + str(len(number[1] or "")), match[0])


def in_order(match):
    """The offsets of an event, which Java has in a set, as a list."""
    return re.sub(r"(?<=\[)[\d,]+(?=\])", lambda numbers: ",".join(sorted(numbers[0].split(","), key=int)), match[0])


# Pattern, what stands for it, and why the two may differ there.
SAME = [
    (r"^\t(at |\.\.\. \d+ more).*\n", "", "a Java stack below its first line"),
    (r"(?<= records sent, ).*", shape, "rates that were measured"),
    (r"\b\d{4}-\d\d-\d\d \d\d:\d\d:\d\d:\d{3}\b", "DATE", "the time of day"),
    (
        r"(?<=DATE, DATE, )(\d+\.\d{4}), \d+\.\d{4}, (\d+), \d+\.\d{4}, \d+, -?\d+, -?\d+\.\d{4}, -?\d+\.\d{4}$",
        r"\1, RATE, \2, RATE",
        "rates that were measured",
    ),
    (
        r"(?<=DATE, DATE, )(\d+\.\d{4}), \d+\.\d{4}, \d+\.\d{4}, (\d+), \d+(?=$| for share consumer)",
        r"\1, RATE, \2, TIME",
        "rates that were measured",
    ),
    (r"^(\d+)\t\d+\.\d+$", r"\1\tMS", "rates that were measured"),
    (r"(?<=\"name\":\"offsets_acknowledged\").*\"offsets\":\[[\d,]*\]", in_order, "Java's immutable sets come in another order with every run"),
    (r'("partition":\d+),("topic":"[^"]*")(?=}$)', r"\2,\1", "Jackson orders these getters as the JVM lists them, which varies"),
    (r"^(Avg latency|Percentiles): .*", shape, "rates that were measured"),
    (r"((?:TopicId: |directory\.id=))[A-Za-z0-9_-]{22}", r"\1ID", "random ids"),
    (r"^[A-Za-z0-9_-]{22}$", "ID", "random ids"),
    (r'(?<="voterDirectoryId":")[A-Za-z0-9_-]{22}', "ID", "random ids"),
    (r"(?<=client metrics config for )[A-Za-z0-9_-]{22}(?=\.$)", "ID", "random ids"),
    (r"\b1[6-9]\d{11}\b", "MILLIS", "the time of day"),
    (r"(?<=\tMILLIS)( +\t)\d+ +\t", r"\1DURATION\t", "the time of day"),
    (r"(?<=HighWatermark:          )\d+", "OFFSET", "the metadata log grows while one looks"),
    (r"(?<=MaxFollowerLag:         )\d+", "LAG", "the metadata log grows while one looks"),
    (r"(?<=MaxFollowerLagTimeMs:   )-?\d+", "TIME", "the metadata log grows while one looks"),
    (r"(?<=Epoch: )\d+$", "EPOCH", "the metadata log grows while one looks"),
    (r"(?<=[A-Za-z0-9_-]{22}\t)\d+ +\t\d+ +\tMILLIS", "OFFSET\tLAG\tMILLIS", "the metadata log grows while one looks"),
    (r"(?<=CreateTime: MILLIS )(size: .* crc: )\d+", r"\1CRC", "the checksum of a time that differs"),
    (r"\b\d+ ms ago *", "AGO", "the time of day"),
    (r"(?<=[A-Za-z0-9_-]{22}\t)\d+ +\t\d+ +\tAGO", "OFFSET\tLAG\tAGO", "the metadata log grows while one looks"),
    (r"\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\]", "[TIME]", "the time of day"),
    (r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}(?=: )", "TIME", "the time of day"),
    (r'(?<="avg_throughput":)[0-9.E]+', "RATE", "rates that were measured"),
    (r"console-consumer-[0-9a-f-]{36}", "MEMBER", "random ids"),
    (r"(?<=performance-producer-)[A-Za-z0-9_-]{22}", "ID", "random ids"),
    (r"(?<=tries=)\d+|(?<= after )\d+(?= attempt)", "TRIES", "rates that were measured"),
    (r"\[B@[0-9a-f]+", "[B@NUMBER", "random ids"),
    (r"(?<=: )\[?(\[[a-z-]+\](, )?){2,}\]?$", "OPTIONS", "Java's immutable sets come in another order with every run"),
    (r'(?<=Option combination ")[^"]*', "OPTIONS", "Java's immutable sets come in another order with every run"),
    (r"(?<=only supports operations ).*", "OPERATIONS", "Java's immutable sets come in another order with every run"),
    (r"(?<=Valid states are: ).*", "STATES", "Java's immutable sets come in another order with every run"),
    (r"(?<=Valid types are: ).*", "TYPES", "Java's immutable sets come in another order with every run"),
]
SAME = [(re.compile(pattern, re.M), name, reason) for pattern, name, reason in SAME]

# The same for some cases alone, which the first pattern finds.
SAME_IN = [
    (
        re.compile(r"/coordinator\.properties "),
        re.compile(r"Timed out waiting for a node assignment\. Call: (\w+\(api=FIND_COORDINATOR\))"),
        r"Call(callName=\1, deadlineMs=MILLIS, tries=TRIES, nextAllowedTryMs=MILLIS) timed out at MILLIS after TRIES attempt(s)",
        "Java says one thing or the other when a coordinator did not come in time, by where in its tries that met it",
    ),
]

# The option table behind a usage error is held to begin at the same line; its sentences are our own.
BELOW_USAGE = "of standard error the first line (all of a usage that argparse4j prints): below it are stacks and option tables"

# Cases that are not held to be the same, and why.
ALLOWED = [
    (r"^kafka-run-class kafka\.admin\.ConfigCommand ", "the class has moved in Kafka 4.4; ours still goes by both names"),
    (r"^kafka-configs @B --describe --entity-type groups$", "Scala's sets of more than four come in an order of their own, ours are sorted"),
    (r'(--create|--(delete|reset)-offsets --group @X-[gs]) --(input-)?topic ""', "Java's client refuses an empty topic name itself; we print the broker's words for the same exception"),
    (r"^kafka-acls @B --remove (--allow-principal \S+ )?--topic @X-kept$", "without a terminal, both remove nothing and fail; Java's message is a NullPointerException"),
    (r"^kafka-consumer-groups @B --list --(state|type) ,$", "both list all groups, in an order that changes from run to run"),
]
ALLOWED = [(re.compile(pattern), reason) for pattern, reason in ALLOWED]

# Cases in which ours prints the same, but exits with 1 where Kafka's exits with 0, and what their output must show then.
STRICTER = [
    (r"^kafka-verifiable-producer ", r"producer_send_error", "a record that was not delivered exits with 1"),
    (r"^kafka-delete-records ", r"\terror: ", "a refused deletion exits with 1"),
    (r"^kafka-(consumer|share|streams)-groups .*--delete", r"Error|could not be deleted|Failed to delete", "a refused deletion exits with 1"),
]

# Cases whose answer tells of one cluster: its ids, its directories and the order that Java's hashes give them, or where
# records happened to go; or of a tool that is killed in the middle of what it says. They are run, but compared live alone.
OF_ONE_CLUSTER = re.compile(
    r"^kafka-metadata-quorum @[BC] describe|^kafka-log-dirs @B --describe|^kafka-get-offsets @B --topic par-trim --time -3$"
    r"|^kafka-storage format -t \S+ -c @D/@X\.properties -s($| -S .* -S )"
    r"|^kafka-replica-verification .*--report-interval-ms \d+$"
    # The metadata log is copied from a node.
    r"|@M"
)

# Tools that leave nothing behind in the virtual machine they ran in, and never end it but by Kafka's own `Exit`; the others
# get one of their own.
WARM = {
    "kafka-topics", "kafka-consumer-groups", "kafka-configs", "kafka-get-offsets", "kafka-broker-api-versions",
    "kafka-delete-records", "kafka-client-metrics", "kafka-leader-election", "kafka-log-dirs", "kafka-reassign-partitions",
    "kafka-share-groups",
}

# Tools that only read and where there is chance in Kafka's answer: both are asked up to so many times, until they agree.
HASTY = {
    "kafka-metadata-shell": (60, "Kafka's shell may answer before it has read all of the snapshot, and is asked again"),
    "kafka-replica-verification": (3, "Kafka's tool may be ended before its report, and is asked again"),
}

# Tools that end only when they are killed, and the seconds they get.
ENDLESS = {"kafka-replica-verification": 14}


SNAPSHOT = "tests/data/golden/dump-log/__cluster_metadata-0/00000000000000005212-0000000002.checkpoint"

# What `kafka-storage` is given: a node in both roles, whose directory is not there yet.
PROPERTIES = """process.roles=broker,controller
node.id=3
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=127.0.0.1:9093
log.dirs={0}/{1}-a,{0}/{1}-b
"""


used = collections.Counter()


def alike(text, side, directory):
    text = text.replace(directory, "@D").replace(os.getcwd() + os.sep, "@R/")
    # Ids first: a random one may have the side's two letters in it.
    for pattern, name, reason in sorted(SAME, key=lambda rule: "random ids" not in rule[2]):
        if "random ids" not in reason and side:
            text, side = text.replace(side, "@X"), ""
        text, times = pattern.subn(name, text)
        used[reason] += bool(times)
    if re.search(r"^partition: ", text, re.M):
        # One immutable map of Java's: the rows stand together.
        rows = text.split("\n")
        sorted_rows = iter(sorted(row for row in rows if row.startswith("partition: ")))
        used["Java's immutable maps come in another order with every run"] += 1
        text = "\n".join(next(sorted_rows) if row.startswith("partition: ") else row for row in rows)
    if re.match(r"GROUP +STATE *\n", text):
        # The two sides' groups have the same hash, so their order is the one in which the broker happened to list them.
        head, *rows = text.splitlines(keepends=True)
        text = head + "".join(sorted(rows))
    return acls_sorted(text) if re.search(r"ACLs for resource|^Acl \(", text) else text


def acls_sorted(text):
    """Entries of ACLs, and the blocks they stand in, come in an order of their own with every run of Java."""
    blocks = []
    for row in text.splitlines():
        if blocks and row.lstrip().startswith("(principal="):
            blocks[-1][1].append(row.strip())
        else:
            blocks.append((row, []))
    return "\n".join("\n".join([head, *sorted(rows)]) for head, rows in sorted(blocks))


def run(command, stdin, limit):
    environment = dict(os.environ, LC_ALL="C.UTF-8", AWS_EC2_METADATA_DISABLED="true")
    try:
        done = subprocess.run(command, input=stdin, capture_output=True, timeout=limit, env=environment)
        return done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace"), done.returncode
    except subprocess.TimeoutExpired as late:
        return (late.stdout or b"").decode(errors="replace"), f"no end after {limit} s", None


class Kafka:
    """Kafka's tools: those that allow it in one virtual machine, which is started anew after a run that came to no end."""

    def __init__(self, java, here, limit):
        self.java, self.limit = java, limit
        self.runner = [*java, os.path.join(here, "ParityRunner.java"), str(int(limit))]
        self.child = None

    def run(self, name, args, stdin):
        if name == "kafka-run-class":
            return run([*self.java, *args], stdin, self.limit)
        if name not in WARM:
            return run([*self.java, CLASSES[name], *args], stdin, ENDLESS.get(name, self.limit))
        if self.child is None:
            self.child = subprocess.Popen(self.runner, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        words = [CLASSES[name].encode(), stdin, *(arg.encode() for arg in args)]
        self.child.stdin.write(" ".join(base64.b64encode(word).decode() for word in words) + "\n")
        self.child.stdin.flush()
        answer = self.child.stdout.readline().split(" ")
        if len(answer) != 3:
            self.close()
            raise SystemExit("ParityRunner.java ended")
        code, out, err = answer[0], *(base64.b64decode(text).decode(errors="replace") for text in answer[1:])
        if code == "late":
            self.close()
            return out, f"no end after {self.limit} s", None
        return out, err, int(code)

    def close(self):
        if self.child is not None:
            self.child.kill()
            self.child.wait()
        self.child = None


class Target:
    """A cluster that cases run on."""

    def __init__(self, name, bootstrap, controller=None, metadata_log=None, snapshot=None, ports=()):
        self.name, self.bootstrap, self.ports = name, bootstrap, ports
        self.named = {
            "@C": controller and f"--bootstrap-controller {controller}",
            "@M": metadata_log,
            "@S": snapshot and f"--snapshot {snapshot}",
        }

    def unnamed(self, text):
        """What is said of this cluster, without the ports that happened to be free."""
        for number, port in enumerate(self.ports):
            text = re.sub(rf"\b{port}\b", f"PORT{number}", text)
        return text


class Stored:
    """What Kafka's tools answered when they were asked: a line `$ CASE`, its output behind `| `, its errors behind `! `,
    and `= ` with the exit code, or None of a tool that ends only when it is killed."""

    def __init__(self, path):
        self.path, self.answers = path, {}
        line, rows = None, {}
        if path:
            with open(path, encoding="utf-8", newline="\n") as stored:
                for row in stored.read().split("\n"):
                    kind, text = row[:2], row[2:]
                    if kind == "$ ":
                        line, rows = text, {"| ": [], "! ": []}
                    elif kind in rows:
                        rows[kind].append(text)
                    elif kind == "= ":
                        answer = "\n".join(rows["| "]), "\n".join(rows["! "]), None if text == "None" else int(text)
                        self.answers.setdefault(line, collections.deque()).append(answer)

    def take(self, line):
        waiting = self.answers.get(line)
        return waiting.popleft() if waiting else ("not stored: record it", "", 0)

    @staticmethod
    def written(line, answer):
        out, err, code = answer
        rows = ["| " + row for row in out.split("\n")] if out else []
        rows += ["! " + row for row in err.split("\n")] if err else []
        return "\n".join([f"$ {line}", *rows, f"= {code}", ""])


class Comparison:
    def __init__(self, options, kafka, directory):
        self.options, self.kafka, self.directory = options, kafka, directory
        self.total = self.different = self.allowed = 0
        self.stored, self.recorded = None, []
        # Lines that the first cluster was never asked for, so that another cannot change the answer.
        self.settled = set()

    def on(self, target, path):
        before = self.total, self.different, self.allowed
        stem = os.path.basename(path)
        self.stored = Stored(self.options.stored and os.path.join(self.options.stored, stem))
        self.recorded = []
        for side in ("Aa", "BB"):
            with open(os.path.join(self.directory, f"{side}.properties"), "w") as f:
                f.write(PROPERTIES.format(self.directory, side))
        with open(path, encoding="utf-8") as lines:
            for line in lines:
                self.case(line.strip(), target)
        if self.options.record:
            with open(os.path.join(self.options.record, stem), "w", encoding="utf-8", newline="\n") as f:
                f.write("".join(self.recorded))
        total, different, allowed = (now - then for now, then in zip((self.total, self.different, self.allowed), before))
        print(f"{target.name}, {stem}: {total - different - allowed} of {total} cases alike, {different} differ, {allowed} allowed to")
        sys.stdout.flush()

    def case(self, line, target, tries=1):
        options = self.options
        if not line or line.startswith("#") or not (line.startswith("!") or re.search(options.only, line)):
            return
        if line in self.settled or any(name in line and not value for name, value in target.named.items()):
            return
        of_one = (options.stored or options.record) and OF_ONE_CLUSTER.search(line)
        scene, line = bool(of_one) or line.startswith("!"), line.lstrip("!")
        words, _, stdin = line.partition("<<<")
        stdin = stdin.strip().replace("\\n", "\n").replace("\\t", "\t").encode()
        answers = []
        for side, ours in (("Aa", False), ("BB", True)):
            case = re.sub(r"@\((.*?)\|(.*?)\)", r"\2" if ours else r"\1", words)
            case = case.replace("@X", side).replace("@B", f"--bootstrap-server {target.bootstrap}")
            case = case.replace("@A", target.bootstrap).replace("@D", self.directory)
            for placeholder, value in target.named.items():
                case = case.replace(placeholder, value or "")
            name, *args = shlex.split(case)
            if name == "sleep":
                time.sleep(float(args[0]) if ours else 0)
                continue
            if ours or options.stored:
                out, err, code = run([options.logbus, name, *args], stdin, ENDLESS.get(name, options.limit))
            else:
                out, err, code = self.kafka.run(name, args, stdin)
            if name in CONSOLE_CONSUMERS and (ours or options.stored):
                out, err = "".join(DEPRECATED_OPTION.findall(err)) + out, DEPRECATED_OPTION.sub("", err)
            rows = [row for row in err.splitlines() if not ADVICE.match(row)]
            is_usage = rows[:1] and rows[0].startswith("usage: ")
            if not ours and not scene and code == 1 and (is_usage or "\nOption " in err):
                self.settled.add(line)
            first = "\n".join(rows if is_usage else rows[:1])
            # A case that names nobody's own topic shows those of both.
            own = side if "@X" in words else ""
            out, first = (alike(target.unnamed(text), own, self.directory) for text in (out, first))
            for cases, pattern, name, reason in SAME_IN:
                if cases.search(line):
                    first, times = pattern.subn(name, first)
                    used[reason] += bool(times)
            answers.append((out, first, code))
        if scene or len(answers) < 2:
            return
        most, reason = HASTY.get(name, (1, ""))
        if answers[0] != answers[1] and tries < most and not options.stored:
            used[reason] += 1
            self.case(line, target, tries + 1)
            return
        self.total += 1
        if options.stored:
            answers[0] = self.stored.take(line)
        if answers[0] == answers[1]:
            self.recorded.append(Stored.written(line, answers[0]))
            if options.show:
                print(f"same  {line}")
            return
        (*kafka_text, kafka_code), (*our_text, our_code) = answers
        for pattern, failure, reason in STRICTER if (kafka_text, kafka_code, our_code) == (our_text, 0, 1) else []:
            if re.search(pattern, line) and re.search(failure, "\n".join(our_text)):
                self.recorded.append(Stored.written(line, answers[0]))
                self.allowed += 1
                used[reason] += 1
                return
        for pattern, reason in ALLOWED:
            if pattern.search(line):
                self.allowed += 1
                used[reason] += 1
                return
        self.different += 1
        print(f"DIFFERS on {target.name}  {line}")
        for what, kafka, ours in zip(("stdout", "stderr", "exit code"), *answers):
            if kafka != ours:
                rows = difflib.unified_diff(str(kafka).splitlines(), str(ours).splitlines(), "kafka", "logbus", lineterm="", n=1)
                print(f"  {what}:")
                print("\n".join("    " + row for row in list(rows)[2:20]))
        sys.stdout.flush()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--jars", default=os.environ.get("KAFKA_LIBS"), help="folder of Kafka's jars (KAFKA_LIBS)")
    parser.add_argument("--logbus", default="target/debug/logbus")
    parser.add_argument("--bootstrap-server", help="compare on this cluster, and start none")
    parser.add_argument("--bootstrap-controller", metavar="HOST:PORT")
    parser.add_argument("--metadata-log", metavar="FILE")
    parser.add_argument("--snapshot", metavar="FILE")
    parser.add_argument("--record", metavar="DIR", help="store what Kafka's tools say, of the cases that are alike, a file for each of cases")
    parser.add_argument("--stored", metavar="DIR", help="compare with what was stored, on a cluster of logbus, without Java")
    parser.add_argument("--nodes", type=int, default=1, help="nodes of each cluster that is started")
    parser.add_argument("--on", choices=["kafka", "logbus"], help="start and compare on this one of the two clusters alone")
    parser.add_argument("--only", default="", help="run only the cases that match this regular expression")
    parser.add_argument("--limit", type=float, default=None, help="seconds for one run (default: 60, with --stored 300)")
    parser.add_argument("--classpath", default="", help="more for Java's class path, a logging binding for instance")
    parser.add_argument("--show", action="store_true", help="show every case, not only those that differ")
    here = os.path.dirname(os.path.abspath(__file__))
    parser.add_argument("cases", nargs="*")
    options = parser.parse_args()
    options.limit = options.limit or (300 if options.stored else 60)
    options.words = [word for word in sys.argv[1:] if word not in options.cases]
    if not options.cases:
        every = set(glob.glob(os.path.join(ROOT, "tests/data/parity/*.txt")))
        three = {os.path.join(ROOT, "tests/data/parity/three-nodes.txt")}
        options.cases = sorted(every - three if options.nodes < 3 else three)
    if options.stored:
        options.cases = [path for path in options.cases if os.path.exists(os.path.join(options.stored, os.path.basename(path)))]
        if not options.cases:
            parser.error(f"{options.stored} has nothing of these cases: `make parity-record` stores it")
    # What was started ends with this program, however it is ended.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    if not options.stored and not options.jars:
        parser.error("--jars or KAFKA_LIBS must name the folder of Kafka's jars")
    java = [] if options.stored else java_command(options, here)
    if len(options.cases) > 1 and not options.bootstrap_server:
        return side_by_side(options)
    if options.stored:
        options.on = "logbus"
    with tempfile.TemporaryDirectory(prefix="parity-") as directory:
        kafka = Kafka(java, here, options.limit)
        comparison = Comparison(options, kafka, directory)
        try:
            if options.bootstrap_server:
                target = Target("the cluster", options.bootstrap_server, options.bootstrap_controller, options.metadata_log, options.snapshot)
                for path in options.cases:
                    comparison.on(target, path)
            else:
                both(comparison, java, options, directory)
        finally:
            kafka.close()
    print(f"{comparison.total - comparison.different - comparison.allowed} of {comparison.total} cases alike; made alike or allowed:")
    print(f"  {BELOW_USAGE}")
    print("  the stream on which a console consumer reports a deprecated option")
    print("  what the libraries below a Java tool log on standard error before it says something itself")
    for reason, times in sorted(used.items()):
        if times:
            print(f"  {reason} ({times} times)")
    return 1 if comparison.different else 0


def java_command(options, here):
    """What starts a tool of Kafka's. An archive of the classes that they share, kept beside the jars, halves a start."""
    classpath = os.path.join(options.jars, "*") + (":" + options.classpath if options.classpath else "")
    java = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.jline.terminal.dumb=true"]
    # What Java says of an archive that does not fit would stand in a tool's output.
    java += ["-Xlog:disable", "-Dlog4j2.configurationFile=" + os.path.join(here, "log4j2.yaml")]
    archive = os.path.join(options.jars, "parity.jsa")
    if not os.path.exists(archive):
        nowhere = ["--bootstrap-server", "127.0.0.1:1", "--topic", "none", "--num-records", "1", "--timeout", "100"]
        made = f"{archive}.{os.getpid()}"
        words = [*java, f"-XX:ArchiveClassesAtExit={made}", "-cp", classpath, CLASSES["kafka-consumer-perf-test"], *nowhere]
        subprocess.run(words, capture_output=True, timeout=options.limit)
        if os.path.exists(made):
            os.replace(made, archive)
    return [*java, f"-XX:SharedArchiveFile={archive}", "-cp", classpath]


def side_by_side(options):
    """Compares each file in a process of its own: most of the time a tool waits. With Java no more at a time than there are
    processors."""
    words = [sys.executable, os.path.abspath(__file__), *options.words]
    at_once = len(options.cases) if options.stored else os.cpu_count()
    # The longest first, so that nothing is left to run alone at the end.
    paths = sorted(options.cases, key=os.path.getsize, reverse=True)
    runs = []

    def compare(path):
        run = subprocess.Popen([*words, path], stdout=subprocess.PIPE, text=True)
        runs.append(run)
        print(run.communicate()[0], end="", flush=True)
        return run.returncode

    try:
        with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
            codes = list(pool.map(compare, paths))
    finally:
        for run in runs:
            run.terminate()
            run.wait()
    return 1 if any(codes) else 0


def both(comparison, java, options, directory):
    """The cases on Apache Kafka, then on logbus: each file on a cluster of its own, so that no file leans on another."""
    start = {
        "kafka": lambda inside: new_cluster(inside, options.nodes, jvm=java),
        "logbus": lambda inside: new_cluster(inside, options.nodes, logbus=options.logbus),
    }
    # A snapshot that a cluster once wrote: one of these makes none in so short a life.
    snapshot = options.snapshot or os.path.join(ROOT, SNAPSHOT)
    for name in [options.on] if options.on else start:
        for path in options.cases:
            with tempfile.TemporaryDirectory(dir=directory) as inside, start[name](inside) as cluster:
                ports = [port for node in cluster.nodes.values() for port in (node.port, node.controller_port)]
                comparison.on(Target(name, cluster.bootstrap, cluster.nodes[1].controller_address, copy_metadata_log(cluster), snapshot, ports), path)
            for left in glob.glob(os.path.join(directory, "Aa-?")) + glob.glob(os.path.join(directory, "BB-?")):
                shutil.rmtree(left)


if __name__ == "__main__":
    sys.exit(main())
