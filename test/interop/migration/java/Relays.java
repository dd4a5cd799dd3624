import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Copies "to-java" to "to-streams" in transactions. Exactly-once Streams then writes "VALUE COUNT" for each record to
 * "results". Neither handles errors: the process exits. On SIGTERM, both leave their groups, and Streams leaves a
 * backlog. Arguments: bootstrap servers, Streams' group protocol.
 */
public final class Relays {
    private static volatile boolean stopping;

    private Relays() {}

    public static void main(String[] args) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Map<String, Object> common = Map.of("bootstrap.servers", args[0], "enable.metrics.push", false, "auto.offset.reset", "earliest");
        KafkaStreams streams = count(new HashMap<>(common), args[1]);
        CompletableFuture<Void> copied = new CompletableFuture<>();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
            stopping = true;
            copied.join();
        }));
        copy(new HashMap<>(common));
        copied.complete(null);
    }

    private static KafkaStreams count(Map<String, Object> config, String protocol) {
        config.putAll(Map.of(
            "application.id", "streams", "group.protocol", protocol, "processing.guarantee", "exactly_once_v2",
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "statestore.cache.max.bytes", 0));
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("to-streams")
            .groupBy((key, value) -> "all")
            .aggregate(() -> "- 0", (key, value, last) -> value + " " + (Long.parseLong(last.split(" ")[1]) + 1),
                Materialized.as(Stores.inMemoryKeyValueStore("counts")))
            .toStream()
            .to("results");
        KafkaStreams streams = new KafkaStreams(builder.build(), new StreamsConfig(config));
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        streams.start();
        return streams;
    }

    private static void copy(Map<String, Object> config) {
        config.putAll(Map.of("group.id", "java", "enable.auto.commit", false, "transactional.id", "java"));
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        consumer.subscribe(List.of("to-java"));
        producer.initTransactions();
        for (boolean last = false; !last; ) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (!records.isEmpty()) {
                last = stopping;
                producer.beginTransaction();
                records.forEach(r -> producer.send(new ProducerRecord<>("to-streams", r.value())));
                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                producer.commitTransaction();
            }
        }
        producer.close();
        consumer.close();
    }
}
