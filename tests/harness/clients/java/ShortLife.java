import java.time.Duration;
import java.util.List;
import java.util.Map;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/**
 * Formats and starts Kafka and uses each kind of client once, in order to load the classes that the tests need.
 *
 * usage: ShortLife BOOTSTRAP PROPERTIES STORAGE_TOOL_ARG...
 */
public class ShortLife {
    public static void main(String[] args) throws Exception {
        try {
            kafka.tools.StorageTool.execute(java.util.Arrays.copyOfRange(args, 2, args.length), System.out);
            new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(args[1])), Time.SYSTEM).startup();
            use(Map.of("bootstrap.servers", args[0], "group.id", "readers", "auto.offset.reset", "earliest"));
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
        // Otherwise the server's threads would keep the JVM running.
        System.exit(0);
    }

    private static void use(Map<String, Object> settings) throws Exception {
        Admin.create(settings).createTopics(List.of(new NewTopic("lines", 1, (short) 1))).all().get();
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.send(new ProducerRecord<>("lines", "one")).get();
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("lines"));
        consumer.poll(Duration.ofMinutes(1));
        consumer.commitSync();
    }
}
