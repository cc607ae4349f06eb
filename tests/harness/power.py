"""Power cuts of a cluster on loopback. They need root.

    use_private_mounts()
    cluster = LogbusCluster(binary, home=home)
    with PowerSupply(cluster) as power, cluster:
        power.cut()
"""

import signal
from pathlib import Path
from typing import Self

from .cluster import Cluster
from .commands import run
from .isolated.disks import Disk

# The images are sparse. With less than 1 GiB free, a broker would delete records that it has set aside.
DISK_MIB = 2048


class PowerSupply:
    """Puts each node's data directory on a loop device. Enter it before the cluster starts."""

    def __init__(self, cluster: Cluster) -> None:
        self._nodes = list(cluster.nodes.values())
        self._disks: list[Disk] = []

    def __enter__(self) -> Self:
        for node in self._nodes:
            disk = Disk(str(node.home / "disk"), node.home / "disk.img", DISK_MIB)
            self._disks.append(disk)
            node.data_dir = Path(disk.path, "data")
            node.configs["log.dirs"] = str(node.data_dir)
        return self

    def __exit__(self, *_: object) -> None:
        for disk in self._disks:
            disk.close()

    def sync(self) -> None:
        """Writes everything so far to the disks, as the kernel does within a minute."""
        run("sync", "--file-system", *(disk.path for disk in self._disks))

    def cut(self) -> None:
        """Kills all nodes at once, and discards what they have not synced."""
        for node in self._nodes:
            node.send_signal(signal.SIGSTOP)
        for disk in self._disks:
            disk.fail()
        for node in self._nodes:
            node.kill()
        for disk in self._disks:
            disk.reboot()
