// Latency.java BROKER TOPIC WARMUP RECORDS RATE [BYTES] - the load of kafka-producer-perf-test (100 B records, acks=all, linger.ms=0, its pacing), timed in
// nanoseconds. That tool counts whole milliseconds: whatever takes more than a hundredth of one has a 99th percentile of at least 1 there.
// Prints the percentiles 50, 99 and 99.9 in milliseconds, of the records behind the first WARMUP.
// With BYTES, the records have that size and a key, and the maximum is printed too.
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.server.util.ThroughputThrottler;

public class Latency {
    public static void main(String[] words) throws Exception {
        int warmup = Integer.parseInt(words[2]);
        long[] nanos = new long[warmup + Integer.parseInt(words[3])];
        boolean isKeyed = words.length > 5;
        byte[] value = new byte[isKeyed ? Integer.parseInt(words[5]) : 100];
        var failure = new AtomicReference<Exception>();
        Map<String, Object> properties = Map.of("bootstrap.servers", words[0], "acks", "all", "linger.ms", "0");
        try (var producer = new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer())) {
            var pace = new ThroughputThrottler(Double.parseDouble(words[4]), System.currentTimeMillis());
            for (int i = 0; i < nanos.length; i++) {
                int place = i;
                long sentMs = System.currentTimeMillis(), sent = System.nanoTime();
                producer.send(new ProducerRecord<>(words[1], isKeyed ? Integer.toString(i).getBytes() : null, value), (where, error) -> {
                    nanos[place] = System.nanoTime() - sent;
                    failure.compareAndSet(null, error);
                });
                if (pace.shouldThrottle(i, sentMs)) pace.throttle();
            }
        }
        if (failure.get() != null) throw failure.get();
        long[] counted = Arrays.stream(nanos).skip(warmup).sorted().toArray();
        for (double share : new double[] {0.5, 0.99, 0.999}) System.out.println(counted[(int) (share * counted.length)] / 1e6);
        if (isKeyed) System.out.println(counted[counted.length - 1] / 1e6);
    }
}
