import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;

/**
 * A stateful Kafka Streams application with exactly-once semantics. It writes the running count of each word in `lines`
 * to `counts`. It also joins `clicks` with `shows` by key, in a window of five seconds, and writes the result to `joined`.
 * The record values are the timestamps.
 *
 * usage: WordsAndClicks BOOTSTRAP STATE_DIRECTORY TIMEOUT_MS: runs until it is killed
 */
public class WordsAndClicks {
    public static void main(String[] args) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        settings.put("state.dir", args[1]);
        settings.put("application.id", "words-and-clicks");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("commit.interval.ms", "100");
        settings.put("num.stream.threads", "2");
        // Disable the cache, so that every update of a count is emitted.
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("consumer.session.timeout.ms", args[2]);
        settings.put("producer.transaction.timeout.ms", args[2]);
        settings.put("consumer.heartbeat.interval.ms", "1000");
        settings.put("default.timestamp.extractor", ByValue.class);

        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> lines = builder.stream("lines");
        lines.flatMapValues(line -> List.of(line.split(" "))).groupBy((key, word) -> word).count().toStream()
                .mapValues(String::valueOf).to("counts");
        KStream<String, String> shows = builder.stream("shows");
        KStream<String, String> clicks = builder.stream("clicks");
        JoinWindows within = JoinWindows.ofTimeDifferenceAndGrace(Duration.ofSeconds(5), Duration.ofDays(1));
        clicks.join(shows, (click, show) -> click + " " + show, within).to("joined");

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((now, before) -> System.out.println(now));
        streams.start();
    }

    /** Uses a record's value as its timestamp if the value is a number. */
    public static class ByValue implements org.apache.kafka.streams.processor.TimestampExtractor {
        @Override
        public long extract(org.apache.kafka.clients.consumer.ConsumerRecord<Object, Object> record, long partitionTime) {
            String value = String.valueOf(record.value());
            return value.chars().allMatch(Character::isDigit) ? Long.parseLong(value) : record.timestamp();
        }
    }
}
