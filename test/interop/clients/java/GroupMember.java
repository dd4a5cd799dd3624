import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.FutureTask;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A group member that prints and commits what it consumes until its standard input closes.
 *
 * <p>Arguments: a topic pattern, and consumer properties as name=value.
 */
public final class GroupMember {
    private GroupMember() {}

    public static void main(String[] args) {
        Properties properties = new Properties();
        for (int i = 1; i < args.length; i++) {
            String[] pair = args[i].split("=", 2);
            properties.put(pair[0], pair[1]);
        }
        FutureTask<byte[]> input = new FutureTask<>(System.in::readAllBytes);
        Thread reader = new Thread(input);
        reader.setDaemon(true);
        reader.start();
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            if (properties.get("group.protocol").equals("consumer")) {
                consumer.subscribe(new SubscriptionPattern(args[0]));
            } else {
                consumer.subscribe(Pattern.compile(args[0]));
            }
            while (!input.isDone()) {
                consumer.poll(Duration.ofMillis(100)).forEach(r -> System.out.println(r.value()));
            }
        }
    }
}
