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
import org.apache.kafka.common.errors.UnknownServerException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java member of a share group. share_groups.py describes its arguments and events. */
public class ShareWorker {
    static final PrintStream EVENTS = System.out;
    final KafkaShareConsumer<String, String> consumer;
    /** Whether a record's lock is being renewed, and until when. */
    boolean isHolding;
    Long holdUntil;
    String heldKey;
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
            ConsumerRecord<String, String> held = null;
            var records = consumer.poll(Duration.ofMillis(200));
            for (var record : records) {
                AcknowledgeType action = choose(record);
                if (action == AcknowledgeType.ACCEPT && holds(record)) held = record;
                else acknowledge(record, action);
            }
            if (!records.isEmpty()) commit();
            if (held != null) renew(held);
        }
        consumer.close();
    }

    static AcknowledgeType choose(ConsumerRecord<String, String> record) {
        int remainder = Integer.parseInt(record.key()) % 97;
        boolean isFirstDelivery = record.deliveryCount().orElseThrow() == 1;
        if (remainder == 1) return AcknowledgeType.REJECT;
        if (remainder == 2 || (remainder >= 3 && remainder <= 5 && isFirstDelivery)) return AcknowledgeType.RELEASE;
        return AcknowledgeType.ACCEPT;
    }

    /** Returns whether this is the record to renew. Chooses one until a record has outlived its first lock. */
    boolean holds(ConsumerRecord<String, String> record) {
        if (!isHolding && !hasOutlivedLock) {
            isHolding = true;
            heldKey = record.key();
            holdUntil = null;
        }
        return isHolding && record.key().equals(heldKey);
    }

    /**
     * Renews the lock, or accepts the record when its time is up. This needs a commit of its own: after a commit that
     * went to several brokers, the 4.4 client may never return the renewed record, or any other.
     */
    void renew(ConsumerRecord<String, String> record) throws InterruptedException {
        boolean isDue = holdUntil != null && System.nanoTime() >= holdUntil;
        acknowledge(record, isDue ? AcknowledgeType.ACCEPT : AcknowledgeType.RENEW);
        // The test measures from the first renewal, which a slow commit can delay.
        if (holdUntil == null) holdUntil = System.nanoTime() + consumer.acquisitionLockTimeoutMs().orElseThrow() * 1_250_000L;
        boolean isConfirmed = commit();
        isHolding = isConfirmed && !isDue;
        hasOutlivedLock = isConfirmed && isDue;
        // The next poll returns a renewed record at once.
        Thread.sleep(200);
    }

    void acknowledge(ConsumerRecord<String, String> record, AcknowledgeType action) {
        emit("delivered " + record.partition() + " " + record.offset() + " " + record.key() + " "
                + record.deliveryCount().orElseThrow() + " " + action.name().toLowerCase(Locale.ROOT));
        consumer.acknowledge(record, action);
    }

    /** Returns whether the brokers confirmed all acknowledgements. */
    boolean commit() {
        try {
            var results = consumer.commitSync(Duration.ofSeconds(10));
            results.forEach((partition, error) ->
                    emit(error.map(ShareWorker::failure).orElse("confirmed " + partition.partition())));
            return results.values().stream().allMatch(error -> error.isEmpty());
        } catch (TimeoutException e) {
            emit(failure(e));
            return false;
        } finally {
            emit("polled");
        }
    }

    /**
     * Returns the event for an acknowledgement that was not confirmed. The client itself reports UnknownServerException
     * when the connection breaks (ShareConsumeRequestManager), so the broker may have applied the acknowledgement.
     */
    static String failure(Exception e) {
        boolean isUnknown = e instanceof UnknownServerException || e instanceof TimeoutException;
        return (isUnknown ? "unknown " : "error ") + e.getClass().getSimpleName();
    }

    static void emit(String event) {
        EVENTS.println(System.nanoTime() + " " + event);
    }
}
