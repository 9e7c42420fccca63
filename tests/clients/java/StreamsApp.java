// StreamsApp BROKER [--rf N]: a Kafka Streams application (3.9 and later) counts words exactly once, loses its state, and counts on from its changelog.
//   javac -cp 'jars/*' -d classes StreamsApp.java && java -cp 'classes:jars/*' StreamsApp 127.0.0.1:9092
// Jars: kafka-streams, and kafka-clients, slf4j and jackson as for JavaClients. The store is in memory.
// Prints PASS/FAIL per check, closes with 'N passed, N failed'; exit code 1 if any failed.
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;

public class StreamsApp {
    interface Body { void run() throws Exception; }
    /** Seconds that anything may take: a machine may be slow, and stand still for a while. */
    static final int PATIENCE = 60;
    static final String app = "streams-" + Integer.toHexString(new Random().nextInt()), in = app + "-in", out = app + "-out";
    static final Map<String, Long> sent = new TreeMap<>();
    static String broker;
    static short rf = 1;
    static int ok, bad;
    static Admin admin;
    static volatile Throwable crash;

    static void eq(Object got, Object want, String what) { if (!Objects.equals(got, want)) throw new AssertionError(what + ": got " + got + " want " + want); }
    static <T> T get(Future<T> f) throws Exception { return f.get(PATIENCE, TimeUnit.SECONDS); }
    static void until(String what, Callable<Boolean> f) throws Exception {
        long end = System.currentTimeMillis() + PATIENCE * 1000; Object last = null;
        while (System.currentTimeMillis() < end) {
            if (crash != null) throw new AssertionError("the application ended: " + crash + ", caused by " + crash.getCause());
            try { if (f.call()) return; } catch (Exception e) { last = e; }
            Thread.sleep(100);
        }
        throw new AssertionError(what + " not met in " + PATIENCE + " s" + (last == null ? "" : "; last " + last));
    }
    static Properties props(Object... kv) {
        Properties p = new Properties(); p.put("bootstrap.servers", broker);
        for (int i = 0; i < kv.length; i += 2) p.put(kv[i], kv[i + 1]);
        return p;
    }
    static List<TopicPartition> partitions(String topic) { return List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1)); }

    /** 100 lines of three words, in a transaction that is aborted and in one that is committed. */
    static void feed() {
        try (var p = new KafkaProducer<>(props("transactional.id", app + "-feed"), new StringSerializer(), new StringSerializer())) {
            p.initTransactions();
            for (boolean commit : new boolean[]{false, true}) {
                p.beginTransaction();
                for (int i = 0; i < 100; i++) {
                    List<String> words = List.of("a" + i % 3, "b" + i % 5, "c" + i % 7);
                    p.send(new ProducerRecord<>(in, i % 2, null, String.join(" ", words)));
                    if (commit) words.forEach(w -> sent.merge(w, 1L, Long::sum));
                }
                p.flush();
                if (commit) p.commitTransaction(); else p.abortTransaction();
            }
        }
    }

    /** Feeds an instance that starts with no state of its own. Each word's counts, those of earlier instances included, must be 1, 2, 3 and so on. */
    static void count() throws Exception {
        feed();
        StreamsBuilder b = new StreamsBuilder();
        b.stream(in, Consumed.with(Serdes.String(), Serdes.String())).flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((k, word) -> word, Grouped.with("words", Serdes.String(), Serdes.String()))
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withCachingDisabled())
            .toStream().to(out, Produced.with(Serdes.String(), Serdes.Long()));
        Path state = Files.createTempDirectory(app);
        // A static member: the next instance takes its place without waiting for a session to end.
        Properties config = props("application.id", app, "group.instance.id", "only", "state.dir", state.toString(), "replication.factor", (int) rf,
            "processing.guarantee", "exactly_once_v2");
        Map<String, List<Long>> got = new TreeMap<>(), want = new TreeMap<>();
        sent.forEach((word, n) -> want.put(word, LongStream.rangeClosed(1, n).boxed().toList()));
        try (var streams = new KafkaStreams(b.build(), config);
             var c = new KafkaConsumer<>(props("isolation.level", "read_committed", "auto.offset.reset", "earliest"), new StringDeserializer(), new LongDeserializer())) {
            streams.setUncaughtExceptionHandler(e -> { crash = e; return StreamThreadExceptionResponse.SHUTDOWN_CLIENT; });
            streams.start();
            c.assign(partitions(out));
            Runnable poll = () -> c.poll(Duration.ofMillis(100)).forEach(r -> got.computeIfAbsent(r.key(), k -> new ArrayList<>()).add(r.value()));
            until("all counts", () -> { poll.run(); return want.keySet().stream().allMatch(w -> got.getOrDefault(w, List.of()).size() >= sent.get(w)); });
            eq(streams.close(Duration.ofSeconds(PATIENCE)), true, "closed");
            var ends = get(admin.listOffsets(partitions(out).stream().collect(Collectors.toMap(p -> p, p -> OffsetSpec.latest()))).all());
            until("the end of the output", () -> { poll.run(); return partitions(out).stream().allMatch(p -> c.position(p) >= ends.get(p).offset()); });
        } finally {
            try (var files = Files.walk(state)) { files.sorted(Comparator.reverseOrder()).forEach(f -> f.toFile().delete()); }
        }
        eq(got.keySet(), want.keySet(), "words");
        for (String word : want.keySet()) eq(got.get(word), want.get(word), "counts of " + word);
    }

    static void check(String title, Body body) {
        long t0 = System.nanoTime();
        FutureTask<Throwable> f = new FutureTask<>(() -> { try { body.run(); return null; } catch (Throwable e) { return e; } });
        new Thread(f).start();
        Throwable e; try { e = f.get(3 * PATIENCE, TimeUnit.SECONDS); } catch (Exception x) { e = new AssertionError("no answer in " + 3 * PATIENCE + " s"); }
        String s = String.format(" (%.1fs)", (System.nanoTime() - t0) / 1e9);
        if (e == null) { ok++; System.out.println("PASS streams: " + title + s); } else { bad++; String m = e.toString().replaceAll("\\s+", " "); System.out.println("FAIL streams: " + title + s + " -- " + m.substring(0, Math.min(300, m.length()))); }
    }

    public static void main(String[] args) throws Exception {
        broker = args[0];
        for (int i = 1; i < args.length; i++) if (args[i].equals("--rf")) rf = Short.parseShort(args[++i]);
        admin = Admin.create(props());
        var build = new Properties();
        build.load(StreamsApp.class.getResourceAsStream("/kafka/kafka-version.properties"));
        System.out.println("broker " + broker + "; kafka-streams " + build.get("version") + ", java " + System.getProperty("java.version"));
        check("word count, exactly once", () -> {
            get(admin.createTopics(List.of(new NewTopic(in, 2, rf), new NewTopic(out, 2, rf))).all());
            count();
        });
        check("state is restored from the changelog", StreamsApp::count);
        System.out.println(ok + " passed, " + bad + " failed");
        System.out.flush();
        Runtime.getRuntime().halt(bad == 0 ? 0 : 1);
    }
}
