import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The keyed load with the Java client at its defaults. For each input line "bootstrap topic rate records", it prints the
 * end-to-end p50 and p99 in milliseconds. One process serves all runs, so that its code stays compiled.
 */
public final class KeyedLoad {
    private final String topic;
    private final List<KafkaProducer<byte[], byte[]>> producers;
    private final KafkaConsumer<byte[], byte[]> consumer;

    public static void main(String[] args) {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> exit(e));
        Map<List<String>, KeyedLoad> loads = new HashMap<>();
        for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
            KeyedLoad load = loads.computeIfAbsent(List.of(in.next(), in.next()), key -> new KeyedLoad(key.get(0), key.get(1)));
            double[] latencies = load.run(in.nextInt(), in.nextInt());
            System.out.println(latencies[latencies.length / 2] + " " + latencies[latencies.length * 99 / 100]);
        }
    }

    private KeyedLoad(String bootstrap, String topic) {
        this.topic = topic;
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        producers = Stream.generate(() -> new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())).limit(4).toList();
        consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        consumer.assignment().forEach(consumer::position); // resolves the end offsets before anything is produced
    }

    /** Returns the sorted latencies, from each record's scheduled send time. */
    private double[] run(int rate, int records) {
        new Thread(() -> produce(rate, records)).start();
        double[] latencies = new double[records];
        for (int received = 0; received < records; ) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                latencies[received++] = (System.nanoTime() - ByteBuffer.wrap(record.value()).getLong()) / 1e6;
            }
        }
        Arrays.sort(latencies);
        return latencies;
    }

    private void produce(int rate, int records) {
        long start = System.nanoTime();
        for (int i = 0; i < records; i++) {
            long due = start + i * 1_000_000_000L / rate;
            while (due - System.nanoTime() > 0) {
                LockSupport.parkNanos(due - System.nanoTime());
            }
            byte[] key = ByteBuffer.allocate(8).putLong(ThreadLocalRandom.current().nextLong()).array();
            byte[] value = ByteBuffer.allocate(1024).putLong(due).array();
            producers.get(i % producers.size()).send(new ProducerRecord<>(topic, key, value), (metadata, e) -> {
                if (e != null) {
                    exit(e);
                }
            });
        }
    }

    private static void exit(Throwable cause) {
        cause.printStackTrace();
        System.exit(1);
    }
}
