// A Spring context with a @KafkaListener that stays open across resets. See ./run.

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import klog.broker.Klog;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;

@EnableKafka
public class SpringListener {
    static final List<String> RECEIVED = new CopyOnWriteArrayList<>();

    @KafkaListener(topics = "orders", groupId = "billing")
    public void bill(String order) {
        RECEIVED.add(order);
    }

    public static void main(String[] args) throws Exception {
        try (var klog = Klog.builder().topics("orders:3").start(); var context = new AnnotationConfigApplicationContext()) {
            var config = klog.clientProperties();
            var containers = new ConcurrentKafkaListenerContainerFactory<String, String>();
            containers.setConsumerFactory(new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer()));
            context.getBeanFactory().registerSingleton("kafkaListenerContainerFactory", containers);
            context.register(SpringListener.class);
            context.refresh();
            var template = new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(config, new StringSerializer(), new StringSerializer()));

            List<String> sent = new ArrayList<>();
            for (int test = 0; test < Integer.parseInt(System.getenv("ROUNDS")); test++) {
                klog.waitForGroup("billing", "--ready");
                klog.resetKeepingTopics();
                for (int partition = 0; partition < 3; partition++) {
                    sent.add(test + "-" + partition);
                    template.send("orders", partition, null, test + "-" + partition).get();
                }
                klog.waitForGroup("billing");
                if (!RECEIVED.stream().sorted().toList().equals(sent.stream().sorted().toList())) {
                    throw new AssertionError("got " + RECEIVED + ", want " + sent);
                }
                sent.add(test + "-late");
                template.send("orders", test % 3, null, test + "-late").get();
            }
        }
    }
}
