package org.apache.kafka.common.utils;

/** Connectors built for Kafka 4.3 get their version from this class, which Kafka 4.4 moved to another package. */
public class AppInfoParser {
    public static String getVersion() {
        return "4.3.1";
    }
}
