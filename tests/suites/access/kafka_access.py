"""What an outsider gets through the Kafka protocol. This is the measure for every other way in."""

import base64
import hashlib
import hmac
import operator
import socket
import ssl
import struct
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import (
    AclOperation,
    ConfigResource,
    NewPartitions,
    NewTopic,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from tests.harness import wire
from tests.suites.access.hosts import Address
from tests.suites.access.planted import (
    ALL_ACLS,
    SCHEMAS,
    TIMEOUT,
    Resources,
    admin_client,
    allow,
    commit,
    produce,
    read,
    results,
    set_config,
)
from tests.suites.access.security import BITNAMI_NODE_USERS, token_without_signature

REFUSALS = (
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
    KafkaError.GROUP_AUTHORIZATION_FAILED,
    KafkaError.CLUSTER_AUTHORIZATION_FAILED,
    KafkaError.SECURITY_DISABLED,
)
# A server that expects another protocol may wait for more bytes.
HANDSHAKE_TIMEOUT = 20


def tls_context() -> ssl.SSLContext:
    """Returns a context that accepts any server."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def connect(address: Address, has_tls: bool) -> socket.socket:
    connection = socket.create_connection(address, timeout=HANDSHAKE_TIMEOUT)
    return tls_context().wrap_socket(connection) if has_tls else connection


def attempt[T](address: Address, has_tls: bool, request: Callable[[socket.socket], T]) -> T | None:
    """Returns `None` if the server closes the connection, or responds in another protocol."""
    with suppress(OSError), connect(address, has_tls) as connection:
        return request(connection)
    return None


def brokers_at(address: Address, has_tls: bool = False) -> int:
    """Returns the number of brokers in the metadata that a client without credentials gets."""
    metadata = attempt(address, has_tls, wire.metadata)
    return len(metadata.brokers) if metadata else 0


def describes_quorum(address: Address, has_tls: bool) -> bool:
    """Returns whether a broker or a controller handles a request without authentication, even if it denies it."""
    return attempt(address, has_tls, wire.quorum_leader) is not None


def speaks_kafka(address: Address, has_tls: bool) -> bool:
    return attempt(address, has_tls, lambda connection: wire.exchange(connection, wire.API_VERSIONS, 0)) is not None


def is_socks_proxy(address: Address) -> bool:
    def greet(connection: socket.socket) -> bytes:
        connection.sendall(b"\5\1\0")
        connection.shutdown(socket.SHUT_WR)
        return connection.recv(2)

    return attempt(address, False, greet) == b"\5\0"


def accepted_defaults(address: Address, has_tls: bool) -> list[str]:
    """Returns the credentials that work although the operator never chose them."""
    unsigned = f"n,,\1auth=Bearer {token_without_signature('admin', 'none')}.\1\1"
    logins = {"an unsigned token": partial(logs_in, "OAUTHBEARER", unsigned)}
    for user in BITNAMI_NODE_USERS:
        logins[f"the default password of {user}"] = partial(logs_in, "PLAIN", f"\0{user}\0bitnami")
        logins[f"the default SCRAM password of {user}"] = partial(logs_in_with_scram, user, "bitnami")
    return [name for name, login in logins.items() if attempt(address, has_tls, login)]


def offers(connection: socket.socket, mechanism: str) -> bool:
    return wire.Response(wire.exchange(connection, wire.SASL_HANDSHAKE, 1, wire.string(mechanism))).int16() == 0


def authenticate(connection: socket.socket, message: str) -> str | None:
    """Returns the server's next message, or `None` after an error."""
    body = struct.pack(">i", len(message)) + message.encode()
    response = wire.Response(wire.exchange(connection, wire.SASL_AUTHENTICATE, 0, body))
    error, _reason = response.int16(), response.string()
    return None if error else response.take(response.int32()).decode()


def logs_in(mechanism: str, message: str, connection: socket.socket) -> bool:
    # OAUTHBEARER reports a failure in a challenge, so success is an empty message.
    return offers(connection, mechanism) and authenticate(connection, message) == ""


def logs_in_with_scram(user: str, password: str, connection: socket.socket) -> bool:
    """Follows RFC 5802, section 3."""
    first = f"n={user},r=outsider"
    if not offers(connection, "SCRAM-SHA-512") or not (challenge := authenticate(connection, f"n,,{first}")):
        return False

    fields = dict(part.split("=", 1) for part in challenge.split(","))
    salted = hashlib.pbkdf2_hmac("sha512", password.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
    key = hmac.digest(salted, b"Client Key", "sha512")
    final = f"c=biws,r={fields['r']}"
    signature = hmac.digest(hashlib.sha512(key).digest(), f"{first},{challenge},{final}".encode(), "sha512")
    proof = base64.b64encode(bytes(map(operator.xor, key, signature))).decode()
    return authenticate(connection, f"{final},p={proof}") is not None


def anonymous_configs(address: Address, has_tls: bool) -> dict[str, Any]:
    protocol = {"security.protocol": "SSL", "enable.ssl.certificate.verification": False} if has_tls else {}
    host = f"[{address.host}]" if ":" in address.host else address.host
    return {"bootstrap.servers": f"{host}:{address.port}"} | protocol


def unless_refused(action: Callable[..., object], *args: object) -> object:
    """Any other error would make the measure too low, so it ends the test."""
    try:
        return action(*args)
    except KafkaException as error:
        if error.args[0].code() not in REFUSALS:
            raise
        return None


def read_everything(configs: dict[str, Any], resources: Resources) -> bytes:
    admin = admin_client(configs)
    topics = admin.list_topics(timeout=TIMEOUT).topics

    def responses() -> Iterator[object]:
        yield list(topics)
        yield [group.group_id for group in admin.list_consumer_groups().result(TIMEOUT).valid]
        yield unless_refused(lambda: admin.describe_acls(ALL_ACLS).result(TIMEOUT))

        described = admin.describe_configs([ConfigResource(ResourceType.BROKER, "1")])
        yield unless_refused(lambda: [entry.value for entry in results(described)[0].values()])
        for topic in topics.keys() & {SCHEMAS, *resources.topics.values()}:
            yield unless_refused(read, configs, topic)

    return repr(list(responses())).encode()


def change_everything(configs: dict[str, Any], resources: Resources) -> None:
    admin = admin_client(configs)
    visible = admin.list_topics(timeout=TIMEOUT).topics
    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    user = UserScramCredentialUpsertion(resources.fresh, scram, b"password")
    acl = allow(ResourceType.TOPIC, "elsewhere", resources.fresh, AclOperation.READ)

    unless_refused(results, admin.create_topics([NewTopic(resources.fresh, 1, 1)]))
    unless_refused(results, admin.alter_user_scram_credentials([user]))
    unless_refused(results, admin.create_acls([acl]))
    unless_refused(set_config, admin, ResourceType.BROKER, "1", "log.retention.ms", "998000000")
    if SCHEMAS in visible:
        unless_refused(produce, configs, [(SCHEMAS, '{"keytype": "NOOP", "magic": 0}', None)])

    for topic in visible.keys() & resources.topics.values():
        unless_refused(produce, configs, [(topic, "key", "from an outsider")])
        unless_refused(commit, admin, resources.group, [topic], 1)
        unless_refused(set_config, admin, ResourceType.TOPIC, topic, "retention.ms", "997000000")
        unless_refused(results, admin.create_partitions([NewPartitions(topic, 2)]))


def delete_everything(configs: dict[str, Any], resources: Resources) -> None:
    admin = admin_client(configs)
    for topic in resources.topics.values():
        unless_refused(results, admin.delete_topics([topic]))
