"""The workloads of tests/suites/groups in a chaos run, with a member killed every so often."""

import random
import threading
from pathlib import Path

from tests.suites.groups import catalog, programs
from tests.suites.groups.members import Member
from tests.suites.groups.workload import Environment, Failure, broker_config

BROKER_CONFIG = broker_config()
BETWEEN_KILLS_SECONDS = (10, 30)
RATE = 50


def share_member(bootstrap: str, group: str, topics: list[str], home: str) -> Member:
    """Starts a librdkafka member of a share group."""
    return Member(group, [*programs.python("rdkafka_share"), bootstrap, group, ",".join(topics)], Path(home))


class GroupLoad:
    def __init__(self, names: list[str], logbus: str, bootstrap: str, replicas: int, home: str, seed: int) -> None:
        directory = Path(home, "groups")
        directory.mkdir()
        environment = Environment(logbus, bootstrap, replicas, directory, RATE)
        self.workloads = [catalog.create(name, environment) for name in names]
        self.problems: list[str] = []
        self._dice = random.Random(f"{seed}-groups")
        # Guards the members, which both threads read.
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._killer = threading.Thread(target=self._kill_members, daemon=True)

    def start(self) -> None:
        try:
            for workload in self.workloads:
                workload.start()
            for workload in self.workloads:
                workload.warm_up()
        except (Failure, RuntimeError) as error:
            self.problems.append(str(error))
            return
        if self.workloads:
            self._killer.start()

    def progress(self) -> dict[str, int]:
        with self._lock:
            return {workload.group: workload.progress() for workload in self.workloads}

    def finish(self) -> list[str]:
        """Lets the groups catch up on a healthy cluster, and returns the problems that their checks find."""
        self._stop_killing()
        problems = []
        for workload in self.workloads:
            try:
                problems += workload.finish()
            except (Failure, RuntimeError) as error:
                problems.append(str(error))
        return problems

    def close(self) -> None:
        self._stop_killing()
        for workload in self.workloads:
            workload.close()

    def _stop_killing(self) -> None:
        self._stopped.set()
        if self._killer.is_alive():
            self._killer.join()

    def _kill_members(self) -> None:
        while not self._stopped.wait(self._dice.uniform(*BETWEEN_KILLS_SECONDS)):
            with self._lock:
                try:
                    for workload in self.workloads:
                        workload.supervise()
                except Failure as error:
                    self.problems.append(str(error))
                    return
                self._dice.choice(self.workloads).kill_member(self._dice)
