"""The commands of the Schema Registry clients, which `scripts/setup/schema-clients` installs."""

from .paths import CACHE, ROOT

SOURCES = ROOT / "tests/harness/clients/schemas"
INSTALLED = CACHE / "schemas"
SCHEMAS = SOURCES / "flights"
CLIENTS = {
    "confluent": ["env", f"PYTHONPATH={INSTALLED}/generated", f"{INSTALLED}/venv/bin/python", f"{SOURCES}/confluent.py"],
    "franz": [f"{INSTALLED}/franz"],
    "kafkajs": ["env", f"NODE_PATH={INSTALLED}/node_modules", "node", f"{SOURCES}/node/kafkajs.js"],
}
