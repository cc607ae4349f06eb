"""A wall clock of its own for a broker, which can jump while it runs (clock.c)."""

import mmap
import os
import struct
import subprocess

HERE = os.path.dirname(os.path.abspath(__file__))


class Clock:
    def __init__(self, home):
        self.ahead = 0
        self.path = os.path.join(home, "clock")
        self.library = os.path.join(home, "clock.so")
        source = os.path.join(HERE, "clock.c")
        subprocess.run(["cc", "-O1", "-shared", "-fPIC", "-o", self.library, source, "-ldl"], check=True)
        with open(self.path, "w+b") as made:
            made.write(bytes(16))
            made.flush()
            self.shared = mmap.mmap(made.fileno(), 16)

    @property
    def environment(self):
        """What a process must be started with to go by this clock."""
        return {"LD_PRELOAD": self.library, "LOGBUS_CHAOS_CLOCK": self.path}

    def shift(self, seconds):
        """Lets the clock jump to so many seconds ahead of the machine's."""
        self.ahead = seconds
        self.shared[:16] = struct.pack("=qQ", seconds, 0)

    def reads(self):
        """How often the process looked at the clock since it jumped."""
        return struct.unpack("=qQ", self.shared[:16])[1]
