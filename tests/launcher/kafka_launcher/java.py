"""Command lines for Kafka's servers and tools, tuned for a fast start on a small machine."""

from pathlib import Path

from .errors import LaunchError
from .jars import Release

CHEAP_JVM = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Djava.net.preferIPv4Stack=true"]

# The class of each tool, with the release that introduced that name, newest first. Kafka moved its tools from Scala
# to Java one by one.
TOOLS = {
    "kafka-acls": [("4.0", "org.apache.kafka.tools.AclCommand"), ("0", "kafka.admin.AclCommand")],
    "kafka-configs": [("0", "kafka.admin.ConfigCommand")],
    "kafka-console-consumer": [
        ("3.8", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
        ("0", "kafka.tools.ConsoleConsumer"),
    ],
    "kafka-console-producer": [("4.0", "org.apache.kafka.tools.ConsoleProducer"), ("0", "kafka.tools.ConsoleProducer")],
    "kafka-consumer-groups": [
        ("3.8", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
        ("0", "kafka.admin.ConsumerGroupCommand"),
    ],
    "kafka-dump-log": [("0", "kafka.tools.DumpLogSegments")],
    "kafka-features": [("3.5", "org.apache.kafka.tools.FeatureCommand"), ("0", "kafka.admin.FeatureCommand")],
    "kafka-metadata-quorum": [("3.4", "org.apache.kafka.tools.MetadataQuorumCommand")],
    "kafka-reassign-partitions": [
        ("3.7", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
        ("0", "kafka.admin.ReassignPartitionsCommand"),
    ],
    "kafka-storage": [("0", "kafka.tools.StorageTool")],
    "kafka-topics": [("3.7", "org.apache.kafka.tools.TopicCommand"), ("0", "kafka.admin.TopicCommand")],
    "kafka-transactions": [("3.0", "org.apache.kafka.tools.TransactionsCommand")],
}

LOG4J_1 = """\
log4j.rootLogger={level}, main
log4j.appender.main=org.apache.log4j.ConsoleAppender
log4j.appender.main.Target=System.err
log4j.appender.main.layout=org.apache.log4j.PatternLayout
log4j.appender.main.layout.ConversionPattern=[%d] %p %m (%c)%n
log4j.logger.kafka.authorizer.logger=INFO
"""
LOG4J_2 = """\
rootLogger.level={level}
rootLogger.appenderRef.main.ref=main
appender.main.type=Console
appender.main.name=main
appender.main.target=SYSTEM_ERR
appender.main.layout.type=PatternLayout
appender.main.layout.pattern=[%d] %p %m (%c)%n
logger.authorizer.name=kafka.authorizer.logger
logger.authorizer.level=INFO
"""


def tool_class(release: Release, tool: str) -> str:
    """Returns the class of a tool such as `kafka-topics`. A name with a dot is already a class."""
    if "." in tool:
        return tool
    for since, name in TOOLS.get(tool, []):
        if release.at_least(since):
            return name
    raise LaunchError(f"the launcher knows no class for {tool} in Kafka {release.version}: pass the class name instead")


def java(release: Release, class_path: str, directory: Path, log_level: str, heap: str) -> list[str]:
    """Returns a command line up to the main class. It logs to stderr, with a config file in `directory`."""
    if release.at_least("4.0"):
        name, template, option = "log4j2", LOG4J_2, "-Dlog4j2.configurationFile="
    else:
        name, template, option = "log4j", LOG4J_1, "-Dlog4j.configuration=file:"
    config = directory / f"{name}-{log_level.lower()}.properties"
    if not config.exists():
        config.write_text(template.format(level=log_level))
    return ["java", f"-Xmx{heap}", *CHEAP_JVM, f"{option}{config}", "-cp", class_path]
