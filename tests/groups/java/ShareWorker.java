import java.io.PrintStream;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Properties;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java member of a share group. share_groups.py describes its arguments and events. */
public class ShareWorker {
    static final PrintStream EVENTS = System.out;
    final KafkaShareConsumer<String, String> consumer;
    /** The key and delivery count of the record whose lock is being renewed, or null. */
    String held;
    long heldUntil;
    int heldPartition;
    boolean isAcceptingHeld;
    boolean hasOutlivedLock;

    ShareWorker(Properties config) {
        consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    public static void main(String[] args) {
        // The client logs to System.out.
        System.setOut(System.err);
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("client.id", "java");
        config.put("group.id", args[1]);
        config.put("share.acknowledgement.mode", "explicit");
        config.put("metadata.max.age.ms", "5000");
        try {
            new ShareWorker(config).run(args[2]);
        } catch (RuntimeException | InterruptedException e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    void run(String topic) throws InterruptedException {
        var stdinClosed = Executors.newSingleThreadExecutor().submit(() -> System.in.read());
        consumer.subscribe(List.of(topic));
        while (!stdinClosed.isDone()) {
            var records = consumer.poll(Duration.ofMillis(200));
            if (records.isEmpty()) continue;
            for (var record : records) {
                int count = record.deliveryCount().orElseThrow();
                AcknowledgeType action = choose(record, count);
                emit("delivered " + record.partition() + " " + record.offset() + " " + record.key() + " " + count + " "
                        + action.name().toLowerCase(Locale.ROOT));
                consumer.acknowledge(record, action);
            }
            try {
                commit();
            } catch (TimeoutException e) {
                emit("error TimeoutException");
                held = null;
            }
            emit("polled");
            // A poll returns a renewed record at once.
            if (held != null) Thread.sleep(200);
        }
        consumer.close();
    }

    AcknowledgeType choose(ConsumerRecord<String, String> record, int count) {
        int remainder = Integer.parseInt(record.key()) % 97;
        if (remainder == 1) return AcknowledgeType.REJECT;
        if (remainder == 2 || (remainder >= 3 && remainder <= 5 && count == 1)) return AcknowledgeType.RELEASE;
        String delivery = record.key() + "/" + count;
        if (held == null && !hasOutlivedLock) {
            held = delivery;
            heldPartition = record.partition();
            heldUntil = System.nanoTime() + consumer.acquisitionLockTimeoutMs().orElseThrow() * 1_250_000L;
        }
        if (!delivery.equals(held)) return AcknowledgeType.ACCEPT;
        isAcceptingHeld = System.nanoTime() >= heldUntil;
        return isAcceptingHeld ? AcknowledgeType.ACCEPT : AcknowledgeType.RENEW;
    }

    void commit() {
        consumer.commitSync(Duration.ofSeconds(10)).forEach((partition, error) -> {
            emit(error.map(e -> "error " + e.getClass().getSimpleName()).orElse("confirmed " + partition.partition()));
            if (held != null && partition.partition() == heldPartition && (isAcceptingHeld || error.isPresent())) {
                hasOutlivedLock = error.isEmpty();
                held = null;
            }
        });
    }

    static void emit(String event) {
        EVENTS.println(System.nanoTime() + " " + event);
    }
}
