"""The daemon's routes for the cluster, brokers and security."""

import time
from urllib.parse import urlencode

from ..check import EVENTUALLY_S, Check, one, pick
from ..table import BOTH_USERS_UP_AND_DOWN, Access, row
from ..world import CAROL, CAROL_BYTE_RATE, CAROL_ITERATIONS, LIMITED_USER, PREFIX, STOPPED_BROKER
from .brokers import replicas_on
from .configs import BROKER_CONFIG, BROKER_DEFAULT, byte_rates
from .groups import billing_lags
from .monitoring import check_snapshot
from .security import user_with_acl, user_with_password

BROKER = "~/brokers/{broker_id}"
CREDENTIAL = "~/users/{user_name}/credentials/{mechanism}"


@row("GET /healthz", "GET /readyz", "GET /openapi.json", "GET /v3/clusters", "GET ~")
def get_cluster(c: Check) -> None:
    c.equal([c.http(f"GET /{probe}")["status"] for probe in ("healthz", "readyz")], ["ok", "ok"])
    c.holds("/v3/clusters" in c.http("GET /openapi.json")["paths"], "an OpenAPI document")
    c.equal(pick(c.http("GET /v3/clusters")["data"], "cluster_id"), [c.world.cluster_id])
    cluster = c.http("GET ~")
    c.equal(cluster["cluster_id"], c.world.cluster_id)
    if c.cluster.zookeeper:
        c.matches(cluster["controller"]["related"], f"/brokers/{c.cluster.metadata().controller}$")


@row("GET /metrics")
def get_metrics(c: Check) -> None:
    if c.limited:
        # The metrics name every topic and group.
        c.http("GET /metrics", status=403)
        return
    lag = rf'(?m)^kafka_consumergroup_lag_sum\{{.*consumergroup="app-billing".*\}} {sum(billing_lags(c))}$'
    brokers = rf"(?m)^kafka_brokers(\{{.*\}})? {len(c.live_brokers)}$"
    c.retry(lambda: c.matches(c.http("GET /metrics"), lag, brokers))


@row("GET ~/health", situations=BOTH_USERS_UP_AND_DOWN)
def get_health(c: Check) -> None:
    health = c.http("GET ~/health?disk_percent=100&p99_ms=60000")
    failed = {check["check"] for check in health["checks"] if check["level"] == "fail"}
    c.equal(health["level"] == "fail", bool(failed), "a failure")
    # The fixtures' members never commit, so their groups fail after 15 minutes.
    c.equal(bool(failed - {"groups not keeping up"}), c.down, "a failed check")
    c.equal(f"broker-down:{STOPPED_BROKER}" in pick(health["findings"], "id"), c.down, "a finding")
    c.equal(one(health["checks"], check="fenced brokers")["value"] or 0, 1 if c.down else 0)
    if c.limited:
        c.equal(one(health["checks"], check="offline log directories")["level"], "unknown")
        c.holds(health["level"] != "ok", "no verdict of ok from a partial view")


@row("GET ~/picture", situations=BOTH_USERS_UP_AND_DOWN)
def get_picture(c: Check) -> None:
    c.retry(lambda: check_snapshot(c, c.http("GET ~/picture")))


# Many topics that are created at once share one event, which names only a few of them.
@row("GET ~/events", access=Access.EXCLUSIVE)
def get_events(c: Check) -> None:
    c.http("GET ~/picture")
    with c.world.daemon.send("GET", c.url_path("~/events"), None, c.user) as stream:
        expected, received = f"topic {c.new_topic()} created", f"{stream.status} "
        deadline = time.monotonic() + EVENTUALLY_S
        while expected not in received and time.monotonic() < deadline and (line := stream.readline()):
            received += line.decode()
    c.calls.append(("GET ~/events", received))
    c.matches(received, expected)


@row("GET ~/brokers", f"GET {BROKER}", f"GET {BROKER}/partition-replicas")
def get_brokers(c: Check) -> None:
    c.equal(
        pick(c.http("GET ~/brokers")["data"], "broker_id", "port"), [(n.id, n.port) for n in c.cluster.running_nodes()]
    )
    c.equal(c.http("GET ~/brokers/2")["port"], c.cluster.nodes[2].port)
    replicas = c.http(f"GET ~/brokers/{STOPPED_BROKER}/partition-replicas")["data"]
    c.equal(pick(replicas, "topic_name", "partition_id"), replicas_on(c, STOPPED_BROKER))


@row(f"GET {BROKER}/log-dirs")
def get_log_dirs(c: Check) -> None:
    replicas = [r for found in c.http("GET ~/brokers/1/log-dirs", cluster_acl=True)["data"] for r in found["replicas"]]
    c.equal(one(replicas, topic_name="app-flights", partition_id=0)["size"], c.world.segment_bytes(1, "app-flights"))


@row(f"POST {BROKER}:drain")
def post_drain(c: Check) -> None:
    """A broker of this cluster cannot be drained, because some topics have a replica on each."""
    error = c.http("POST ~/brokers/3:drain", {}, status=409, cluster_acl=True)
    c.matches(error["message"], "app-flights|__consumer_offsets|__transaction_state")


@row("GET ~/brokers/-/configs", f"GET {BROKER}/configs", f"GET {BROKER}/configs/{{name}}")
def get_broker_configs(c: Check) -> None:
    if c.limited:
        for path in ("-/configs", "2/configs", "2/configs/log.dirs"):
            c.denied(f"GET ~/brokers/{path}")
        return
    log_dirs = c.cluster.nodes[2].configs["log.dirs"]
    for brokers in ("-", "2"):
        one(c.http(f"GET ~/brokers/{brokers}/configs")["data"], broker_id=2, name="log.dirs", value=log_dirs)
    c.equal(c.http("GET ~/brokers/2/configs/log.dirs")["value"], log_dirs)


def change_broker_configs(c: Check, base: str) -> None:
    changes: list[tuple[str, object, str]] = [
        (f"PUT {base}/{BROKER_CONFIG}", {"value": "16000"}, "16000"),
        (f"POST {base}:alter", {"data": [{"name": BROKER_CONFIG, "value": "17000"}]}, "17000"),
        (f"DELETE {base}/{BROKER_CONFIG}", None, BROKER_DEFAULT),
    ]
    for request, body, value in changes:
        if c.limited:
            c.denied(request, body)
        else:
            c.http(request, body, status=204)
        c.eventually(lambda: c.oracle.config_value("broker", 2, BROKER_CONFIG), BROKER_DEFAULT if c.limited else value)


@row(
    f"PUT {BROKER}/configs/{{name}}",
    f"POST {BROKER}/configs:alter",
    f"DELETE {BROKER}/configs/{{name}}",
    access=Access.EXCLUSIVE,
)
def put_broker_configs(c: Check) -> None:
    change_broker_configs(c, "~/brokers/2/configs")


@row(
    "PUT ~/broker-configs/{name}",
    "POST ~/broker-configs:alter",
    "DELETE ~/broker-configs/{name}",
    access=Access.EXCLUSIVE,
)
def put_cluster_configs(c: Check) -> None:
    change_broker_configs(c, "~/broker-configs")


@row("GET ~/broker-configs", "GET ~/broker-configs/{name}", access=Access.EXCLUSIVE)
def get_cluster_configs(c: Check) -> None:
    if c.limited:
        c.denied("GET ~/broker-configs")
        c.denied(f"GET ~/broker-configs/{BROKER_CONFIG}")
        return
    c.cleanup.callback(c.http, f"DELETE ~/broker-configs/{BROKER_CONFIG}", status=204)
    c.http(f"PUT ~/broker-configs/{BROKER_CONFIG}", {"value": "18000"}, status=204)
    c.eventually(lambda: [c.oracle.config_value("broker", n, BROKER_CONFIG) for n in (1, 2)], ["18000"] * 2)
    c.retry(lambda: one(c.http("GET ~/broker-configs")["data"], name=BROKER_CONFIG, value="18000"))
    c.eventually(lambda: c.http(f"GET ~/broker-configs/{BROKER_CONFIG}")["value"], "18000")


def read_acl(user: str) -> dict[str, str]:
    resource = {"resource_type": "TOPIC", "resource_name": "app-flights", "pattern_type": "LITERAL"}
    return resource | {"principal": f"User:{user}", "host": "*", "operation": "READ", "permission": "ALLOW"}


@row("GET ~/acls")
def get_acls(c: Check) -> None:
    acls = c.http(f"GET ~/acls?principal=User:{LIMITED_USER}", cluster_acl=True)["data"]
    c.equal(
        pick(acls, "resource_type", "resource_name"),
        [(kind, PREFIX) for kind in ("GROUP", "TOPIC", "TRANSACTIONAL_ID")],
    )


@row("POST ~/acls", access=Access.WRITE)
def post_acl(c: Check) -> None:
    user = c.new_name()
    c.http("POST ~/acls", read_acl(user), status=201, cluster_acl=True)
    c.eventually(lambda: c.oracle.acls(user), [("app-flights", "READ")])


@row("POST ~/acls:batch", access=Access.WRITE)
def post_acls(c: Check) -> None:
    user = c.new_name()
    c.http("POST ~/acls:batch", {"data": [read_acl(user)]}, status=201, cluster_acl=True)
    c.eventually(lambda: c.oracle.acls(user), [("app-flights", "READ")])


@row("DELETE ~/acls", access=Access.WRITE)
def delete_acls(c: Check) -> None:
    user = user_with_acl(c)
    one(c.http(f"DELETE ~/acls?{urlencode(read_acl(user))}", cluster_acl=True)["data"], principal=f"User:{user}")
    c.eventually(lambda: c.oracle.acls(user), [])


@row("GET ~/users")
def get_users(c: Check) -> None:
    one(c.http("GET ~/users", cluster_acl=True)["data"], user_name=CAROL)


@row("GET ~/users/{user_name}")
def get_user(c: Check) -> None:
    c.equal(pick(c.http(f"GET ~/users/{CAROL}", cluster_acl=True)["credentials"], "iterations"), [CAROL_ITERATIONS])


@row(f"PUT {CREDENTIAL}", access=Access.WRITE)
def put_credential(c: Check) -> None:
    user, body = c.new_name(), {"password": "secret", "iterations": 4500}
    c.http(f"PUT ~/users/{user}/credentials/SCRAM-SHA-512", body, status=204, cluster_acl=True)
    c.eventually(lambda: c.oracle.scram_iterations(user), [4500])


@row(f"DELETE {CREDENTIAL}", access=Access.WRITE)
def delete_credential(c: Check) -> None:
    user = user_with_password(c)
    c.http(f"DELETE ~/users/{user}/credentials/SCRAM-SHA-512", status=204, cluster_acl=True)
    c.eventually(lambda: c.oracle.scram_iterations(user), [])


@row("DELETE ~/users/{user_name}", access=Access.WRITE)
def delete_user(c: Check) -> None:
    user = user_with_password(c)
    c.http(f"DELETE ~/users/{user}", status=204, cluster_acl=True)
    c.eventually(lambda: c.oracle.scram_iterations(user), [])


@row("GET ~/client-quotas")
def get_quotas(c: Check) -> None:
    (entity,) = c.http(f"GET ~/client-quotas?user={CAROL}", cluster_acl=True)["data"]
    c.equal(pick(entity["quotas"], "name", "value"), [("producer_byte_rate", CAROL_BYTE_RATE)])


@row("POST ~/client-quotas:alter", access=Access.WRITE)
def post_quotas(c: Check) -> None:
    user = c.new_name()
    body = {
        "entity": [{"entity_type": "USER", "entity_name": user}],
        "data": [{"name": "consumer_byte_rate", "value": 4096}],
    }
    c.http("POST ~/client-quotas:alter", body, status=204, cluster_acl=True)
    c.eventually(lambda: byte_rates(c, user), [4096])
