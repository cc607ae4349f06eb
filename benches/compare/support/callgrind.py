"""Counts the instructions of a process with callgrind. A count does not depend on how busy the machine is."""

import contextlib
import re
import tempfile
from collections.abc import Callable
from pathlib import Path

from benches.compare.support import brokers
from tests.harness import Server, run


def command(output: str | Path, *options: str) -> list[str]:
    """Returns the words that precede the program."""
    return ["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={output}", *options]


def whole_process(output: str | Path) -> list[str]:
    """Like `command`, but with cachegrind, which is faster and only has a total at the exit."""
    return ["valgrind", "--quiet", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={output}"]


def total(output: str | Path) -> int:
    found = re.search(r"^(?:totals|summary): (\d+)", Path(output).read_text(errors="replace"), re.MULTILINE)
    if not found:
        raise RuntimeError(f"valgrind wrote no total to {output}")
    return int(found[1])


class Counted(brokers.Broker):
    """Nodes under callgrind. The binary needs no symbols."""

    def prepare(self, cleanup: contextlib.ExitStack) -> list[Server]:
        nodes = super().prepare(cleanup)
        self._dumps = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir=self.directory)))
        self._pipes = f"--vgdb-prefix={self.directory}/vgdb"
        for node in nodes:
            node.wrapper = command(self._dumps / f"counts-{node.name}", self._pipes)
        return nodes

    def instructions_during(self, load: Callable[[], object]) -> int:
        """Returns the instructions of all nodes and threads, without those of the kernel."""
        self._send("zero")
        load()
        self._send("dump")
        count = 0
        for node in self.nodes:
            (dump,) = self._dumps.glob(f"counts-{node.name}.*")
            count += total(dump)
            dump.unlink()
        return count

    def _send(self, order: str) -> None:
        for node in self.nodes:
            run("vgdb", self._pipes, f"--pid={node.pid}", order)


class CountedLogbus(Counted, brokers.Logbus):
    pass


class CountedCluster(Counted, brokers.LogbusCluster):
    pass
