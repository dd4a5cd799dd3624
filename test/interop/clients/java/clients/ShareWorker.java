import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Runs two share consumers per group until standard input closes, and prints "group event partition offset" lines.
 *
 * <p>Arguments: the bootstrap servers, the topic, and the groups. A group is named after its acknowledgement mode and
 * acquire mode, as in "explicit-record_limit", with "-renew" if it renews locks. In explicit mode, the value of a
 * record selects its acknowledgement.
 */
public final class ShareWorker implements Runnable {
    private static final int MAX_POLL_RECORDS = 5;
    /** How long after its timestamp a record with the value "outage" fails. */
    private static final long OUTAGE_MILLIS = 30_000;
    private static volatile boolean stopping;

    private final String group;
    private final KafkaShareConsumer<String, String> consumer;
    /** When the consumer first renewed each lock that it still holds, by partition, offset and delivery count. */
    private final Map<List<Object>, Long> renewingSince = new HashMap<>();

    private ShareWorker(String bootstrap, String topic, String group) {
        this.group = group;
        String[] modes = group.split("-");
        Map<String, Object> properties = Map.of("bootstrap.servers", bootstrap, "group.id", group,
            "share.acknowledgement.mode", modes[0], "share.acquire.mode", modes[1],
            "max.poll.records", MAX_POLL_RECORDS, "fetch.max.wait.ms", 100, "enable.metrics.push", false);
        consumer = new KafkaShareConsumer<>(properties, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
    }

    public static void main(String[] args) throws IOException {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        Stream.of(args).skip(2).flatMap(group -> Stream.of(group, group))
            .forEach(group -> new Thread(new ShareWorker(args[0], args[1], group)).start());
        System.in.readAllBytes();
        stopping = true;
    }

    @Override
    public void run() {
        boolean implicit = group.startsWith("implicit");
        if (implicit) {
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error == null) {
                    offsets.forEach((p, accepted) -> accepted.forEach(offset -> print("accept", p.partition(), offset)));
                }
            });
        }
        try (consumer) {
            while (!stopping) {
                ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(200));
                records.forEach(r -> print("deliver", r.partition(), r.offset()));
                if (records.count() > MAX_POLL_RECORDS) {
                    print("exceed-limit", -1, -1);
                }
                if (!implicit && !records.isEmpty()) {
                    acknowledge(records);
                }
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    /**
     * Commits renewals separately. The client completes them only if the last response of a commit is for a renewal,
     * and otherwise never returns records again.
     */
    private void acknowledge(ConsumerRecords<String, String> records) throws InterruptedException {
        Map<ConsumerRecord<String, String>, AcknowledgeType> renewals = new HashMap<>();
        Map<ConsumerRecord<String, String>, AcknowledgeType> others = new HashMap<>();
        for (ConsumerRecord<String, String> r : records) {
            AcknowledgeType type = decide(r);
            (type == AcknowledgeType.RENEW ? renewals : others).put(r, type);
        }
        if (!others.isEmpty()) {
            commit(others);
        }
        if (!renewals.isEmpty()) {
            commit(renewals);
            Thread.sleep(100);
        }
    }

    /** Sends acknowledgements, and prints those that the broker confirms. */
    private void commit(Map<ConsumerRecord<String, String>, AcknowledgeType> types) {
        types.forEach(consumer::acknowledge);
        Map<Integer, Optional<KafkaException>> errors = new HashMap<>();
        consumer.commitSync().forEach((p, error) -> errors.put(p.partition(), error));
        types.forEach((r, type) -> {
            if (Optional.empty().equals(errors.get(r.partition()))) {
                print(type.toString(), r.partition(), r.offset());
            } else {
                renewingSince.remove(lockOf(r));
            }
        });
    }

    private AcknowledgeType decide(ConsumerRecord<String, String> r) {
        return switch (r.value()) {
            case "reject" -> AcknowledgeType.REJECT;
            case "release" -> r.deliveryCount().orElseThrow() == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
            case "outage" -> System.currentTimeMillis() < r.timestamp() + OUTAGE_MILLIS ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
            case "renew" -> group.endsWith("-renew") && !outlastedLock(r) ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT;
            default -> AcknowledgeType.ACCEPT;
        };
    }

    /** Returns whether the lock would have expired without the renewals. */
    private boolean outlastedLock(ConsumerRecord<String, String> r) {
        Duration held = Duration.ofNanos(System.nanoTime() - renewingSince.computeIfAbsent(lockOf(r), lock -> System.nanoTime()));
        return held.toMillis() > consumer.acquisitionLockTimeoutMs().orElseThrow() * 1.25;
    }

    private static List<Object> lockOf(ConsumerRecord<String, String> r) {
        return List.of(r.partition(), r.offset(), r.deliveryCount());
    }

    private void print(String event, int partition, long offset) {
        System.out.println(group + " " + event + " " + partition + " " + offset);
    }
}
