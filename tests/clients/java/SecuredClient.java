import java.io.FileInputStream;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** For each properties file, produces and consumes one record, and prints one line: the record's value or the error. */
public class SecuredClient {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Properties properties = new Properties();
            try (var input = new FileInputStream(file)) {
                properties.load(input);
            }
            // Kafka 4 requests tokens only from listed URLs.
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls",
                    properties.getProperty("sasl.oauthbearer.token.endpoint.url", ""));
            try {
                System.out.println(roundTrip(properties));
            } catch (KafkaException | ExecutionException error) {
                StringBuilder causes = new StringBuilder();
                for (Throwable cause = error; cause != null; cause = cause.getCause()) {
                    causes.append(cause).append(' ');
                }
                System.out.println(causes.toString().replace('\n', ' '));
            }
        }
    }

    static String roundTrip(Properties properties) throws Exception {
        var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
        try {
            producer.send(new ProducerRecord<>("java", "delivered")).get();
        } finally {
            producer.close(Duration.ZERO);
        }
        properties.put("group.id", "java");
        properties.put("auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("java"));
            var records = consumer.poll(Duration.ofSeconds(60));
            return records.isEmpty() ? "no record" : records.iterator().next().value();
        }
    }
}
