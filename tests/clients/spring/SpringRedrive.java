// SpringRedrive KLOG BROKER: Spring Kafka dead-letters records, and `klog topic redrive` sends each back once although its runs are killed.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.IntPredicate;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.util.backoff.FixedBackOff;

public class SpringRedrive {
    static final int RECORDS = 900;
    static final int PARTITIONS = 3;
    static final Duration TIMEOUT = Duration.ofSeconds(120);
    /** With the quota of this client id and a small buffer, a run takes many transactions. */
    static final List<String> SLOW = List.of("-X", "client.id=slow", "-X", "buffer.memory=40000", "-X", "batch.size=10000");

    static String klog;
    static String broker;
    static int passed;
    static int failed;

    public static void main(String[] args) throws Exception {
        klog = args[0];
        broker = args[1];
        output("topic", "create", "orders", "-p", "" + PARTITIONS);
        // One partition, so that a dead letter's own partition says nothing about its original one.
        output("topic", "create", "orders-dlt", "-p", "1");
        output("quota", "set", "--client-id", "slow", "producer_byte_rate=40000");
        deadLetterAll();

        String preview = output("topic", "redrive", "orders-dlt", "--dry-run", "--no-headers", "-q");
        check("the preview counts by target and root cause", preview.equals(
            "orders\t450\tjava.lang.IllegalArgumentException\norders\t450\tjava.lang.IllegalStateException\n"), preview);
        String offsets = output("consume", "orders-dlt", "-e", "-s", "headers=auto", "--grep", "k:^7$", "--jq",
            ".headers | map({(.name): .value}) | add"
                + " | [.\"kafka_dlt-original-partition\", .\"kafka_dlt-original-offset\"] | join(\"@\")");
        check("binary headers print in decimal", offsets.equals("1@2\n"), offsets);

        try (Redriven committed = new Redriven("read_committed"); Redriven written = new Redriven("read_uncommitted")) {
            killMidway("one filter", committed, written, id -> id % 2 == 0, "--grep", "h:kafka_dlt-exception-cause-fqcn:IllegalState");
            killMidway("an overlapping filter", committed, written, id -> id % 2 == 0 || id % 3 == 0, "--jq", ".key | tonumber % 3 == 0");
            killMidway("no filter", committed, written, id -> true);

            Process slow = startMidway(committed, written);
            output("topic", "redrive", "orders-dlt", "-y");
            String error = new String(slow.getInputStream().readAllBytes(), UTF_8);
            check("a new run fences an active one", slow.waitFor() == 1 && error.contains("another redrive"), error);

            String again = output("topic", "redrive", "orders-dlt", "-y", "--json");
            check("a run after the last sends nothing", again.contains("\"sent\":0") && again.contains("\"already_sent\":900"), again);
            committed.readToEnd();
            List<Integer> ids = committed.records.stream().map(SpringRedrive::id).sorted().toList();
            check("each record is back once", ids.equals(IntStream.range(0, RECORDS).boxed().toList()), ids.size() + " records");
            List<Integer> changed = committed.records.stream().filter(record -> !isUnchanged(record)).map(SpringRedrive::id).toList();
            check("each is in its original partition, with its bytes and only its own headers", changed.isEmpty(), changed);
            written.readToEnd();
            check("the kills aborted records", written.records.size() > RECORDS, written.records.size());
        }
        System.out.printf("%d passed, %d failed%n", passed, failed);
        System.exit(failed == 0 ? 0 : 1);
    }

    /** The partition is not the key's, and the value and one header are not text. */
    static ProducerRecord<byte[], byte[]> original(int id) {
        byte[] value = new byte[4000];
        new Random(id).nextBytes(value);
        List<Header> headers = List.of(new RecordHeader("trace", Arrays.copyOf(value, 8)), new RecordHeader("trace", (byte[]) null));
        return new ProducerRecord<>("orders", id % PARTITIONS, ("" + id).getBytes(UTF_8), value, headers);
    }

    static int id(ConsumerRecord<byte[], byte[]> record) {
        return Integer.parseInt(new String(record.key(), UTF_8));
    }

    static boolean isUnchanged(ConsumerRecord<byte[], byte[]> record) {
        ProducerRecord<byte[], byte[]> original = original(id(record));
        return record.partition() == original.partition() && Arrays.equals(record.value(), original.value())
            && Arrays.equals(record.headers().toArray(), original.headers().toArray());
    }

    /** Produces the records, and runs a listener that fails on each until Spring has dead-lettered all. */
    static void deadLetterAll() throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", broker, "linger.ms", 0);
        var producers = new DefaultKafkaProducerFactory<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        var template = new KafkaTemplate<>(producers);
        IntStream.range(0, RECORDS).forEach(id -> template.send(original(id)));
        template.flush();

        var recoverer = new DeadLetterPublishingRecoverer(template, (record, error) -> new TopicPartition("orders-dlt", 0));
        var remaining = new CountDownLatch(RECORDS);
        var handler = new DefaultErrorHandler((record, error) -> {
            recoverer.accept(record, error);
            remaining.countDown();
        }, new FixedBackOff(0, 0));
        handler.setSeekAfterError(false);
        var properties = new ContainerProperties("orders");
        properties.setMessageListener((MessageListener<byte[], byte[]>) record -> {
            throw id(record) % 2 == 0 ? new IllegalStateException("no stock") : new IllegalArgumentException("no price");
        });
        config = Map.of("bootstrap.servers", broker, "group.id", "billing", "auto.offset.reset", "earliest");
        var consumers = new DefaultKafkaConsumerFactory<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var container = new KafkaMessageListenerContainer<>(consumers, properties);
        container.setCommonErrorHandler(handler);
        container.start();
        check("Spring dead-letters all records", remaining.await(TIMEOUT.toSeconds(), TimeUnit.SECONDS), remaining);
        container.stop();
        producers.destroy();
    }

    /** `allowed` holds the ids that this filter and the earlier ones select. */
    static void killMidway(String name, Redriven committed, Redriven written, IntPredicate allowed, String... filter) throws Exception {
        int status = startMidway(committed, written, filter).destroyForcibly().waitFor();
        committed.readToEnd();
        List<Integer> ids = committed.records.stream().map(SpringRedrive::id).toList();
        boolean isValid = ids.stream().allMatch(allowed::test) && ids.stream().distinct().count() == ids.size();
        check(name + ": killed midway, with only matching records and none twice", status == 137 && isValid, status + ", " + ids);
    }

    /** Starts a slow run, and returns when it has committed records and written more in its next transaction. */
    static Process startMidway(Redriven committed, Redriven written, String... filter) throws Exception {
        List<String> args = new ArrayList<>(List.of("topic", "redrive", "orders-dlt", "-y"));
        args.addAll(SLOW);
        args.addAll(List.of(filter));
        Process process = command(args).redirectErrorStream(true).start();
        committed.awaitMore(process);
        written.readToEnd();
        written.awaitMore(process);
        return process;
    }

    /** Collects the records that follow the originals. */
    static class Redriven implements AutoCloseable {
        final List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        final KafkaConsumer<byte[], byte[]> consumer;

        Redriven(String isolation) {
            Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", broker, "isolation.level", isolation));
            config.put("fetch.max.wait.ms", 20);
            consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.assign(IntStream.range(0, PARTITIONS).mapToObj(index -> new TopicPartition("orders", index)).toList());
            consumer.assignment().forEach(partition -> consumer.seek(partition, RECORDS / PARTITIONS));
        }

        void awaitMore(Process writer) throws Exception {
            int before = records.size();
            long deadline = System.nanoTime() + TIMEOUT.toNanos();
            while (records.size() == before) {
                if (!writer.isAlive() || System.nanoTime() > deadline) {
                    writer.toHandle().destroyForcibly();
                    throw new AssertionError("the run ended or stalled: " + new String(writer.getInputStream().readAllBytes(), UTF_8));
                }
                consumer.poll(Duration.ofMillis(20)).forEach(records::add);
            }
        }

        void readToEnd() {
            consumer.endOffsets(consumer.assignment()).forEach((partition, end) -> {
                while (consumer.position(partition) < end) {
                    consumer.poll(Duration.ofMillis(20)).forEach(records::add);
                }
            });
        }

        @Override
        public void close() {
            consumer.close();
        }
    }

    static ProcessBuilder command(List<String> args) {
        List<String> command = new ArrayList<>(List.of(klog, "-b", broker));
        command.addAll(args);
        return new ProcessBuilder(command);
    }

    static String output(String... args) throws Exception {
        Process process = command(List.of(args)).redirectError(ProcessBuilder.Redirect.INHERIT).start();
        String output = new String(process.getInputStream().readAllBytes(), UTF_8);
        if (process.waitFor() != 0) {
            throw new AssertionError("klog " + String.join(" ", args) + " failed: " + output);
        }
        return output;
    }

    static void check(String name, boolean isPassed, Object found) {
        System.out.println(isPassed ? "PASS spring: " + name : "FAIL spring: " + name + " -- " + found);
        passed += isPassed ? 1 : 0;
        failed += isPassed ? 0 : 1;
    }
}
