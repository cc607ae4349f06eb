"""Tests `logbus backup` against SeaweedFS on loopback: kills, two writers, a failing network, damage and pruning.

backups.py --logbus BIN                  all tests, about two minutes
backups.py --logbus BIN -k paused        the tests whose names contain a word
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from tests.harness import Failure, FaultProxy, LogbusCluster, SeaweedFS, waits

TIMEOUT_S = 180
# About 30 MB, so that a data file has several parts.
RECORDS, RECORD_BYTES = 30_000, 1000
SLOWLY = "--byte-rate 2MB"
DAY_MS = 86_400_000


def expect(condition: object, message: str) -> None:
    if not condition:
        raise AssertionError(message)


wait_until = partial(waits.wait_until, seconds=TIMEOUT_S, pause=0.01)


class Bed:
    """A broker and a store. The topic `events` has numbered records, of which the first half is 60 days old."""

    def __init__(self, logbus: str, bootstrap: str, store: SeaweedFS, home: Path) -> None:
        self.logbus, self.store, self.home = logbus, store, home
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "LOGBUS_"))}
        own = {"LOGBUS_BOOTSTRAP_SERVER": bootstrap, "HOME": str(home), "XDG_CONFIG_HOME": str(home)}
        self.environment = inherited | own | store.environment()
        self.values = [f"{index:08}".ljust(RECORD_BYTES, "x") for index in range(RECORDS)]
        self.run("topics create events -p 1 -r 1 -c retention.ms=-1")
        self.produce("events", self.values[: RECORDS // 2], age_days=60)
        self.produce("events", self.values[RECORDS // 2 :], age_days=0)

    def run(
        self, words: str, code: int = 0, env: Mapping[str, str] | None = None, stdin: str = ""
    ) -> subprocess.CompletedProcess[str]:
        command, variables = [self.logbus, *words.split()], self.environment | dict(env or {})
        done = subprocess.run(
            command, env=variables, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        expect(done.returncode == code, f"`{words}` exited with {done.returncode}: {done.stderr}")
        return done

    def data(self, words: str, code: int = 0) -> Any:
        return json.loads(self.run(f"{words} -o json", code).stdout)["data"]

    def fails(self, words: str, text: str, env: Mapping[str, str] | None = None) -> str:
        error = self.run(words, 1, env).stderr
        expect(text in error, f"`{words}` did not report {text!r}: {error}")
        return error

    @contextmanager
    def running(self, words: str, env: Mapping[str, str] | None = None) -> Iterator[subprocess.Popen[str]]:
        """Starts a command, and kills it at the end."""
        command, variables = [self.logbus, *words.split()], self.environment | dict(env or {})
        with subprocess.Popen(
            command, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    def produce(self, topic: str, values: list[str], age_days: int) -> None:
        timestamp = int(time.time() * 1000) - age_days * DAY_MS
        lines = "".join(json.dumps({"value": value, "timestamp": timestamp}) + "\n" for value in values)
        self.run(f"produce {topic} --input-format json", stdin=lines)

    def create(self, name: str, topic: str = "events") -> str:
        return f"backup create {self.store.url(name)} --topic {topic}"

    def data_files(self, name: str) -> list[str]:
        return [key for key in self.store.objects(f"{name}/") if key.endswith(".records")]

    def wait_for_checkpoint(self, name: str) -> None:
        wait_until("the backup has a data file", lambda: self.data_files(name))
        command = f"backup list {self.store.url(name)}"
        wait_until("the backup has a checkpoint", lambda: self.data(command, 4)["topics"][0]["records"])

    def expect_restores(self, name: str, values: list[str]) -> None:
        """Checks that the backup has exactly these values, and that the bucket has nothing else."""
        self.run(f"backup restore {self.store.url(name)} --rename *={name}.* --execute")
        (topic,) = self.data(f"backup list {self.store.url(name)}")["topics"]
        found = self.run(f"consume {name}.{topic['topic']} --from-beginning --until end -q").stdout.splitlines()
        expect(found == values, f"{name} restored {len(found)} records, which are not the expected {len(values)}")
        listed = json.loads(self.store.get(f"{name}/manifest.json"))["backup"]["files"]
        expect(sorted(f"{name}/{file['name']}" for file in listed) == self.data_files(name), f"{name} has leftovers")


def later_runs_add_only_new_records(bed: Bed) -> None:
    bed.run("topics create growing -p 1 -r 1")
    for values in (bed.values[:20_000], [], bed.values[20_000:]):
        bed.produce("growing", values, age_days=0)
        added = bed.data(bed.create("incremental", "growing"))["topics"][0]["records"]
        expect(added == len(values), f"a run added {added} records instead of {len(values)}")
    bed.expect_restores("incremental", bed.values)
    # The objects are also a backup directory.
    (copy := bed.home / "downloaded").mkdir()
    for key in bed.store.objects("incremental/"):
        (copy / Path(key).name).write_bytes(bed.store.get(key))
    bed.run(f"backup verify {copy}")


def a_killed_run_resumes_at_its_checkpoint(bed: Bed) -> None:
    with bed.running(f"{bed.create('killed')} {SLOWLY}"):
        bed.wait_for_checkpoint("killed")
    bed.run(f"backup verify {bed.store.url('killed')}", code=5)
    added = bed.data(bed.create("killed"))["topics"][0]["records"]
    expect(0 < added < RECORDS, f"the second run added {added} records")
    bed.expect_restores("killed", bed.values)


def a_live_writer_keeps_create_and_prune_out(bed: Bed) -> None:
    with bed.running(f"{bed.create('shared')} --byte-rate 500kB") as first:
        wait_until("the manifest exists", lambda: "shared/manifest.json" in bed.store.objects("shared/"))
        bed.fails(bed.create("shared"), "another process is writing")
        bed.fails(f"backup prune {bed.store.url('shared')} --keep 1d --execute", "another process is writing")
        first.send_signal(signal.SIGINT)
        expect(first.wait(TIMEOUT_S) == 4, "an interrupted run must exit with 4")
    expect(bed.store.get("shared/lock") == b"", "an interrupted run must release its lock")
    bed.run(bed.create("shared"))
    bed.expect_restores("shared", bed.values)


def a_paused_writer_is_replaced_and_changes_nothing(bed: Bed) -> None:
    with bed.running(f"{bed.create('paused')} {SLOWLY}") as first:
        bed.wait_for_checkpoint("paused")
        first.send_signal(signal.SIGSTOP)
        bed.run(bed.create("paused"))
        manifest = bed.store.get("paused/manifest.json")
        first.send_signal(signal.SIGCONT)
        error = first.communicate(timeout=TIMEOUT_S)[1]
        expect(first.returncode == 1 and "has taken over" in error, f"the paused writer reported: {error}")
    expect(bed.store.get("paused/manifest.json") == manifest, "the paused writer replaced the manifest")
    bed.run(bed.create("paused"))
    bed.expect_restores("paused", bed.values)


def wrong_keys_and_a_missing_bucket_are_named(bed: Bed) -> None:
    url = bed.store.url("unused")
    for verb in ("list", "create"):
        error = bed.fails(f"backup {verb} {url}", "the secret key is wrong", {"AWS_SECRET_ACCESS_KEY": "hunter2"})
        expect(url in error and "hunter2" not in error, error)
        bed.fails(f"backup {verb} {url}", "does not know the access key", {"AWS_ACCESS_KEY_ID": "nobody"})
        bed.fails(f"backup {verb} s3://no-such-bucket/x", "the bucket does not exist")
    bed.fails(f"backup prune {url} --keep 1d --execute", "is not a backup")
    expect(not bed.store.objects("unused"), "a failed command left an object")
    bed.store.put("occupied/notes.txt", b"text")
    bed.fails(bed.create("occupied"), "is not empty")


def an_aws_profile_supplies_the_keys_and_the_endpoint(bed: Bed) -> None:
    variables = bed.store.environment()
    lines = [f"{name.lower()} = {variables[name]}" for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")]
    (config := bed.home / "aws-config").write_text(
        "\n".join(["[profile p]", *lines, "endpoint_url = " + bed.store.endpoint()])
    )
    # AWS_ENDPOINT has the lowest precedence, and keeps a failing test on loopback.
    unused = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_ENDPOINT": "http://127.0.0.1:1"}
    bed.run(bed.create("profile"), env=unused | {"AWS_CONFIG_FILE": str(config), "AWS_PROFILE": "p"})


def a_store_that_hangs_or_loses_responses_leaves_a_resumable_backup(bed: Bed) -> None:
    with FaultProxy(bed.store.port) as proxy:
        through = bed.store.environment(proxy)
        with proxy.failing(Failure.REFUSE):
            error = bed.run(f"{bed.create('flaky')} --bucket-timeout 5s", 3, through).stderr
            expect(f"cannot connect to {bed.store.endpoint(proxy)}" in error, error)
        with bed.running(f"{bed.create('flaky')} {SLOWLY} --bucket-timeout 5s", through) as process:
            bed.wait_for_checkpoint("flaky")
            with proxy.failing(Failure.LOSE_RESPONSES):
                wait_until("a response is lost", lambda: proxy.affected[Failure.LOSE_RESPONSES])
            with proxy.failing(Failure.HANG):
                error = process.communicate(timeout=TIMEOUT_S)[1]
        expect(process.returncode == 3 and "did not finish within 5s" in error, error)
    bed.run(bed.create("flaky"))
    bed.expect_restores("flaky", bed.values)


def a_damaged_or_missing_object_is_named(bed: Bed) -> None:
    bed.run(bed.create("damaged"))
    url, key = bed.store.url("damaged"), bed.data_files("damaged")[0]
    content = bytearray(bed.store.get(key))
    content[len(content) // 2] ^= 1
    bed.store.put(key, bytes(content))
    for words in (
        f"verify {url}",
        f"restore {url} --rename *=damaged.* -y",
        f"prune {url} --keep 1d --ignore-retention -y",
    ):
        bed.fails(f"backup {words}", f"{bed.store.url(key)}: the frame at byte")
    bed.store.put(key, bytes(content[:100]))
    bed.fails(f"backup list {url}", f"{bed.store.url(key)}: the file has only 100 of")
    bed.store.delete(key)
    bed.fails(bed.create("damaged"), f"{bed.store.url(key)}: the file is missing")


def pruning_frees_space_and_survives_a_kill(bed: Bed) -> None:
    bed.run(bed.create("pruned"))
    url, before = bed.store.url("pruned"), bed.store.objects("pruned/")
    expect(bed.data(f"backup prune {url} --keep 30d")["topics"][0]["records"] == 0, "retention.ms=-1 must keep all")
    prune = f"backup prune {url} --keep 30d --ignore-retention"
    expect(bed.data(prune)["topics"][0]["records"] == RECORDS // 2, "half of the records must expire")
    expect(bed.store.objects("pruned/") == before, "a preview changed the bucket")
    with FaultProxy(bed.store.port) as proxy, bed.running(f"{prune} --execute", bed.store.environment(proxy)):
        wait_until("a rewritten file is being uploaded", lambda: proxy.bytes_up > 1_000_000)
        proxy.failure = Failure.HANG
    bed.run(f"backup verify {url}")
    bed.run(f"{prune} --execute")
    expect(sum(bed.store.objects("pruned/").values()) < 0.51 * sum(before.values()), "no space was freed")
    expect(bed.data(bed.create("pruned"))["topics"][0]["records"] == 0, "a later run added pruned records")
    bed.expect_restores("pruned", bed.values[RECORDS // 2 :])


TESTS = [
    later_runs_add_only_new_records,
    wrong_keys_and_a_missing_bucket_are_named,
    an_aws_profile_supplies_the_keys_and_the_endpoint,
    a_damaged_or_missing_object_is_named,
    a_killed_run_resumes_at_its_checkpoint,
    a_live_writer_keeps_create_and_prune_out,
    a_paused_writer_is_replaced_and_changes_nothing,
    a_store_that_hangs_or_loses_responses_leaves_a_resumable_backup,
    pruning_frees_space_and_survives_a_kill,
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", required=True, metavar="BIN")
    parser.add_argument("-k", default="", metavar="WORD", help="run only the tests whose names contain this")
    options = parser.parse_args()
    logbus, tests = os.path.abspath(options.logbus), [test for test in TESTS if options.k in test.__name__]
    if not tests:
        parser.error(f"no test's name contains {options.k}")
    failures = 0
    with tempfile.TemporaryDirectory() as home, SeaweedFS() as store, LogbusCluster(logbus, nodes=1) as cluster:
        bed = Bed(logbus, cluster.nodes[1].address, store, Path(home))
        for test in tests:
            try:
                test(bed)
                print(f"ok    {test.__name__}", flush=True)
            except AssertionError as error:
                failures += 1
                print(f"FAIL  {test.__name__}: {error}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
