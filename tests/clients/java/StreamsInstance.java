import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers;

/**
 * A process of a Kafka Streams application with group.protocol=streams and exactly_once_v2. It joins orders with their users' regions,
 * and counts them per region and minute. It closes when its stdin ends.
 */
public final class StreamsInstance implements AutoCloseable {
    static final int PARTITIONS = 4;
    static final int USERS = 24;
    static final int REGIONS = 12;
    static final Duration WINDOW = Duration.ofMinutes(1);
    static final Duration PATIENCE = Duration.ofSeconds(120);

    /** An application id on a cluster. The names of its topics start with the id. */
    record App(String brokers, String id) {
        Properties config(Map<String, ?> more) {
            var config = new Properties();
            config.put("bootstrap.servers", brokers);
            config.putAll(more);
            return config;
        }

        KafkaProducer<String, String> producer() {
            return new KafkaProducer<>(config(Map.of()), new StringSerializer(), new StringSerializer());
        }

        /** Creates the input and output topics. The users are older than any order, so every order finds its region. */
        void create(Admin admin, long timestamp) throws Exception {
            var topics = new ArrayList<NewTopic>();
            for (String name : List.of("-users", "-orders", "-counts")) {
                topics.add(new NewTopic(id + name, PARTITIONS, (short) -1));
            }
            admin.createTopics(topics).all().get();
            try (var producer = producer()) {
                for (int user = 0; user < USERS; user++) {
                    producer.send(new ProducerRecord<>(id + "-users", null, timestamp - 1, "user" + user, region(user))).get();
                }
            }
        }

        ProducerRecord<String, String> order(int number, long timestamp) {
            return new ProducerRecord<>(id + "-orders", null, timestamp, "user" + number % USERS, "order" + number);
        }

        /** Reads the committed counts, whose keys are REGION@WINDOW_START. */
        KafkaConsumer<String, Long> counts() {
            var config = config(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest"));
            var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new LongDeserializer());
            var partitions = new ArrayList<TopicPartition>();
            for (int partition = 0; partition < PARTITIONS; partition++) {
                partitions.add(new TopicPartition(id + "-counts", partition));
            }
            consumer.assign(partitions);
            return consumer;
        }

        Topology topology() {
            var builder = new StreamsBuilder();
            builder.<String, String>stream(id + "-orders")
                .join(builder.<String, String>table(id + "-users", Materialized.as("regions")), (order, region) -> region)
                .groupBy((user, region) -> region, Grouped.as("by-region"))
                .windowedBy(TimeWindows.ofSizeAndGrace(WINDOW, Duration.ofHours(1)))
                .count(Materialized.as("counts"))
                .toStream()
                .map((key, count) -> KeyValue.pair(key.key() + "@" + key.window().start(), count))
                .to(id + "-counts", Produced.with(Serdes.String(), Serdes.Long()));
            return builder.build();
        }
    }

    private final Path state = Files.createTempDirectory("streams");
    private final Process process;
    /** The wall-clock time at which the process called start(). */
    final long startedAt;

    StreamsInstance(App app) throws IOException {
        String java = ProcessHandle.current().info().command().orElseThrow();
        process = new ProcessBuilder(java, "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"),
            "StreamsInstance", app.brokers(), app.id(), state.toString()).redirectError(ProcessBuilder.Redirect.INHERIT).start();
        startedAt = Long.parseLong(process.inputReader().readLine());
    }

    static String region(int order) {
        return "region" + order % USERS % REGIONS;
    }

    /** Calls close() in the process, and waits for its exit. */
    void stop() throws Exception {
        process.getOutputStream().close();
        if (!process.waitFor(PATIENCE.toSeconds(), TimeUnit.SECONDS) || process.exitValue() != 0) {
            throw new AssertionError("an instance did not close cleanly");
        }
    }

    void kill() {
        process.destroyForcibly().onExit().join();
    }

    @Override
    public void close() throws IOException {
        kill();
        try (var files = Files.walk(state)) {
            files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
        }
    }

    public static void main(String[] args) throws IOException {
        var app = new App(args[0], args[1]);
        // Without a cache, each order gives one count.
        var config = app.config(Map.of("application.id", app.id(), "state.dir", args[2], "group.protocol", "streams",
            "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", 0, "dsl.store.suppliers.class", InMemoryDslStoreSuppliers.class,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
        var streams = new KafkaStreams(app.topology(), config);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        System.out.println(System.currentTimeMillis());
        streams.start();
        System.in.readAllBytes();
        System.exit(streams.close(PATIENCE) ? 0 : 1);
    }
}
