import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.function.ToIntFunction;
import java.util.stream.Collectors;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.StreamsGroupDescription;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.tools.StreamsResetter;
import org.apache.kafka.tools.streams.StreamsGroupCommand;

/**
 * StreamsGroups BROKERS TRANSCRIPT [KLOG CLUSTER]: runs two instances of {@link StreamsInstance}, kills one and the group's coordinator,
 * and checks every count. Then it compares what Kafka's tools print with the file TRANSCRIPT.
 *
 * <p>Without KLOG, no broker is killed and TRANSCRIPT is written. Do that only against Apache Kafka.
 */
public final class StreamsGroups {
    private static final int ORDERS = 1200;

    private final StreamsInstance.App app;
    private final Admin admin;
    private final KafkaProducer<String, String> producer;
    private final KafkaConsumer<String, Long> consumer;
    private final long firstTimestamp = System.currentTimeMillis() - Duration.ofMinutes(10).toMillis();
    private final Map<String, Long> sent = new TreeMap<>();
    private final Map<String, List<Long>> received = new TreeMap<>();
    private final StringBuilder transcript = new StringBuilder();
    private int sentCount;
    private int passedCount;

    private StreamsGroups(String brokers) {
        app = new StreamsInstance.App(brokers, "app" + System.currentTimeMillis());
        admin = Admin.create(app.config(Map.of()));
        producer = app.producer();
        consumer = app.counts();
    }

    public static void main(String[] args) {
        var run = new StreamsGroups(args[0]);
        int failedCount = 0;
        try {
            run.check(Path.of(args[1]), List.of(args).subList(2, args.length));
        } catch (Throwable error) {
            System.out.println("FAIL streams-groups: " + error);
            failedCount++;
        }
        System.out.println(run.passedCount + " passed, " + failedCount + " failed");
        System.exit(failedCount);
    }

    private void check(Path recorded, List<String> cluster) throws Exception {
        app.create(admin, firstTimestamp);
        try (var first = new StreamsInstance(app); var second = new StreamsInstance(app)) {
            awaitStable(2);
            send(ORDERS);
            awaitCounts("a join and a windowed count on two instances");

            sendUntilCounting();
            second.kill();
            send(ORDERS);
            awaitStable(1);
            awaitCounts("exact counts after an instance is killed");

            try (var third = new StreamsInstance(app)) {
                awaitStable(2);
                sendUntilCounting();
                if (!cluster.isEmpty()) {
                    String coordinator = describe().coordinator().idString();
                    klog(cluster, "kill", coordinator);
                    send(ORDERS);
                    awaitCounts("exact counts after the coordinator is killed");
                    klog(cluster, "start", coordinator);
                } else {
                    send(ORDERS);
                }
                third.stop();
            }
            awaitStable(1);
            send(ORDERS);
            awaitCounts("exact counts after an instance closes");
            showRunningGroup();
            first.stop();
        }
        var ends = consumer.endOffsets(consumer.assignment());
        await("the end of the output", () -> ends.keySet().stream().allMatch(partition -> consumer.position(partition) >= ends.get(partition)));
        awaitCounts("no count follows the last one");

        resetStoppedGroup();
        if (cluster.isEmpty()) {
            Files.writeString(recorded, transcript);
        }
        expect("Kafka's tools print what they print on Kafka", Files.readString(recorded), transcript.toString());
    }

    private void send(int count) {
        for (int end = sentCount + count; sentCount < end; sentCount++) {
            long timestamp = firstTimestamp + sentCount * 50L;
            long window = timestamp - timestamp % StreamsInstance.WINDOW.toMillis();
            producer.send(app.order(sentCount, timestamp));
            sent.merge(StreamsInstance.region(sentCount) + "@" + window, 1L, Long::sum);
        }
        producer.flush();
    }

    /** Sends orders in steps, so that transactions are open when it returns. */
    private void sendUntilCounting() {
        for (int step = 0; step < 20; step++) {
            send(ORDERS / 20);
            receive(Duration.ofMillis(20));
        }
    }

    private void receive(Duration timeout) {
        consumer.poll(timeout).forEach(record -> received.computeIfAbsent(record.key(), _ -> new ArrayList<>()).add(record.value()));
    }

    private void await(String what, Callable<Boolean> condition) throws Exception {
        var deadline = Instant.now().plus(StreamsInstance.PATIENCE);
        while (!condition.call()) {
            if (Instant.now().isAfter(deadline)) {
                throw new AssertionError("timed out waiting for " + what);
            }
            receive(Duration.ofMillis(100));
        }
    }

    /** Each window's counts must be 1, 2, 3 and so on, up to the number of its orders. */
    private void awaitCounts(String title) throws Exception {
        await(title, () -> received.values().stream().mapToInt(List::size).sum() >= sentCount);
        var expected = new TreeMap<String, List<Long>>();
        sent.forEach((key, count) -> expected.put(key, LongStream.rangeClosed(1, count).boxed().toList()));
        expect(title, expected, received);
    }

    private StreamsGroupDescription describe() throws Exception {
        return admin.describeStreamsGroups(List.of(app.id())).all().get().get(app.id());
    }

    private void awaitStable(int membersCount) throws Exception {
        await(membersCount + " members with tasks", () -> {
            try {
                var group = describe();
                boolean haveTasks = group.members().stream().noneMatch(member -> member.assignment().activeTasks().isEmpty());
                return group.groupState() == GroupState.STABLE && group.members().size() == membersCount && haveTasks;
            } catch (ExecutionException notJoinedYet) {
                return false;
            }
        });
    }

    private void expect(String title, Object expected, Object actual) {
        if (!Objects.equals(expected, actual)) {
            throw new AssertionError(title + ": expected\n" + expected + "\ngot\n" + actual);
        }
        System.out.println("PASS streams-groups: " + title);
        passedCount++;
    }

    private static void klog(List<String> cluster, String action, String node) throws Exception {
        if (new ProcessBuilder(cluster.get(0), "cluster", action, node, "--name", cluster.get(1)).inheritIO().start().waitFor() != 0) {
            throw new AssertionError("klog cluster " + action + " failed");
        }
    }

    private void showRunningGroup() {
        groups("--list --state Stable");
        groups("--describe --group APP --state");
        groups("--describe --group APP --members");
        groups("--describe --group APP --offsets");
        groups("--delete --group APP");
        groups("--reset-offsets --group APP --all-input-topics --to-earliest --execute");
    }

    private void resetStoppedGroup() {
        groups("--reset-offsets --group APP --input-topic APP-orders --shift-by -5 --execute");
        groups("--delete-offsets --group APP --input-topic APP-users");
        tool("kafka-streams-application-reset", new StreamsResetter()::execute, "--application-id APP --input-topics APP-orders");
        groups("--delete --group APP");
        groups("--describe --group APP");
    }

    private void groups(String arguments) {
        tool("kafka-streams-groups", StreamsGroupCommand::execute, arguments);
    }

    /** Adds a tool's output to the transcript, without what varies: ids, addresses, the order of lines and topics, and column widths. */
    private void tool(String name, ToIntFunction<String[]> execute, String arguments) {
        var output = new ByteArrayOutputStream();
        var stdout = System.out;
        var stderr = System.err;
        System.setOut(new PrintStream(output));
        System.setErr(System.out);
        int status;
        try {
            status = execute.applyAsInt(("--bootstrap-server " + app.brokers() + " " + arguments.replace("APP", app.id())).split(" "));
        } finally {
            System.setOut(stdout);
            System.setErr(stderr);
        }
        String text = output.toString().replace(app.id(), "APP")
            .replaceAll("\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}|(?<=\\s)[\\w-]{22}(?=\\s+\\p{XDigit}{8}-)", "ID")
            .replaceAll("[\\w.]+:\\d+ +\\(\\d+\\)", "NODE")
            .replaceAll("(?<=internal topics )\\[|, (?=APP-)|(?<=changelog|repartition)]", "\n")
            // Transaction markers take offsets in this topic.
            .replaceAll("(-repartition +\\d+) +[\\d -]+", "$1");
        String lines = text.lines().filter(line -> !line.isBlank() && !line.startsWith("\t")).map(line -> line.strip().replaceAll("\\s+", " "))
            .sorted().collect(Collectors.joining("\n"));
        transcript.append("$ %s %s\n%s\nexit %d\n\n".formatted(name, arguments, lines, status));
    }
}
