"""The client programs under load: started, watched for progress, and told to end."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path

from tests.harness.programs import java_program
from tests.harness.waits import holds_within

HERE = os.path.dirname(os.path.abspath(__file__))
START_SECONDS = 240
PROGRESS_SECONDS = 60
FLUSH_SECONDS = 150
END_SECONDS = 60


def stand_still(progress, seconds=PROGRESS_SECONDS):
    """Those whose progress, a number by name, does not grow within that time."""
    before = progress()
    stuck = set(before)

    def look():
        after = progress()
        stuck.difference_update([name for name in stuck if after.get(name, 0) > before[name]])
        return not stuck

    holds_within(look, seconds)
    return sorted(stuck)


class Program:
    """One client program with several clients in it."""

    def __init__(self, name, command, home):
        self.name = name
        self.last = {}
        self.errors_path = os.path.join(home, f"{name}.err")
        with open(self.errors_path, "wb") as errors:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True
            )
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self):
        for line in self.process.stdout:
            # A JVM on a busy machine has its own remarks to make there.
            if line.startswith("{"):
                self.last = json.loads(line)

    def say(self, word):
        try:
            self.process.stdin.write(f"{word}\n")
            self.process.stdin.flush()
        except OSError:
            # It has ended: whoever waits for it will see that.
            pass

    def complaints(self):
        with open(self.errors_path, errors="replace") as errors:
            return errors.read()[-2000:]


class Clients:
    def __init__(self, bootstrap, topics, home, seed, rate, java, consumer_pause):
        self.event_files = []
        self.programs = []
        spelled = ",".join(f"{name}:{count}" for name, count in topics.items())

        def options(name):
            path = os.path.join(home, f"{name}.events")
            self.event_files.append(path)
            return [bootstrap, path, str(seed), str(rate), spelled]

        script = os.path.join(HERE, "rdkafka_client.py")
        self.programs.append(Program("rdkafka", [sys.executable, script, *options("rdkafka"), str(consumer_pause)], home))
        if java:
            self.programs.append(Program("java", [*java_program(Path(HERE, "java/ChaosClient.java")), *options("java")], home))
        self.expected = 3 + (4 if java else 0)
        self.consumers = ["rdkafka-c0", *(["java-c0", "java-c1"] if java else [])]

    def progress(self):
        """How far each client is."""
        all_of_them = {}
        for program in self.programs:
            all_of_them.update(program.last.get("progress", {}))
        return all_of_them

    def totals(self, what):
        counts = Counter()
        for program in self.programs:
            counts.update(program.last.get(what, {}))
        return counts

    def fatal(self):
        told = [line for program in self.programs for line in program.last.get("fatal", [])]
        ended = [p for p in self.programs if p.process.poll() not in (None, 0)]
        return told + [f"{p.name} ended with {p.process.returncode}: {p.complaints()}" for p in ended]

    def ask_where(self):
        """Has the Python program write on its stderr what each of its threads does."""
        self.programs[0].process.send_signal(signal.SIGUSR1)

    def wait_until_under_way(self):
        """Every client has done something."""
        return holds_within(lambda: len(self.progress()) == self.expected, START_SECONDS)

    def stop_sending(self):
        """Whether all sends have an outcome in time."""
        for program in self.programs:
            program.say("stop")
        return holds_within(lambda: all(p.last.get("flushed") for p in self.programs), FLUSH_SECONDS)

    def wait_until_drained(self) -> bool:
        """Waits until the clients have returned all that they have received. Call it only while all nodes are down."""
        progress = self.progress()
        empty_polls = self.totals("empty_polls")

        def is_drained() -> bool:
            nonlocal progress, empty_polls
            polls = self.totals("empty_polls")
            if self.progress() != progress:
                progress = self.progress()
                empty_polls = self.totals("empty_polls")
                return False
            # The first of these polls may have begun before the last response arrived.
            return all(polls[name] >= empty_polls[name] + 2 for name in self.consumers)

        return bool(holds_within(is_drained, PROGRESS_SECONDS))

    def wait_until_read(self, count):
        """Whether the consumers that read everything have read so many records in time."""
        return holds_within(lambda: self.progress().get("rdkafka-c0", 0) >= count, PROGRESS_SECONDS)

    def kill(self):
        for program in self.programs:
            program.process.kill()
            program.process.wait()

    def end(self):
        """Ends the programs; gives the names of those that did not end by themselves."""
        for program in self.programs:
            program.say("end")
        deadline = time.monotonic() + END_SECONDS
        stuck = []
        for program in self.programs:
            try:
                program.process.wait(max(0.1, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                program.process.kill()
                program.process.wait()
                stuck.append(program.name)
        return stuck
