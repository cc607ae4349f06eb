import java.io.PrintWriter;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads a topic from a group's committed offsets to its end, once with each isolation level, and commits nothing.
 *
 * <p>usage: ReadToEnd BOOTSTRAP TOPIC GROUP RESET_POLICY DIRECTORY. The records go to a file named after the level.
 */
public class ReadToEnd {
    public static void main(String[] args) throws Exception {
        for (String isolation : List.of("read_committed", "read_uncommitted")) {
            Map<String, Object> configs = Map.of(
                "bootstrap.servers", args[0],
                "group.id", args[2],
                "auto.offset.reset", args[3],
                "enable.auto.commit", false,
                "isolation.level", isolation);
            try (var consumer = new KafkaConsumer<>(configs, new StringDeserializer(), new StringDeserializer());
                    var out = new PrintWriter(args[4] + "/" + isolation)) {
                var partitions = consumer.partitionsFor(args[1]).stream()
                    .map(info -> new TopicPartition(info.topic(), info.partition()))
                    .toList();
                consumer.assign(partitions);
                var ends = consumer.endOffsets(partitions);
                while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                    for (var r : consumer.poll(Duration.ofMillis(200))) {
                        out.println(r.partition() + "\t" + r.offset() + "\t" + r.timestamp() + "\t" + r.key() + "\t" + r.value());
                    }
                }
            }
        }
    }
}
