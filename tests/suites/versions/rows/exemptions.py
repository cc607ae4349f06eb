"""The commands that do not talk to a Kafka cluster. Each is named, so that a new one needs a decision."""

BY_REASON = {
    "talks only to Kafka Connect's REST API": """
        connect create, connect delete, connect describe, connect list, connect offsets, connect pause, connect plugins,
        connect restart, connect resume, connect stop, connect update, connect validate""",
    "talks only to a Schema Registry": """
        schemas check, schemas compatibility, schemas delete, schemas diff, schemas export, schemas get, schemas import,
        schemas list, schemas mode, schemas register""",
    "reads /metrics of a logbus broker": "metrics get, metrics list, metrics watch",
    "runs or controls logbus processes on this machine": """
        broker, bench null-broker, cluster kill, cluster pause, cluster resume, cluster start, cluster status,
        cluster stop, demo, kafka-server-start, kafka-server-stop""",
    "works on local files": """
        admin create-mcp-token,
        admin explain, backup list, backup prune, backup verify, bench floor, cluster history, completions,
        kafka-metadata, kafka-metadata-shell, kafka-storage, links install, links list, links remove, man,
        metadata shell, profiles create, profiles delete, profiles import, profiles list, profiles set,
        profiles show, profiles use, storage format, storage info, storage random-uuid, storage set-aside""",
    "only lists its subcommands": "runbook",
    "runs on simulated time": "sim, sim check, sim scale",
    "only explains that it needs a JVM": """
        connect-distributed, connect-mirror-maker, connect-plugin-path, connect-standalone, kafka-jmx,
        kafka-mirror-maker, trogdor""",
}

EXEMPTIONS = {name.strip(): reason for reason, names in BY_REASON.items() for name in names.split(",")}
