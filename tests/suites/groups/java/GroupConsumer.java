import java.io.PrintStream;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.UnknownMemberIdException;
import org.apache.kafka.common.errors.UnreleasedInstanceIdException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java member of a consumer group. consumer_groups.py describes its arguments and events. */
public class GroupConsumer implements ConsumerRebalanceListener {
    static final PrintStream EVENTS = System.out;
    static final int EXIT_UNRELEASED = 75;

    final Map<TopicPartition, OffsetAndMetadata> positions = new HashMap<>();
    final KafkaConsumer<String, String> consumer;

    GroupConsumer(Properties config) {
        consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    public static void main(String[] args) {
        // The client logs to System.out.
        System.setOut(System.err);
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("client.id", "java");
        config.put("group.id", args[1]);
        config.put("group.protocol", args[2]);
        config.put("enable.auto.commit", "false");
        config.put("auto.offset.reset", "earliest");
        config.put("metadata.max.age.ms", "5000");
        if (args[2].equals("classic")) config.put("heartbeat.interval.ms", "500");
        if (!args[4].equals("-")) config.put("group.instance.id", args[4]);
        try {
            new GroupConsumer(config).run(args[3]);
        } catch (RuntimeException e) {
            e.printStackTrace();
            System.exit(e instanceof UnreleasedInstanceIdException ? EXIT_UNRELEASED : 1);
        }
        System.exit(0);
    }

    void run(String subscription) {
        var stdinClosed = Executors.newSingleThreadExecutor().submit(() -> System.in.read());
        if (subscription.startsWith("^")) consumer.subscribe(new SubscriptionPattern(subscription), this);
        else consumer.subscribe(List.of(subscription), this);
        while (!stdinClosed.isDone()) {
            var records = poll();
            for (var record : records) {
                emit("read " + record.topic() + " " + record.partition() + " " + record.offset() + " " + record.key());
                positions.put(new TopicPartition(record.topic(), record.partition()), new OffsetAndMetadata(record.offset() + 1));
            }
            if (!records.isEmpty()) commit();
        }
        consumer.close();
    }

    ConsumerRecords<String, String> poll() {
        try {
            return consumer.poll(Duration.ofMillis(200));
        } catch (UnknownMemberIdException e) {
            // The session expired before the member had fetched its committed offsets. It joins again by itself.
            emit("error " + e.getClass().getSimpleName());
            return ConsumerRecords.empty();
        }
    }

    void commit() {
        if (positions.isEmpty()) return;
        emit("committing");
        try {
            consumer.commitSync(Map.copyOf(positions), Duration.ofSeconds(10));
            emit("committed");
        } catch (CommitFailedException | RebalanceInProgressException | RetriableException e) {
            emit("error " + e.getClass().getSimpleName());
        }
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        changed("assigned", partitions);
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        commit();
        changed("revoked", partitions);
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        changed("lost", partitions);
    }

    void changed(String kind, Collection<TopicPartition> partitions) {
        for (TopicPartition partition : partitions) {
            positions.remove(partition);
            emit(kind + " " + partition.topic() + " " + partition.partition());
        }
    }

    static void emit(String event) {
        EVENTS.println(System.nanoTime() + " " + event);
    }
}
