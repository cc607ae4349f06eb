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
 * A Kafka that is formatted, started and used by each of its clients: it loads the classes that tests need.
 *
 * usage: ShortLife BOOTSTRAP PROPERTIES WORD_OF_THE_STORAGE_TOOL...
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
        // The server's threads would live on.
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
