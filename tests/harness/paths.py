"""Places in the repository."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# What `make setup` and the suites install.
CACHE = ROOT / ".cache"
KAFKA_JARS = CACHE / "kafka-libs"
# The interpreter that has the Python clients.
PYTHON = CACHE / "venv/bin/python"
# Certificates and stores for 127.0.0.1 and localhost. Their password is `changeit`.
TLS = ROOT / "tests/data/fixtures/tls"
