"""Command lines for Kafka's servers and tools, tuned for a fast start on a small machine."""

import zipfile
from pathlib import Path

from .errors import LaunchError
from .jars import Release

CHEAP_JVM = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Djava.net.preferIPv4Stack=true"]

# The class of each tool. Its package depends on the release, because Kafka moved the tools from Scala to Java.
TOOLS = {
    "kafka-acls": "AclCommand",
    "kafka-configs": "ConfigCommand",
    "kafka-console-consumer": "ConsoleConsumer",
    "kafka-console-producer": "ConsoleProducer",
    "kafka-consumer-groups": "ConsumerGroupCommand",
    "kafka-dump-log": "DumpLogSegments",
    "kafka-features": "FeatureCommand",
    "kafka-metadata-quorum": "MetadataQuorumCommand",
    "kafka-reassign-partitions": "ReassignPartitionsCommand",
    "kafka-storage": "StorageTool",
    "kafka-topics": "TopicCommand",
    "kafka-transactions": "TransactionsCommand",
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
    for artifact in ("kafka-tools", "kafka_2.13") if tool in TOOLS else ():
        with zipfile.ZipFile(release.libs() / f"{artifact}-{release.version}.jar") as jar:
            for entry in jar.namelist():
                if entry.endswith(f"/{TOOLS[tool]}.class"):
                    return entry.removesuffix(".class").replace("/", ".")
    raise LaunchError(f"the harness knows no class for {tool} in Kafka {release.version}: pass the class name instead")


def java_executable(release: Release) -> str:
    """Returns a JVM on which a release runs. Before 3.9.1, SASL calls a method that fails from Java 24 on."""
    if release.at_least("3.9.1"):
        return "java"

    installed = sorted(Path("/usr/lib/jvm").glob("*-17-*/bin/java"))
    if not installed:
        raise LaunchError(f"Kafka {release.version} needs Java 17 in /usr/lib/jvm: install openjdk-17-jre-headless")
    return str(installed[0])


def java(release: Release, class_path: str, directory: Path, log_level: str, heap: str) -> list[str]:
    """Returns a command line up to the main class. It logs to stderr, with a config file in `directory`."""
    if release.at_least("4.0"):
        name, template, option = "log4j2", LOG4J_2, "-Dlog4j2.configurationFile="
    else:
        name, template, option = "log4j", LOG4J_1, "-Dlog4j.configuration=file:"
    config = directory / f"{name}-{log_level.lower()}.properties"
    if not config.exists():
        config.write_text(template.format(level=log_level))
    return [java_executable(release), f"-Xmx{heap}", *CHEAP_JVM, f"{option}{config}", "-cp", class_path]
