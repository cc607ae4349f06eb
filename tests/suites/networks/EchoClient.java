import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * Writes the number of each round to every partition, reads it back in a group, and commits, until it is killed.
 * It exits if a record is lost, duplicated or out of order.
 *
 * usage: EchoClient TOPIC PARTITIONS NAME=VALUE...
 */
public class EchoClient {
    public static void main(String[] args) throws Exception {
        String topic = args[0];
        int partitions = Integer.parseInt(args[1]);
        Properties configs = new Properties();
        for (int i = 2; i < args.length; i++) {
            String[] pair = args[i].split("=", 2);
            configs.put(pair[0], pair[1]);
        }
        var producer = new KafkaProducer<>(configs, new LongSerializer(), new LongSerializer());

        configs.put("group.id", topic);
        configs.put("auto.offset.reset", "earliest");
        configs.put("enable.auto.commit", "false");
        var consumer = new KafkaConsumer<>(configs, new LongDeserializer(), new LongDeserializer());
        consumer.subscribe(List.of(topic));

        for (long round = 0; ; round++) {
            List<Future<RecordMetadata>> sends = new ArrayList<>();
            for (int partition = 0; partition < partitions; partition++) {
                sends.add(producer.send(new ProducerRecord<>(topic, partition, null, round)));
            }
            for (var send : sends) send.get();

            readRound(consumer, round, partitions);
            consumer.commitSync();
            System.out.println("completed round " + round);
        }
    }

    private static void readRound(KafkaConsumer<Long, Long> consumer, long round, int partitions) {
        var read = new HashSet<Integer>();
        while (read.size() < partitions) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                if (record.value() != record.offset()) throw new IllegalStateException("wrong offset: " + record);
                if (record.offset() == round) read.add(record.partition());
            }
        }
    }
}
