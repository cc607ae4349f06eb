"""A bad cable: frames between a node and the bridge pass through this program, which loses some and delays the rest.

`tc netem` does the same where the kernel has it; many of those that tests run on do not.
"""

import fcntl
import heapq
import os
import random
import select
import socket
import struct
import threading
import time

from .shell import run

TUNSETIFF = 0x400454CA
IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x0002, 0x1000, 0x4000
SOL_PACKET, PACKET_VNET_HDR, PACKET_IGNORE_OUTGOING = 263, 15, 23
ETH_P_ALL = 3
LARGEST_FRAME = 1 << 17


class BadCable:
    """Stands between a device and its bridge until it is closed. Counts what it loses and what it lets through."""

    def __init__(self, device, bridge, loss, delay):
        """`loss` is the share of frames that vanish; the others come later by a time between the two of `delay`."""
        self.device, self.bridge, self.loss, self.delay = device, bridge, loss, delay
        self.lost = self.passed = 0
        # Both ends speak of frames with the same header, so that checksums and segments that the kernel left for the
        # hardware to do are still to be done behind this.
        self.tap = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        name = f"w{device}"
        fcntl.ioctl(self.tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI | IFF_VNET_HDR))
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        self.socket.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
        self.socket.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
        self.socket.bind((device, ETH_P_ALL))
        run(f"ip link set {device} nomaster")
        run(f"ip link set {name} master {bridge} up")
        self.open = True
        self.thread = threading.Thread(target=self._relay, daemon=True)
        self.thread.start()

    def _relay(self):
        tap, packets = self.tap, self.socket.fileno()
        late, number, dice = [], 0, random.Random()
        while self.open:
            pause = min(0.1, max(0.0, late[0][0] - time.monotonic())) if late else 0.1
            for source in select.select([tap, packets], [], [], pause)[0]:
                frame = os.read(source, LARGEST_FRAME)
                if dice.random() < self.loss:
                    self.lost += 1
                    continue
                number += 1
                due = time.monotonic() + dice.uniform(*self.delay)
                heapq.heappush(late, (due, number, packets if source == tap else tap, frame))
            while late and late[0][0] <= time.monotonic():
                _, _, target, frame = heapq.heappop(late)
                try:
                    os.write(target, frame)
                    self.passed += 1
                except OSError:
                    # No room in the device's queue: lost as on any cable.
                    self.lost += 1

    def close(self):
        """Plugs the device into the bridge again."""
        self.open = False
        self.thread.join()
        os.close(self.tap)
        self.socket.close()
        run(f"ip link set {self.device} master {self.bridge}")
