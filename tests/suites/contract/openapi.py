"""Tests the admin daemon against its own OpenAPI document.

schemathesis sends requests that /openapi.json allows, and requests that it forbids, to a broker with topics, records
and groups. No response may be a server error, or missing from the document.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.harness import CACHE, ROOT, StandaloneBroker, run
from tests.harness.configs import STANDARD_AUTHORIZER
from tests.harness.rest import request, until_ok

SCHEMATHESIS = CACHE / "contract/bin/schemathesis"
CONFIGS = {
    "offsets.topic.num.partitions": "3",
    "super.users": "User:ANONYMOUS",
    "authorizer.class.name": STANDARD_AUTHORIZER,
}


def fill(broker: StandaloneBroker) -> None:
    def logbus(command: str, stdin: str = "") -> None:
        run(broker.logbus, *command.split(), "-b", broker.address, stdin=stdin)

    logbus("topics create orders -p 3")
    logbus("produce orders", stdin="".join(f"{number}\n" for number in range(1, 501)))
    logbus("groups reset-offsets billing --topic orders --to-earliest --create --execute")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=os.path.abspath, required=True, help="the binary to test")
    parser.add_argument("seconds", nargs="?", default="600", help="how long to send requests (default: %(default)s)")
    parser.add_argument("options", nargs=argparse.REMAINDER, help="options of schemathesis; --seed N repeats a run")
    given = parser.parse_args()
    if not SCHEMATHESIS.exists():
        sys.exit("contract: no schemathesis (run `make setup`)")
    with tempfile.TemporaryDirectory(prefix="logbus-contract-") as home:
        # The broker would write its undo files into the user's home directory.
        os.environ["LOGBUS_UNDO_DIR"] = f"{home}/undo"
        Path(home, "undo").mkdir()
        with StandaloneBroker(given.logbus, home, CONFIGS, admin=True) as broker:
            until_ok(request, broker.admin_address, "/readyz")
            fill(broker)
            (cluster,) = until_ok(request, broker.admin_address, "/v3/clusters")["data"]
            command = [str(SCHEMATHESIS), "--config-file", f"{ROOT}/tests/suites/contract/schemathesis.toml", "run"]
            command += [f"http://{broker.admin_address}/openapi.json", "--max-time", given.seconds]
            command += ["--request-timeout", "40", *given.options]
            return subprocess.call(command, cwd=home, env=os.environ | {"LOGBUS_CLUSTER": cluster["cluster_id"]})


if __name__ == "__main__":
    sys.exit(main())
