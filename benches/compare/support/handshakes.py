"""Full TLS handshakes, without session resumption."""

import ssl
import time
from concurrent.futures import ProcessPoolExecutor

from benches.compare.support.deployments import CA_FILE
from tests.harness import wire

# Processes, because threads would wait for each other's interpreter lock.
CLIENTS = 4


def context(group: str = "X25519") -> ssl.SSLContext:
    """Names the key exchange group, because the default depends on the machine's OpenSSL configuration."""
    tls = ssl.create_default_context(cafile=CA_FILE)
    tls.set_ecdh_curve(group)
    return tls


def connect(tls: ssl.SSLContext, address: str) -> ssl.SSLSocket:
    """Returns a connection that has received a response, so both sides have completed the handshake."""
    stream = tls.wrap_socket(wire.connect(address), server_hostname="localhost")
    wire.exchange(stream, wire.API_VERSIONS, 0)
    return stream


def reconnect(address: str, group: str, seconds: float) -> int:
    tls, count = context(group), 0
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        connect(tls, address).close()
        count += 1
    return count


def count(address: str, group: str, seconds: float) -> int:
    """Returns the number of handshakes that the clients complete in this time."""
    with ProcessPoolExecutor(CLIENTS) as pool:
        return sum(pool.map(reconnect, [address] * CLIENTS, [group] * CLIENTS, [seconds] * CLIENTS))
