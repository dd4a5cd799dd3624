import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs an idempotent producer that writes "java NUMBER" to a topic, and one consumer for each group protocol, which
 * prints "GROUP VALUE" for each record. Any error exits the process. Arguments: bootstrap servers, topic, protocols.
 */
public final class Endless {
    private Endless() {}

    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> exit(error));
        Map<String, Object> common = Map.of("bootstrap.servers", args[0], "enable.metrics.push", false);
        for (String protocol : List.of(args).subList(2, args.length)) {
            new Thread(() -> consume(new HashMap<>(common), args[1], protocol)).start();
        }
        var producer = new KafkaProducer<>(common, new StringSerializer(), new StringSerializer());
        for (long number = 1; ; number++) {
            producer.send(new ProducerRecord<>(args[1], 0, null, "java " + number), (metadata, error) -> {
                if (error != null) {
                    exit(error);
                }
            });
            Thread.sleep(20);
        }
    }

    private static void consume(Map<String, Object> config, String topic, String protocol) {
        String group = "java-" + protocol;
        config.putAll(Map.of("group.id", group, "group.protocol", protocol, "auto.offset.reset", "earliest"));
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            consumer.poll(Duration.ofSeconds(1)).forEach(r -> System.out.println(group + " " + r.value()));
        }
    }

    private static void exit(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
