"""The commands of the Schema Registry clients, which `scripts/setup/schema-clients` installs."""

from .paths import CACHE, ROOT

SOURCES = ROOT / "tests/harness/clients/schemas"
BUILT = CACHE / "schemas"
SCHEMAS = SOURCES / "flights"
CLIENTS = {
    "confluent": ["env", f"PYTHONPATH={BUILT}/generated", f"{BUILT}/venv/bin/python", f"{SOURCES}/confluent.py"],
    "franz": [f"{BUILT}/franz"],
    "kafkajs": ["env", f"NODE_PATH={BUILT}/node_modules", "node", f"{SOURCES}/node/kafkajs.js"],
}
