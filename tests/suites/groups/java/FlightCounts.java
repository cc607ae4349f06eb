import java.io.PrintStream;
import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** An instance of a Streams group. streams_groups.py describes its arguments and events. */
public class FlightCounts {
    static final PrintStream EVENTS = System.out;
    static final String DESTINATION = "\"dest\":\"";

    public static void main(String[] args) throws InterruptedException {
        // The client logs to System.out.
        System.setOut(System.err);
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("application.id", args[1]);
        config.put("state.dir", args[4]);
        config.put("group.protocol", "streams");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("commit.interval.ms", "500");
        config.put("metadata.max.age.ms", "5000");
        config.put("replication.factor", args[5]);
        // Disable the cache, so that every update of a count is emitted.
        config.put("statestore.cache.max.bytes", "0");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);

        AtomicBoolean hasCounted = new AtomicBoolean();
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(args[2])
                .groupBy((key, flight) -> destination(flight), Grouped.as("destinations"))
                .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
                .toStream()
                .peek((destination, count) -> hasCounted.set(true))
                .mapValues(count -> Long.toString(count))
                .to(args[3]);

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            Throwable cause = error.getCause() == null ? error : error.getCause();
            emit("error " + cause.getClass().getSimpleName());
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();

        var stdinClosed = Executors.newSingleThreadExecutor().submit(() -> System.in.read());
        int reported = 0;
        while (!stdinClosed.isDone()) {
            Thread.sleep(200);
            if (hasCounted.getAndSet(false)) emit("counted");
            int standbys = streams.metadataForLocalThreads().stream().mapToInt(thread -> thread.standbyTasks().size()).sum();
            if (standbys != reported) emit("standbys " + standbys);
            reported = standbys;
        }
        System.exit(streams.close(Duration.ofSeconds(60)) ? 0 : 1);
    }

    static String destination(String flight) {
        int start = flight.indexOf(DESTINATION) + DESTINATION.length();
        return flight.substring(start, flight.indexOf('"', start));
    }

    static void emit(String event) {
        EVENTS.println(System.nanoTime() + " " + event);
    }
}
