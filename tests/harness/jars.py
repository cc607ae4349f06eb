"""Fetches the jars of a Kafka release from Maven into `.cache/`."""

import fcntl
import hashlib
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from .errors import LaunchError
from .paths import CACHE, KAFKA_JARS

# The release that `make setup` installs.
LATEST_RELEASE = "4.4.0"

# The jars with LocalTieredStorage. A jar is `GROUP:ARTIFACT:VERSION[:CLASSIFIER]`, where `{}` is the Kafka release.
TIERED_STORAGE_JARS = ("org.apache.kafka:kafka-storage:{}:test", "org.apache.kafka:kafka-clients:{}:test")

SERVER_JARS = ("org.apache.kafka:kafka_2.13:{}", "org.apache.kafka:kafka-tools:{}")
# Kafka's POMs leave the logging backend to the distribution.
LOG4J_1_JARS = ("org.slf4j:slf4j-api:1.7.36", "org.slf4j:slf4j-reload4j:1.7.36")
LOG4J_2_JARS = tuple(f"org.apache.logging.log4j:log4j-{part}:2.26.1" for part in ("api", "core", "slf4j-impl"))
# Other logging backends, and a 60 MB library that only Kafka Streams uses.
EXCLUDED_ARTIFACTS = "slf4j-log4j12,logback-classic,logback-core,rocksdbjni"
# Kafka's tools depend on Connect and its web server, but the harness runs none that needs them.
CONNECT_ARTIFACTS = ("connect-api", "connect-json", "connect-runtime", "connect-transforms")


@dataclass(frozen=True)
class Release:
    """An Apache Kafka release, such as `Release("3.9.1")`."""

    version: str

    def at_least(self, version: str) -> bool:
        return numbers(self.version) >= numbers(version)

    def class_path(self, extra_jars: Sequence[str] = ()) -> str:
        """Returns the class path of the broker and the tools, and fetches the jars that are missing."""
        directories = [self.libs()]
        if extra_jars:
            jars = [jar.format(self.version) for jar in extra_jars]
            digest = hashlib.sha256(" ".join(jars).encode()).hexdigest()[:8]
            directories.append(fetch(CACHE / f"kafka-{self.version}-extra-{digest}", jars, transitive=False))
        return ":".join(f"{directory}/*" for directory in directories)

    def libs(self) -> Path:
        """Returns the directory with the release's jars, and fetches them if they are missing."""
        if (KAFKA_JARS / "complete").exists() and (KAFKA_JARS / f"kafka_2.13-{self.version}.jar").exists():
            return KAFKA_JARS
        jars = SERVER_JARS + (LOG4J_2_JARS if self.at_least("4.0") else LOG4J_1_JARS)
        return fetch(CACHE / f"kafka-{self.version}", [jar.format(self.version) for jar in jars], transitive=True)


def numbers(version: str) -> tuple[int, ...]:
    try:
        return tuple(int(part) for part in version.split("."))
    except ValueError:
        raise LaunchError(f"{version} is not a Kafka release: write it as 3.9.1") from None


def fetch(directory: Path, jars: Sequence[str], transitive: bool) -> Path:
    """Fills `directory` with `jars`, unless it already has exactly those."""
    wanted = "\n".join([*jars, EXCLUDED_ARTIFACTS, ""])
    marker = directory / "complete"
    CACHE.mkdir(exist_ok=True)
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if marker.exists() and marker.read_text() == wanted:
            return directory
        if shutil.which("mvn") is None:
            raise LaunchError(f"cannot fetch {jars[0]}: Maven is not installed")
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            pom, output = Path(scratch, "pom.xml"), Path(scratch, "jars")
            pom.write_text(pom_for(jars, transitive))
            # Without -U, Maven would remember a failed download.
            command = ["mvn", "-q", "-B", "-U", "-f", str(pom), "dependency:copy-dependencies"]
            command += ["-DincludeScope=runtime"]
            command += [f"-DoutputDirectory={output}", f"-DexcludeArtifactIds={EXCLUDED_ARTIFACTS}"]
            maven = subprocess.run(command, capture_output=True, text=True, check=False)
            if maven.returncode != 0:
                raise LaunchError(f"Maven could not fetch {jars[0]}:\n{maven.stdout}{maven.stderr}")
            (output / "complete").write_text(wanted)
            shutil.rmtree(directory, ignore_errors=True)
            output.rename(directory)
    return directory


def pom_for(jars: Sequence[str], transitive: bool) -> str:
    excluded = CONNECT_ARTIFACTS if transitive else ("*",)
    exclusions = "".join(
        f"<exclusion><groupId>*</groupId><artifactId>{name}</artifactId></exclusion>" for name in excluded
    )
    dependencies = ""
    for jar in jars:
        parts = zip(("groupId", "artifactId", "version", "classifier"), jar.split(":"), strict=False)
        coordinates = "".join(f"<{tag}>{value}</{tag}>" for tag, value in parts)
        dependencies += f"<dependency>{coordinates}<exclusions>{exclusions}</exclusions></dependency>"
    return (
        '<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>'
        "<groupId>logbus</groupId><artifactId>kafka-libs</artifactId><version>1</version>"
        f"<dependencies>{dependencies}</dependencies></project>"
    )
