import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import klog.broker.Klog;
import klog.broker.KlogException;
import klog.broker.KlogTest;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The installed jar, with Kafka's Java client. */
@KlogTest(nodes = 3, topics = "orders:4", configs = "auto.create.topics.enable=false")
class FixtureTest {
    static Klog shared;
    static Klog ofOneTest;

    @BeforeAll
    static void rememberTheCluster(Klog klog) {
        shared = klog;
    }

    @AfterAll
    static void theClusterOfATestEndsWithIt() {
        assertFalse(Files.exists(Path.of(ofOneTest.directory())));
    }

    static void roundTrip(Klog klog) throws Exception {
        Map<String, Object> config = klog.clientProperties();
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("orders", "tea")).get();
        }
        config.putAll(Map.of("group.id", "billing", "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            assertEquals("tea", consumer.poll(Duration.ofSeconds(60)).iterator().next().value());
        }
    }

    static void assertFails(String expected, Executable action) {
        String message = assertThrows(KlogException.class, action).getMessage();
        assertTrue(message.contains(expected), message);
    }

    @Test
    void nodesTopicsAndConfigs(Klog klog) throws Exception {
        assertSame(shared, klog);
        assertEquals(3, klog.brokers().split(",").length);
        assertEquals(klog.brokers(), klog.env().get("BOOTSTRAP_SERVERS"));
        roundTrip(klog);
        klog.run("consume", "orders", "-e", "-p", "3");
        assertFails("missing", () -> klog.runWithInput("x\n", "produce", "missing"));
    }

    @Nested
    class Inner {
        @Test
        void sharesTheClusterOfTheOuterClass(Klog klog) {
            assertSame(shared, klog);
        }
    }

    @Test
    @KlogTest(tls = true, sasl = "SCRAM-SHA-512", registry = true)
    void tlsSaslAndRegistry(Klog klog) throws Exception {
        assertNotSame(shared, ofOneTest = klog);
        assertEquals("SASL_SSL", klog.securityProtocol());
        roundTrip(klog);
        assertTrue(klog.run("cluster", "status").contains(klog.registryUrl()));
        klog.run("schema", "list");
    }

    @Test
    void parallelClustersAreIndependent() {
        var starting = CompletableFuture.supplyAsync(Klog.builder()::start);
        try (Klog first = Klog.builder().start(); Klog second = starting.join()) {
            first.runWithInput("first\n", "produce", "orders");
            second.runWithInput("zwölf\n", "produce", "orders");
            first.run("cluster", "kill", "1");
            assertEquals("zwölf\n", second.run("consume", "orders", "-e"));
        }
    }

    @Test
    @KlogTest(firstNodeId = 0)
    void portAndFirstNodeId(Klog klog) {
        klog.run("cluster", "logs", "0");
        String port = klog.brokers().split(":")[1];
        assertFails(port, Klog.builder().port(Integer.parseInt(port))::start);
    }

    @Test
    void startFailureHasKlogsMessage() {
        assertFails("replication factor 3 of topic 'orders' exceeds", Klog.builder().topics("orders:1:3")::start);
    }

    @Test
    @KlogTest(topics = "orders")
    void faultsTraceAndWaiting(Klog klog) throws Exception {
        long id = klog.addFault("--api=Produce", "--error=NOT_ENOUGH_REPLICAS", "--times=1");
        var requests = klog.trace(() -> roundTrip(klog), "--api=Produce");
        assertEquals(List.of("NOT_ENOUGH_REPLICAS", "OK"), requests.stream().map(request -> request.get("result")).toList());
        assertEquals(1L, klog.faults().get(0).get("hits"));
        klog.removeFault(id);
        String escapedInJson = "a\"\\$1\t\u0001";
        klog.addFault("--client-id=" + escapedInJson, "--drop-response");
        assertEquals(escapedInJson, klog.faults().get(0).get("client_id"));
        klog.clearFaults();
        assertEquals(List.of(), klog.faults());
        assertFails("Prodcue", () -> klog.trace(() -> {}, "--api=Prodcue"));
        klog.waitForTopic("orders", 1);
        klog.waitForGroup("billing", "--topic=orders");
        assertFails("orders", () -> klog.waitForTopic("orders", 2, "--timeout=500ms"));
    }

    @Test
    @KlogTest(topics = "orders", configs = "log.cleanup.policy=compact,delete")
    void snapshotsAndLogMaintenance(Klog klog) {
        klog.runWithInput("old\nnew\n", "produce", "orders", "-k", "key");
        klog.saveSnapshot("both");
        klog.compact("orders");
        assertEquals("new\n", klog.run("consume", "orders", "-e"));
        klog.reset();
        assertEquals("", klog.run("consume", "orders", "-e"));
        klog.restoreSnapshot("both");
        assertEquals("old\nnew\n", klog.run("consume", "orders", "-e"));
        klog.run("topic", "config", "set", "orders", "retention.ms=1", "-y");
        klog.expire("orders");
        assertEquals("", klog.run("consume", "orders", "-e"));
    }
}
