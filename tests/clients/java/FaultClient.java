import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java worker for request_faults.py, which describes its arguments and output. */
public class FaultClient {
    public static void main(String[] args) throws Exception {
        String brokers = args[0], topic = args[1];
        var producers = Map.of("plain", producer(brokers, topic, false), "idempotent", producer(brokers, topic, true));
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "client.id", topic, "group.id", topic,
            "auto.offset.reset", "earliest", "enable.auto.commit", false, "max.poll.records", 1);
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            String result = "";
            try {
                switch (words[0]) {
                    case "consume" -> result = next(consumer);
                    case "commit" -> consumer.commitSync();
                    default -> producers.get(words[0]).send(new ProducerRecord<>(topic, 0, null, words[1])).get();
                }
                System.out.println("ok " + result);
            } catch (Exception error) {
                System.out.println("error " + error);
            }
        }
    }

    static KafkaProducer<String, String> producer(String brokers, String clientId, boolean idempotent) {
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "client.id", clientId, "enable.idempotence", idempotent);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    static String next(KafkaConsumer<String, String> consumer) {
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                return record.value();
            }
        }
    }
}
