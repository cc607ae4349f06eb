"""Runs SeaweedFS on loopback as an S3 store for tests. Installs it from conda-forge into `.cache/` on first use.

with SeaweedFS() as store, FaultProxy(store.port) as proxy:
    subprocess.run(["logbus", "backup", "list", store.url("backups")], env=os.environ | store.environment(proxy))
    with proxy.failing(Failure.HANG):
        ...
    print(store.objects("backups/"))
"""

import fcntl
import hashlib
import hmac
import http.client
import json
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Self
from urllib.parse import quote
from xml.etree import ElementTree

from .errors import LaunchError
from .fault_proxy import FaultProxy
from .node import Server
from .paths import CACHE
from .processes import Processes, free_port

VERSION = "4.18"
ACCESS_KEY_ID, SECRET_ACCESS_KEY, REGION = "logbus-test", "logbus-test-secret", "us-east-1"
REQUEST_TIMEOUT_S = 60


def install() -> Path:
    """Returns the path of `weed`, and installs it if it is missing."""
    prefix = CACHE / f"seaweedfs-{VERSION}"
    marker = prefix / "complete"
    CACHE.mkdir(exist_ok=True)
    with open(f"{prefix}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not marker.exists():
            installer = shutil.which("micromamba") or shutil.which("mamba") or shutil.which("conda")
            if installer is None:
                raise LaunchError("cannot install SeaweedFS from conda-forge: install micromamba, mamba or conda")
            shutil.rmtree(prefix, ignore_errors=True)
            command = [installer, "create", "-q", "-y", "-p", str(prefix), "--override-channels", "-c", "conda-forge"]
            done = subprocess.run([*command, f"seaweedfs={VERSION}"], capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise LaunchError(f"cannot install SeaweedFS {VERSION}:\n{done.stdout}{done.stderr}")
            marker.touch()
    return prefix / "bin/weed"


class SeaweedFS(Server):
    """An S3 store with one empty bucket. Entering it starts it, and leaving it kills it.

    The files are in `home`/seaweedfs, or else in a temporary directory that is removed at the end.
    """

    def __init__(self, home: Path | None = None, bucket: str = "logbus") -> None:
        self._weed = install()
        self._temporary = home is None
        super().__init__("seaweedfs", (home or Path(tempfile.mkdtemp(prefix="seaweedfs-"))).resolve(), Processes())
        self.bucket = bucket
        self._ports = {"s3.port": self.port, "s3.port.grpc": free_port()}
        for part in ("master", "volume", "filer"):
            self._ports |= {f"{part}.port": free_port(), f"{part}.port.grpc": free_port()}

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        """Starts the store, and waits until its bucket accepts writes."""
        self.data_dir.mkdir(exist_ok=True)
        identities = self.home / "s3.json"
        keys = {"accessKey": ACCESS_KEY_ID, "secretKey": SECRET_ACCESS_KEY}
        identity = {"name": "tests", "credentials": [keys], "actions": ["Admin", "Read", "Write", "List"]}
        identities.write_text(json.dumps({"identities": [identity]}))
        options = self._ports | {
            "dir": self.data_dir,
            # By default, SeaweedFS listens on the machine's external address.
            "ip": "127.0.0.1",
            "ip.bind": "127.0.0.1",
            "master.telemetry": "false",
            "master.volumeSizeLimitMB": 1024,
            "volume.max": 200,
            "s3.config": identities,
            "s3.port.iceberg": 0,
        }
        flags = [f"-{name}={value}" for name, value in options.items()]
        self._launch([str(self._weed), "-logtostderr", "server", "-s3", *flags])
        self.wait_until_ready()

    def check_ready(self) -> None:
        try:
            self._create_bucket()
        except LaunchError as error:
            raise ConnectionError(error) from None

    def close(self) -> None:
        self._processes.close()
        # SeaweedFS creates a Unix socket for most ports, and removes it only in a clean shutdown, which takes 10 s.
        for port in self._ports.values():
            for leftover in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                leftover.unlink(missing_ok=True)
        if self._temporary:
            shutil.rmtree(self.home.parent, ignore_errors=True)

    def url(self, prefix: str) -> str:
        return f"s3://{self.bucket}/{prefix}"

    def endpoint(self, proxy: FaultProxy | None = None) -> str:
        return f"http://{(proxy or self).address}"

    def environment(self, proxy: FaultProxy | None = None) -> dict[str, str]:
        """Returns the variables with which logbus's tools reach the store, directly or through `proxy`."""
        return {
            "AWS_ENDPOINT": self.endpoint(proxy),
            "AWS_ALLOW_HTTP": "true",
            "AWS_REGION": REGION,
            "AWS_ACCESS_KEY_ID": ACCESS_KEY_ID,
            "AWS_SECRET_ACCESS_KEY": SECRET_ACCESS_KEY,
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def broker_configs(self, prefix: str, proxy: FaultProxy | None = None) -> dict[str, str]:
        """Returns the configs with which a logbus broker tiers into `prefix`, directly or through `proxy`."""
        return {
            "remote.log.storage.system.enable": "true",
            "logbus.remote.storage.url": self.url(prefix),
            "logbus.remote.storage.endpoint": self.endpoint(proxy),
            "logbus.remote.storage.region": REGION,
            "logbus.remote.storage.access.key.id": ACCESS_KEY_ID,
            "logbus.remote.storage.secret.access.key": SECRET_ACCESS_KEY,
        }

    def get(self, key: str) -> bytes:
        return self._call("GET", key)

    def put(self, key: str, content: bytes) -> None:
        self._call("PUT", key, body=content)

    def delete(self, key: str) -> None:
        self._call("DELETE", key)

    def objects(self, prefix: str = "") -> dict[str, int]:
        """Returns the size of each object whose key starts with `prefix`."""
        sizes: dict[str, int] = {}
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self._call("GET", "", query))
            for entry in page.iterfind("{*}Contents"):
                sizes[entry.findtext("{*}Key", "")] = int(entry.findtext("{*}Size", ""))
            if page.findtext("{*}IsTruncated") != "true":
                return sizes
            query["continuation-token"] = page.findtext("{*}NextContinuationToken", "")

    def unfinished_uploads(self) -> list[str]:
        """Returns the keys of the multipart uploads that were neither completed nor aborted."""
        page = ElementTree.fromstring(self._call("GET", "", {"uploads": ""}))
        return [upload.findtext("{*}Key", "") for upload in page.iterfind("{*}Upload")]

    @contextmanager
    def request(
        self, method: str, key: str, query: Mapping[str, str] | None = None, body: bytes = b"", part: str = ""
    ) -> Iterator[http.client.HTTPResponse]:
        """Sends a signed request for an object, or for the bucket if `key` is empty. Fails unless it succeeds.

        `part` is a range of bytes, as FIRST-LAST."""
        path = quote(f"/{self.bucket}/{key}" if key else f"/{self.bucket}")
        parameters = "&".join(f"{name}={quote(value, safe='')}" for name, value in sorted((query or {}).items()))
        with closing(http.client.HTTPConnection(self.address, timeout=REQUEST_TIMEOUT_S)) as connection:
            headers = signed_headers(method, self.address, path, parameters)
            if part:
                headers["Range"] = f"bytes={part}"
            connection.request(method, f"{path}?{parameters}" if parameters else path, body, headers)
            response = connection.getresponse()
            if response.status >= 300:
                raise LaunchError(f"{method} {path} returned {response.status}: {response.read()!r}")
            yield response

    def _call(self, method: str, key: str, query: Mapping[str, str] | None = None, body: bytes = b"") -> bytes:
        with self.request(method, key, query, body) as response:
            return response.read()

    def _create_bucket(self) -> None:
        try:
            self._call("HEAD", "")
        except LaunchError:
            self._call("PUT", "")
        # The first write succeeds only when the volume server has registered.
        self.put("ready", bytes(4096))
        self.delete("ready")


def signed_headers(method: str, host: str, path: str, query: str) -> dict[str, str]:
    """Returns the headers of a request with AWS Signature Version 4 and an unsigned payload."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"host": host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
    names = ";".join(headers)
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    canonical = f"{method}\n{path}\n{query}\n{lines}\n{names}\nUNSIGNED-PAYLOAD"
    scope = f"{now[:8]}/{REGION}/s3/aws4_request"
    text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    digest = f"AWS4{SECRET_ACCESS_KEY}".encode()
    for part in [*scope.split("/"), text]:
        digest = hmac.digest(digest, part.encode(), "sha256")
    fields = f"Credential={ACCESS_KEY_ID}/{scope}, SignedHeaders={names}, Signature={digest.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {fields}"}
