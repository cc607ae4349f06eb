import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Utils;

/**
 * Produces to a topic and consumes from it for a while, then prints its counts as JSON. The group has the topic's name.
 *
 * usage: SteadyClient BOOTSTRAP PROPERTIES TOPIC SECONDS
 */
public class SteadyClient {
    public static void main(String[] args) throws Exception {
        Properties config = Utils.loadProps(args[1]);
        String topic = args[2];
        config.putAll(Map.of("bootstrap.servers", args[0], "group.id", topic, "auto.offset.reset", "earliest"));
        String result;
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            var received = new HashSet<String>();
            long end = System.nanoTime() + Duration.ofSeconds(Long.parseLong(args[3])).toNanos();
            int sent = 0;
            while (System.nanoTime() < end || received.size() < sent) {
                if (System.nanoTime() < end) {
                    String value = Integer.toString(sent++);
                    producer.send(new ProducerRecord<>(topic, value, value)).get();
                }
                Thread.sleep(200);
                consumer.poll(Duration.ofMillis(50)).forEach(record -> received.add(record.value()));
            }
            long reauthentications = reauthentications(producer.metrics()) + reauthentications(consumer.metrics());
            result = "{\"sent\": %d, \"received\": %d, \"reauthentications\": %d}"
                    .formatted(sent, received.size(), reauthentications);
        }
        System.out.println(result);
    }

    private static long reauthentications(Map<MetricName, ? extends Metric> metrics) {
        return metrics.values().stream()
                .filter(metric -> metric.metricName().name().equals("successful-reauthentication-total"))
                .mapToLong(metric -> ((Double) metric.metricValue()).longValue())
                .sum();
    }
}
