import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Many small services. Each has a topic, a producer and a consumer group of one member, all with the Java client's
 * defaults. The program reads one command per line and prints one line of JSON for each. The clients of a CONFIG stay
 * connected between commands.
 *
 * <pre>
 * start CONFIG TOPIC...             connects, and sends a record through every partition
 * send  CONFIG SIZE RECORDS RATE    keyed records from random services, at a fixed rate in total
 * stop  CONFIG
 * </pre>
 */
public class Services {
    private static final int MAX_WAIT_MINUTES = 10;

    private final List<String> topics;
    private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    private final List<KafkaConsumer<byte[], byte[]>> consumers = new ArrayList<>();
    private final List<Thread> threads = new ArrayList<>();
    private final Random random = new Random(1);
    private volatile Deliveries deliveries;

    /** The end-to-end latencies of one command's records. */
    private static final class Deliveries {
        private final long[] nanos;
        private final AtomicInteger next = new AtomicInteger();
        private final CountDownLatch missing;

        Deliveries(int records) {
            nanos = new long[records];
            missing = new CountDownLatch(records);
        }

        void add(long latency) {
            nanos[next.getAndIncrement()] = latency;
            missing.countDown();
        }

        String await() throws InterruptedException {
            if (!missing.await(MAX_WAIT_MINUTES, TimeUnit.MINUTES)) {
                throw new IllegalStateException(missing.getCount() + " records did not arrive");
            }
            Arrays.sort(nanos);
            int last = nanos.length - 1;
            return String.format(Locale.ROOT, "{\"p50_ms\": %f, \"p99_ms\": %f, \"max_ms\": %f}",
                nanos[last / 2] / 1e6, nanos[(int) (last * 0.99)] / 1e6, nanos[last] / 1e6);
        }
    }

    private Services(List<String> topics) {
        this.topics = topics;
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> exitOn(error));
        Map<String, Services> byConfig = new HashMap<>();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split("\t");
            String config = words[1];
            System.out.println(switch (words[0]) {
                case "start" -> {
                    byConfig.put(config, new Services(List.of(words).subList(2, words.length)));
                    yield byConfig.get(config).start(config);
                }
                case "send" -> byConfig.get(config)
                    .send(Integer.parseInt(words[2]), Integer.parseInt(words[3]), Double.parseDouble(words[4]));
                case "stop" -> byConfig.remove(config).stop();
                default -> throw new IllegalArgumentException(line);
            });
        }
        System.exit(0);
    }

    private static void exitOn(Throwable error) {
        if (error != null) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private String start(String path) throws Exception {
        var config = new Properties();
        try (var file = new FileReader(path)) {
            config.load(file);
        }
        config.setProperty("auto.offset.reset", "earliest");
        List<Runnable> firstRecords = new ArrayList<>();
        for (String topic : topics) {
            var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
            producers.add(producer);
            for (var partition : producer.partitionsFor(topic)) {
                var record = new ProducerRecord<byte[], byte[]>(topic, partition.partition(), null, new byte[Long.BYTES]);
                firstRecords.add(() -> producer.send(record, (metadata, error) -> exitOn(error)));
            }
        }
        deliveries = new Deliveries(firstRecords.size());
        firstRecords.forEach(Runnable::run);
        for (String topic : topics) {
            config.setProperty("group.id", topic);
            var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.subscribe(List.of(topic));
            consumers.add(consumer);
            threads.add(new Thread(() -> consume(consumer)));
        }
        threads.forEach(Thread::start);
        deliveries.await();
        return "{}";
    }

    private void consume(KafkaConsumer<byte[], byte[]> consumer) {
        try (consumer) {
            while (true) {
                var records = consumer.poll(Duration.ofSeconds(1));
                long now = System.nanoTime();
                records.forEach(record -> deliveries.add(now - ByteBuffer.wrap(record.value()).getLong()));
            }
        } catch (WakeupException stopped) {
            // Sent by stop().
        }
    }

    /** Latency starts at a record's scheduled send time, so a stall counts for every record that it delays. */
    private String send(int size, int records, double rate) throws InterruptedException {
        deliveries = new Deliveries(records);
        byte[] key = new byte[16];
        byte[] value = new byte[size];
        random.nextBytes(value);
        long started = System.nanoTime();
        for (int n = 0; n < records; n++) {
            long due = started + (long) (n * 1e9 / rate);
            for (long wait; (wait = due - System.nanoTime()) > 0; ) {
                // At high rates, one wake-up per millisecond costs far less CPU time than one per record.
                LockSupport.parkNanos(Math.max(wait, 1_000_000));
            }
            int service = random.nextInt(topics.size());
            // The producer copies both before send() returns.
            random.nextBytes(key);
            ByteBuffer.wrap(value).putLong(due);
            var record = new ProducerRecord<>(topics.get(service), key, value);
            producers.get(service).send(record, (metadata, error) -> exitOn(error));
        }
        return deliveries.await();
    }

    private String stop() throws InterruptedException {
        consumers.forEach(KafkaConsumer::wakeup);
        producers.forEach(KafkaProducer::close);
        for (Thread thread : threads) {
            thread.join();
        }
        return "{}";
    }
}
