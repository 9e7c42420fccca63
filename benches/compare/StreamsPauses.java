import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.GroupState;

/**
 * StreamsPauses BROKERS [close|kill]…: runs a new application of {@link StreamsInstance} under 100 orders a second, and prints milliseconds.
 * `start` lasts from start() to the first committed count. For each argument, a second instance joins and then ends in that way. The
 * figure is the longest time for which a region then gets no count.
 */
public final class StreamsPauses {
    private static final Map<String, Long> lastCountAt = new ConcurrentHashMap<>();
    private static final AtomicLong firstCountAt = new AtomicLong();
    private static final AtomicLong longestGap = new AtomicLong();

    public static void main(String[] args) {
        try {
            run(new StreamsInstance.App(args[0], "pauses" + System.currentTimeMillis()), List.of(args).subList(1, args.length));
            System.exit(0);
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void run(StreamsInstance.App app, List<String> ends) throws Exception {
        var admin = Admin.create(app.config(Map.of()));
        app.create(admin, System.currentTimeMillis());
        var producer = app.producer();
        var number = new AtomicInteger();
        Runnable order = () -> producer.send(app.order(number.getAndIncrement(), System.currentTimeMillis()));
        Executors.newSingleThreadScheduledExecutor().scheduleAtFixedRate(order, 0, 10, TimeUnit.MILLISECONDS);
        Thread.ofPlatform().start(() -> watch(app));

        try (var first = new StreamsInstance(app)) {
            awaitFlow(admin, app, 1);
            System.out.println("start " + (firstCountAt.get() - first.startedAt));
            for (String end : ends) {
                try (var second = new StreamsInstance(app)) {
                    awaitFlow(admin, app, 2);
                    // The pause depends on the time until the survivor's next heartbeat.
                    Thread.sleep(ThreadLocalRandom.current().nextInt(5_000));
                    longestGap.set(0);
                    if (end.equals("kill")) {
                        second.kill();
                    } else {
                        second.stop();
                    }
                    awaitFlow(admin, app, 1);
                    System.out.println(end + " " + longestGap.get());
                }
            }
            first.stop();
        }
    }

    private static void watch(StreamsInstance.App app) {
        var consumer = app.counts();
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                long now = System.currentTimeMillis();
                firstCountAt.compareAndSet(0, now);
                Long previous = lastCountAt.put(record.key().split("@")[0], now);
                longestGap.accumulateAndGet(previous == null ? 0 : now - previous, Math::max);
            }
        }
    }

    /** Waits until the group has been stable with so many members, and all regions have had counts, for two seconds. */
    private static void awaitFlow(Admin admin, StreamsInstance.App app, int membersCount) throws Exception {
        long began = System.currentTimeMillis();
        long flowingSince = began;
        while (System.currentTimeMillis() - flowingSince < 2_000) {
            Thread.sleep(250);
            long now = System.currentTimeMillis();
            if (now - began > StreamsInstance.PATIENCE.toMillis()) {
                throw new IllegalStateException("no steady output from " + membersCount + " instances");
            }
            boolean isFlowing = lastCountAt.values().stream().filter(at -> now - at < 1_000).count() == StreamsInstance.REGIONS;
            if (!isFlowing || !isStable(admin, app, membersCount)) {
                flowingSince = now;
            }
        }
    }

    private static boolean isStable(Admin admin, StreamsInstance.App app, int membersCount) throws Exception {
        var group = admin.describeStreamsGroups(List.of(app.id())).all().get().get(app.id());
        return group.groupState() == GroupState.STABLE && group.members().size() == membersCount;
    }
}
