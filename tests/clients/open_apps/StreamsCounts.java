// StreamsCounts GUARANTEE: a Kafka Streams application with a repartition topic and a state store stays open across resets, and can
// be restarted after one. See ./run.

import java.util.Properties;
import klog.broker.Klog;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.Stores;

public class StreamsCounts {
    public static void main(String[] args) throws Exception {
        int rounds = Integer.parseInt(System.getenv("ROUNDS"));
        try (var klog = Klog.builder().topics("words:2", "counts:1").start();
             var producer = new KafkaProducer<>(klog.clientProperties(), new StringSerializer(), new StringSerializer())) {
            try (var streams = start(klog, args[0])) {
                // The state store is not cleared, so the count continues.
                for (int count = 1; count <= rounds; count++) {
                    check(klog, producer, count);
                    klog.resetKeepingTopics();
                }
                if (!streams.state().isRunningOrRebalancing()) {
                    throw new AssertionError("the application is " + streams.state());
                }
            }

            // A new instance restores its store from the changelog, which is empty.
            try (var streams = start(klog, args[0])) {
                check(klog, producer, 1);
            }
        }
    }

    static void check(Klog klog, KafkaProducer<String, String> producer, int count) throws Exception {
        producer.send(new ProducerRecord<>("words", "tea")).get();
        klog.waitForGroup("counter", "--timeout=60s");
        klog.waitForTopic("counts", 1);
        String output = klog.run("consume", "counts", "-e");
        if (!output.equals("tea=" + count + "\n")) {
            throw new AssertionError("got " + output + ", want tea=" + count);
        }
    }

    static KafkaStreams start(Klog klog, String guarantee) {
        var builder = new StreamsBuilder();
        builder.stream("words", Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
            .toStream()
            .mapValues((word, count) -> word + "=" + count)
            .to("counts", Produced.with(Serdes.String(), Serdes.String()));

        var config = new Properties();
        config.putAll(klog.clientProperties());
        config.put("application.id", "counter");
        // The next instance takes the place of a static member without waiting for its session to end.
        config.put("group.instance.id", "only");
        config.put("processing.guarantee", guarantee);
        config.put("commit.interval.ms", 100);
        var streams = new KafkaStreams(builder.build(), config);
        streams.start();
        return streams;
    }
}
