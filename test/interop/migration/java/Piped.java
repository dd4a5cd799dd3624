import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Produces each input line "TOPIC KEY HEX", and prints "acked TOPIC HEX" for it. Prints "consumed TOPIC HEX" for each
 * record of some topics. Any error exits the process. Arguments: topics separated by commas, and NAME=VALUE properties.
 */
public final class Piped {
    private static final HexFormat HEX = HexFormat.of();

    private Piped() {}

    public static void main(String[] args) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> exit(error));
        Map<String, Object> config = new HashMap<>();
        for (String property : List.of(args).subList(1, args.length)) {
            String[] parts = property.split("=", 2);
            config.put(parts[0], parts[1]);
        }
        new Thread(() -> consume(config, List.of(args[0].split(",")))).start();
        var producer = new KafkaProducer<>(config, new StringSerializer(), new ByteArraySerializer());
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(fields ->
            producer.send(new ProducerRecord<>(fields[0], fields[1], HEX.parseHex(fields[2])), (metadata, error) -> {
                if (error != null) {
                    exit(error);
                }
                System.out.println("acked " + fields[0] + " " + fields[2]);
            }));
    }

    private static void consume(Map<String, Object> config, List<String> topics) {
        var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(topics);
        while (true) {
            consumer.poll(Duration.ofSeconds(1)).forEach(r -> System.out.println("consumed " + r.topic() + " " + HEX.formatHex(r.value())));
        }
    }

    private static void exit(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
