"""The disks of a node: images on loop devices, kept in memory. They can be full, slow, fail, lose power and go bad."""

import fcntl
import os
import re
import shutil
import struct
import subprocess
import time

from ..waits import holds_within
from .shell import run

# Of the cgroups' first version, whose root has limits for everybody: writeback is done by threads of the kernel.
THROTTLES = "/sys/fs/cgroup/blkio/blkio.throttle"
MIB = 1 << 20
# FS_IOC_SHUTDOWN: from then on every operation fails, and what was not synced is lost, as when a disk is pulled.
SHUTDOWN = 0x8004587D
WITHOUT_LOG_FLUSH = 2
MARKS = "logbus-written-offset-checkpoint"
# The command that makes each file system, its mount options, and its minimum size in MiB.
FILE_SYSTEMS = {
    "ext4": (["mkfs.ext4", "-q", "-m", "0", "-N", "32768"], "loop,commit=60", 0),
    "xfs": (["mkfs.xfs", "-q"], "loop", 300),
}


def missing_file_system(name):
    """Returns why disks cannot have this file system here, or None if they can."""
    program = FILE_SYSTEMS[name][0][0]
    return None if shutil.which(program) else f"no {program}: `scripts/setup/test-env{' xfs' if name == 'xfs' else ''}` installs it"


class Disk:
    """An image whose journal is committed rarely, so that what is not synced stays off the image for long."""

    def __init__(self, path, image, mib, file_system="ext4"):
        make, self.mount_options, min_mib = FILE_SYSTEMS[file_system]
        self.path = path
        self.name = os.path.basename(path)
        self.ballast = os.path.join(path, "ballast")
        self.image = image
        with open(image, "wb") as made:
            made.truncate(max(mib, min_mib) * MIB)
        run([*make, image])
        os.makedirs(path)
        self.mount()
        shutil.rmtree(os.path.join(path, "lost+found"), ignore_errors=True)

    def mount(self):
        run(["mount", "-o", self.mount_options, self.image, self.path])
        self.has_failed = False

    def close(self):
        subprocess.run(["umount", "-l", self.path], capture_output=True)

    def partitions(self):
        """Returns the topic and index of each replica that has a directory on this disk."""
        found = (re.fullmatch(r"(.+)-(\d+)", name) for name in sorted(os.listdir(os.path.join(self.path, "data"))))
        return [(match[1], int(match[2])) for match in found if match and match[1] != "__cluster_metadata"]

    def fill(self):
        """Takes every byte that is free; a broker that notices may give back what it had kept for itself."""
        is_full = False
        with open(self.ballast, "wb") as ballast:
            left = self.free()
            while left > 4096:
                try:
                    os.posix_fallocate(ballast.fileno(), os.fstat(ballast.fileno()).st_size, left)
                except OSError:
                    left //= 2
                else:
                    left = min(left, self.free())
            try:
                ballast.seek(0, os.SEEK_END)
                while True:
                    ballast.write(bytes(4096))
                    ballast.flush()
            except OSError:
                is_full = True
            try:
                ballast.close()
            except OSError:
                pass
        return is_full

    def free(self):
        room = os.statvfs(self.path)
        return room.f_bavail * room.f_frsize

    def relieve(self):
        if os.path.exists(self.ballast):
            os.unlink(self.ballast)

    def fail(self):
        """Every operation on it fails from now on."""
        self.has_failed = True
        handle = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(handle, SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))
        finally:
            os.close(handle)

    def throttle(self, rate):
        """Limits reads and writes to so many bytes a second, 0 is no limit; whether this kernel has the means."""
        device = os.stat(self.path).st_dev
        for way in ("read", "write"):
            try:
                with open(f"{THROTTLES}.{way}_bps_device", "w") as limit:
                    limit.write(f"{os.major(device)}:{os.minor(device)} {rate}")
            except OSError:
                return False
        return True

    def seconds_to_write(self, size):
        """How long it takes to bring so many bytes to the disk."""
        began = time.monotonic()
        with open(self.ballast, "wb") as ballast:
            ballast.write(bytes(size))
            ballast.flush()
            os.fdatasync(ballast.fileno())
        self.relieve()
        return time.monotonic() - began

    def commit_journal(self) -> None:
        """Commits the journal, as ext4 does every five seconds by default. This writes back no other file's data."""
        self.seconds_to_write(1)

    def mount_again(self):
        """Mounts what reached the image; nothing may have a file open on it."""
        run(["umount", self.path])
        self.mount()
        # What filled it once may be there again: that it was removed had not reached the image.
        self.relieve()

    def reboot(self):
        """Mounts the disk as after a power cut. A new boot ID would invalidate the written-offset checkpoint."""
        self.mount_again()
        marks = os.path.join(self.path, "data", MARKS)
        if os.path.exists(marks):
            os.unlink(marks)

    def wipe(self):
        run(["find", self.path, "-mindepth", "1", "-delete"])

    def segments(self):
        """The last segment of every partition of the load that has records."""
        found = []
        for folder, _, names in sorted(os.walk(self.path)):
            logs = sorted(n for n in names if n.endswith(".log"))
            if logs and os.path.basename(folder).startswith("chaos-"):
                path = os.path.join(folder, logs[-1])
                if os.path.getsize(path):
                    found.append(path)
        return found


class DetachableDisk(Disk):
    """A disk whose block device can fail. Its image is on another file system, which the test shuts down."""

    def __init__(self, path, image, mib, file_system="ext4"):
        self.backing = Disk(f"{image}-backing", image, 2 * mib)
        super().__init__(path, os.path.join(self.backing.path, "image"), mib, file_system)

    def detach(self):
        """Fails every request to the loop device. The page cache hides that until a writeback or a sync."""
        self.backing.fail()

    def mount(self):
        if self.backing.has_failed:
            # The kernel releases a loop device shortly after its last unmount.
            holds_within(lambda: subprocess.run(["umount", self.backing.path], capture_output=True).returncode == 0, 10)
            self.backing.mount()
        super().mount()

    def close(self):
        super().close()
        self.backing.close()
