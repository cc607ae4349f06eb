import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Loads a cluster with Apache Kafka's Java client. It reads one command per line and prints one line of JSON for each,
 * so that every run of a benchmark uses the same warm JVM.
 *
 * <pre>
 * produce CONFIG TOPIC SIZE RECORDS         as fast as possible
 * latency CONFIG TOPIC SIZE RECORDS RATE    at a fixed rate, with a consumer
 * </pre>
 */
public class LoadClient {
    private final Properties config = new Properties();
    private final String topic;
    private final byte[] value;
    private final int records;
    private final AtomicReference<Exception> failure = new AtomicReference<>();

    private LoadClient(String[] command) throws Exception {
        try (var file = new FileReader(command[1])) {
            config.load(file);
        }
        topic = command[2];
        value = new byte[Integer.parseInt(command[3])];
        records = Integer.parseInt(command[4]);
        new Random(1).nextBytes(value);
    }

    public static void main(String[] args) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] command = line.split("\t");
            var client = new LoadClient(command);
            String report = command[0].equals("produce") ? client.produce() : client.latency(Double.parseDouble(command[5]));
            if (client.failure.get() != null) {
                throw client.failure.get();
            }
            System.out.println(report);
        }
    }

    /** Returns a producer that has authenticated with every leader. Each partition gets one record. */
    private KafkaProducer<byte[], byte[]> connect() throws Exception {
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        for (var partition : producer.partitionsFor(topic)) {
            producer.send(new ProducerRecord<>(topic, partition.partition(), null, value)).get();
        }
        return producer;
    }

    private void check(Exception error) {
        if (error != null) {
            failure.compareAndSet(null, error);
        }
    }

    private String produce() throws Exception {
        try (var producer = connect()) {
            long started = System.nanoTime();
            for (int n = 0; n < records; n++) {
                producer.send(new ProducerRecord<>(topic, value), (metadata, error) -> check(error));
            }
            producer.flush();
            return String.format(Locale.ROOT, "{\"seconds\": %f}", (System.nanoTime() - started) / 1e9);
        }
    }

    /** Latency starts at a record's scheduled send time, so a stall counts for every record that it delays. */
    private String latency(double rate) throws Exception {
        var deserializer = new ByteArrayDeserializer();
        try (var producer = connect(); var consumer = new KafkaConsumer<>(config, deserializer, deserializer)) {
            List<TopicPartition> partitions =
                producer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToEnd(partitions);
            partitions.forEach(consumer::position);
            var received = CompletableFuture.supplyAsync(() -> consume(consumer), task -> new Thread(task).start());
            var acknowledged = new Histogram();
            long started = System.nanoTime();
            for (int n = 0; n < records; n++) {
                long due = started + (long) (n * 1e9 / rate);
                while (System.nanoTime() < due) {
                    // One wake-up per millisecond costs far less CPU time than one per record.
                    LockSupport.parkNanos(1_000_000);
                }
                // The producer copies the value before send() returns.
                ByteBuffer.wrap(value).putLong(due);
                producer.send(new ProducerRecord<>(topic, value), (metadata, error) -> {
                    check(error);
                    acknowledged.add(System.nanoTime() - due);
                });
            }
            producer.flush();
            return "{\"ack\": " + acknowledged.toJson() + ", \"end_to_end\": " + received.get().toJson() + "}";
        }
    }

    private Histogram consume(KafkaConsumer<byte[], byte[]> consumer) {
        var latencies = new Histogram();
        for (int n = 0; n < records && failure.get() == null; ) {
            var batch = consumer.poll(Duration.ofSeconds(1));
            long now = System.nanoTime();
            for (var record : batch) {
                latencies.add(now - ByteBuffer.wrap(record.value()).getLong());
            }
            n += batch.count();
        }
        return latencies;
    }

    /** Latencies in steps of 1%. One thread writes it. */
    private static final class Histogram {
        private final long[] counts = new long[3000];
        private long total;

        void add(long nanos) {
            counts[(int) (Math.log(Math.max(nanos, 1)) * 100)]++;
            total++;
        }

        private double millisAt(double quantile) {
            int step = 0;
            for (long below = counts[0]; below < Math.ceil(total * quantile); below += counts[step]) {
                step++;
            }
            return Math.exp((step + 1) / 100.0) / 1e6;
        }

        String toJson() {
            return String.format(Locale.ROOT, "{\"p50_ms\": %f, \"p99_ms\": %f, \"max_ms\": %f}",
                millisAt(0.5), millisAt(0.99), millisAt(1));
        }
    }
}
