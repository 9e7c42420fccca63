import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java worker for share.py, which describes its arguments and output. */
public class ShareWorker {
    public static void main(String[] args) throws Exception {
        Thread stdin = new Thread(() -> new Scanner(System.in).hasNext());
        stdin.setDaemon(true);
        stdin.start();
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.id", args[2], "share.acknowledgement.mode", "explicit");
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]));
            while (stdin.isAlive()) {
                List<ConsumerRecord<String, String>> completed = new ArrayList<>();
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    String value = record.value();
                    int count = record.deliveryCount().orElseThrow();
                    System.out.println("got " + value + " " + count);
                    Thread.sleep(5);
                    if (value.startsWith("poison") || (value.startsWith("retry") && count == 1)) {
                        consumer.acknowledge(record, AcknowledgeType.RELEASE);
                    } else {
                        consumer.acknowledge(record, value.startsWith("reject") ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                        completed.add(record);
                    }
                }
                consumer.commitSync(Duration.ofSeconds(5)).forEach((partition, error) -> completed.stream()
                    .filter(record -> error.isEmpty() && record.partition() == partition.partition())
                    .forEach(record -> System.out.println("done " + record.value())));
            }
        }
    }
}
