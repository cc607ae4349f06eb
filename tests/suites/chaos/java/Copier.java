import java.io.BufferedWriter;
import java.io.FileWriter;
import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.errors.OutOfOrderSequenceException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The Java client's part of the load of copies.py, and the twin of copier.py, which says how it goes.
 *
 * usage: Copier BOOTSTRAP EVENTS SEED FROM TO NAME LIFE
 */
public class Copier {
    static final long ROOM = 1_000_000_000_000L;
    static BufferedWriter events;
    static String client;

    public static void main(String[] args) throws Exception {
        events = new BufferedWriter(new FileWriter(args[1]), 1 << 16);
        String from = args[3], to = args[4], name = args[5];
        client = name + "." + args[6];
        Random dice = new Random((args[2] + client).hashCode());
        int number = Integer.parseInt(name.substring(name.lastIndexOf('-') + 1));
        long txn = (10_000L * number + Long.parseLong(args[6])) * ROOM, value = txn, seq = 0;
        Properties common = new Properties();
        common.put("bootstrap.servers", args[0]);
        common.put("metadata.max.age.ms", "5000");
        common.put("reconnect.backoff.max.ms", "2000");
        Properties reading = new Properties();
        reading.putAll(common);
        reading.put("group.id", "to-" + to);
        reading.put("isolation.level", "read_committed");
        reading.put("enable.auto.commit", "false");
        reading.put("auto.offset.reset", "earliest");
        reading.put("max.poll.records", "1000");
        reading.put("session.timeout.ms", "10000");
        reading.put("heartbeat.interval.ms", "1000");
        Properties writing = new Properties();
        writing.putAll(common);
        writing.put("transactional.id", name);
        writing.put("transaction.timeout.ms", "20000");
        var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
        var producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer());
        insist(producer::initTransactions);
        consumer.subscribe(List.of(from), new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                partitions.forEach(Copier::begins);
            }

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
        });
        while (true) {
            ConsumerRecords<String, String> polled = consumer.poll(Duration.ofMillis(200));
            if (polled.isEmpty()) continue;
            txn++;
            Map<TopicPartition, OffsetAndMetadata> ends = new HashMap<>();
            Map<TopicPartition, Long> starts = new HashMap<>();
            for (TopicPartition partition : polled.partitions()) {
                StringBuilder seen = new StringBuilder();
                for (var record : polled.records(partition)) {
                    starts.putIfAbsent(partition, record.offset());
                    ends.put(partition, new OffsetAndMetadata(record.offset() + 1));
                    seen.append(seen.isEmpty() ? "[" : ",[").append(record.offset()).append(',').append(number(record.value())).append(']');
                }
                note("poll", "\"consumer\":\"" + client + "\"" + at(partition) + ",\"records\":[" + seen + "],\"txn\":" + txn);
            }
            long firstSeq = seq, firstValue = value;
            for (var record : polled) {
                String where = at(new TopicPartition(to, record.partition()));
                note("send", sent(seq++) + where + ",\"value\":" + ++value + ",\"txn\":" + txn + ",\"copy_of\":" + number(record.value()));
            }
            // Of a program that is killed everything must be told that it may have done.
            flush();
            producer.beginTransaction();
            boolean done = false;
            try {
                for (var record : polled) {
                    producer.send(new ProducerRecord<>(to, record.partition(), null, ++firstValue + ":"), outcome(firstSeq++));
                }
                insist(() -> producer.sendOffsetsToTransaction(ends, consumer.groupMetadata()));
                if (dice.nextInt(10) > 0) {
                    note("commit", ended(txn));
                    flush();
                    insist(producer::commitTransaction);
                    note("committed", ended(txn));
                    done = true;
                }
            } catch (ProducerFencedException | OutOfOrderSequenceException | AuthorizationException forGood) {
                throw forGood;
            } catch (KafkaException refused) {
                // What is left is to abort.
            }
            if (done) continue;
            note("abort", ended(txn));
            insist(producer::abortTransaction);
            note("aborted", ended(txn));
            for (var start : starts.entrySet()) {
                if (!consumer.assignment().contains(start.getKey())) continue;
                begins(start.getKey());
                consumer.seek(start.getKey(), start.getValue());
            }
        }
    }

    /** Notes what becomes of a send's batch. A send without an outcome counts as unknown. */
    static Callback outcome(long seq) {
        Thread sending = Thread.currentThread();
        return (told, error) -> {
            // A fenced producer's send() calls back with the error though it has queued the record, and the batch does so again.
            if (Thread.currentThread() == sending) return;
            if (error == null) note("acked", sent(seq) + ",\"offset\":" + told.offset());
            else note("unknown", sent(seq));
        };
    }

    /** Until it is done, or refused for good. */
    static void insist(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException again) {
                // The same call goes on with what it had begun.
            }
        }
    }

    static void begins(TopicPartition partition) {
        note("assigned", "\"consumer\":\"" + client + "\"" + at(partition));
    }

    static String number(String value) {
        return value.substring(0, value.indexOf(':'));
    }

    static String at(TopicPartition partition) {
        return ",\"topic\":\"" + partition.topic() + "\",\"partition\":" + partition.partition();
    }

    static String sent(long seq) {
        return "\"client\":\"" + client + "\",\"seq\":" + seq;
    }

    static String ended(long txn) {
        return "\"client\":\"" + client + "\",\"txn\":" + txn;
    }

    /** A line: the time in microseconds of this machine's monotonic clock, a tab, and the event. */
    static void note(String event, String fields) {
        synchronized (events) {
            long at = System.nanoTime() / 1000;
            try {
                events.write(at + "\t{\"event\":\"" + event + "\",\"at\":" + at + "," + fields + "}\n");
            } catch (IOException e) {
                throw new IllegalStateException("cannot write the events", e);
            }
        }
    }

    static void flush() throws IOException {
        synchronized (events) {
            events.flush();
        }
    }
}
