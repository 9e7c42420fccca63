package klog.broker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * A running Kafka-compatible cluster on free ports. It is removed by {@link #close}, or when the JVM ends in any way.
 *
 * <p>Get one from {@link KlogTest} or {@link #builder}. Methods throw {@link KlogException} if klog fails. Details that do not apply to
 * the cluster are null.
 */
public final class Klog implements AutoCloseable {
    private static final byte[] NO_INPUT = {};
    private static final Pattern WARNING_LINE = Pattern.compile("^(\\S+: )?\\S+ +(WARN|ERROR) ");
    private static final int WARNINGS_MAX = 50;

    private final Command holder;
    private final Map<String, Object> details;

    private Klog(List<String> args) {
        holder = new Command(args, Map.of());
        String line = holder.stdout.firstLine();
        details = Json.parse(line.isEmpty() ? holder.finish(NO_INPUT, "cannot start the cluster") : line);
        List<String> warnings = Json.cast(details.getOrDefault("warnings", List.of()));
        for (String warning : warnings) System.err.println("klog: " + warning);
    }

    public static Builder builder() {
        return new Builder();
    }

    /** The options of a cluster. */
    public static final class Builder {
        private final List<String> args = new ArrayList<>(List.of("cluster", "run", "--hold"));

        private Builder() {}

        /** Sets the number of nodes, which defaults to 1. */
        public Builder nodes(int count) {
            return args("--nodes=" + count);
        }

        /** Sets a broker config. */
        public Builder config(String key, Object value) {
            return args("--set=" + key + "=" + value);
        }

        /** Creates topics, each given as {@code NAME[:PARTITIONS[:REPLICAS]]}. */
        public Builder topics(String... topics) {
            for (String topic : topics) args("--topic=" + topic);
            return this;
        }

        /** Also runs a schema registry. */
        public Builder registry() {
            return args("--with=registry");
        }

        /** Requires TLS, with a generated CA. */
        public Builder tls() {
            return args("--tls");
        }

        /** Requires a mechanism such as SCRAM-SHA-512, with a generated user. */
        public Builder sasl(String mechanism) {
            return args("--sasl=" + mechanism);
        }

        /** Reads a cluster.yaml. */
        public Builder file(Path path) {
            return args("--file=" + path);
        }

        /** Sets the port of the first node. The others count up. The default is free ports. */
        public Builder port(int port) {
            return args("--port=" + port);
        }

        /** Sets the id of the first node, which defaults to 1. The others count up. */
        public Builder firstNodeId(int id) {
            return args("--first-node-id=" + id);
        }

        /** Passes other flags of {@code klog cluster run}. */
        public Builder args(String... flags) {
            args.addAll(List.of(flags));
            return this;
        }

        /** Starts the cluster and waits until it accepts writes. */
        public Klog start() {
            return new Klog(args);
        }
    }

    /** Returns the value for bootstrap.servers. */
    public String brokers() {
        return detail("brokers");
    }

    /** Returns a new, modifiable config for Kafka's Java clients, including TLS, SASL and the registry. */
    public Map<String, Object> clientProperties() {
        return new HashMap<>(this.<Map<String, Object>>detail("java_properties"));
    }

    /** Returns the variables that {@code klog cluster run} exports, for an application that the test starts. */
    public Map<String, String> env() {
        return Map.copyOf(detail("env"));
    }

    public String directory() {
        return detail("directory");
    }

    public String securityProtocol() {
        return detail("security_protocol");
    }

    public String caFile() {
        return detail("ca_file");
    }

    public String saslMechanism() {
        return detail("sasl_mechanism");
    }

    public String username() {
        return detail("username");
    }

    public String password() {
        return detail("password");
    }

    public String registryUrl() {
        return detail("registry_url");
    }

    public String tokenUrl() {
        return detail("token_url");
    }

    /** Removes the cluster. Throws if a node or service crashed on its own. */
    @Override
    public void close() {
        holder.finish(NO_INPUT, "the cluster failed");
    }

    /** Runs a klog subcommand against this cluster and returns its stdout. */
    public String run(String... args) {
        return runWithInput("", args);
    }

    /** Like {@link #run}, with input for the subcommand's stdin. */
    public String runWithInput(String input, String... args) {
        String what = "klog " + String.join(" ", List.of(args).subList(0, Math.min(2, args.length))) + " failed";
        // With --quiet, stderr has only warnings and errors.
        Command command = new Command(List.of(words("--quiet", args)), detail("cli_env"));
        String stdout = command.finish(input.getBytes(UTF_8), what);
        System.err.print(command.stderr.text());
        return stdout;
    }

    /** Returns the latest warnings and errors in the logs of the nodes and services. A removed cluster has none. */
    public String brokerWarnings() {
        String logs;
        try {
            logs = run("cluster", "logs");
        } catch (KlogException removed) {
            return "";
        }
        // The timestamp follows the name of the node.
        Comparator<String> byTime = Comparator.comparing(line -> line.replaceFirst("^\\S+: ", ""));
        List<String> lines = logs.lines().filter(WARNING_LINE.asPredicate()).sorted(byTime).collect(Collectors.toList());
        return String.join("\n", lines.subList(Math.max(0, lines.size() - WARNINGS_MAX), lines.size()));
    }

    /** Runs {@code klog cluster fault add} and returns the id: {@code addFault("--api=Produce", "--drop-response", "--times=1")}. */
    public long addFault(String... flags) {
        return Json.<Map<String, Long>>parse(run(words("cluster fault add --json", flags))).get("id");
    }

    /** Returns the faults with their hit counts. */
    public List<Map<String, Object>> faults() {
        return Json.<Map<String, List<Map<String, Object>>>>parse(run("cluster", "fault", "list", "--json")).get("faults");
    }

    public void removeFault(long id) {
        run("cluster", "fault", "remove", Long.toString(id));
    }

    public void clearFaults() {
        run("cluster", "fault", "clear");
    }

    /** The code to trace. */
    @FunctionalInterface
    public interface Body<E extends Throwable> {
        void run() throws E;
    }

    /** Returns the requests that the cluster handled while {@code body} ran. The filters are flags of {@code klog cluster trace}. */
    public <E extends Throwable> List<Map<String, Object>> trace(Body<E> body, String... filters) throws E {
        Command tracer = new Command(List.of(words("cluster trace --json", filters)), detail("cli_env"));
        if (tracer.stderr.firstLine().startsWith("klog: tracing")) {
            try {
                body.run();
            } finally {
                tracer.terminate();
            }
        }
        String lines = tracer.finish(NO_INPUT, "klog cluster trace failed");
        String notes = tracer.stderr.text();
        if (notes.contains("klog: lost ")) throw new KlogException("the trace is incomplete: use a narrower filter\n" + notes, null);
        return lines.lines().map(Json::<Map<String, Object>>parse).collect(Collectors.toList());
    }

    /**
     * Waits until the group has committed all existing records. The flags are those of {@code klog group wait}, such as --members=2.
     * With --ready, it waits instead until each member has a position, so that the group cannot miss a later record.
     */
    public void waitForGroup(String group, String... flags) {
        run(words("group wait", flags, "--", group));
    }

    /** Waits until the topic has at least this many committed records. The flags are those of {@code klog topic wait}. */
    public void waitForTopic(String topic, long records, String... flags) {
        run(words("topic wait", flags, "--records=" + records, "--", topic));
    }

    /** Saves the cluster's state, replacing any snapshot of that name. */
    public void saveSnapshot(String name) {
        run("cluster", "snapshot", "save", "-y", "--", name);
    }

    public void restoreSnapshot(String name) {
        run("cluster", "snapshot", "restore", "-y", "--", name);
    }

    /** Empties the cluster, then creates its initial topics and seed records again. The addresses stay the same. */
    public void reset() {
        run("cluster", "reset", "-y");
    }

    /**
     * Deletes only the records and loads the seed records again, so that clients can stay open. The flags are those of
     * {@code klog cluster reset}, such as {@code "--timeout=30s"}.
     */
    public void resetKeepingTopics(String... flags) {
        run(words("cluster reset -y --keep-topics", flags));
    }

    /** Compacts the topic now. */
    public void compact(String topic) {
        run("topic", "compact", "--", topic);
    }

    /** Applies the topic's retention now. */
    public void expire(String topic) {
        run("topic", "expire", "--", topic);
    }

    private <T> T detail(String key) {
        return Json.cast(details.get(key));
    }

    private static String[] words(String subcommand, String[] flags, String... rest) {
        return Stream.of(subcommand.split(" "), flags, rest).flatMap(Arrays::stream).toArray(String[]::new);
    }
}
