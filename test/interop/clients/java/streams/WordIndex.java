import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import java.util.TreeSet;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Collectors;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Reads the topic "lines", whose keys are numbers, and writes for each word into the topic "index" the numbers of all lines that have it. On the
 * way are a topic that parts the lines by their words, a state store and its changelog. A line that is read twice changes nothing. The arguments
 * are settings as name=value. It ends with SIGTERM, or with exit code 1 when Kafka Streams gives up.
 */
public final class WordIndex {
    public static void main(String[] args) throws InterruptedException {
        Properties p = new Properties();
        p.put("default.key.serde", Serdes.StringSerde.class.getName());
        p.put("default.value.serde", Serdes.StringSerde.class.getName());
        for (String setting : args) {
            String[] kv = setting.split("=", 2);
            p.put(kv[0], kv[1]);
        }
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> lines = builder.stream("lines");
        KStream<String, String> words = lines.flatMap((line, text) ->
            Arrays.stream(text.split(" ")).map(word -> KeyValue.pair(word, line)).collect(Collectors.toList()));
        words.groupByKey(Grouped.as("words"))
            .aggregate(() -> "", (word, line, found) -> with(found, line), Materialized.as("found"))
            .toStream().to("index");

        KafkaStreams streams = new KafkaStreams(builder.build(), p);
        CountDownLatch failed = new CountDownLatch(1);
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.ERROR) {
                failed.countDown();
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(30))));
        streams.start();
        failed.await();
        System.exit(1);
    }

    /** Adds a number to those in a text, which are in order. */
    private static String with(String numbers, String number) {
        TreeSet<Integer> all = new TreeSet<>();
        for (String n : (numbers + " " + number).trim().split(" ")) {
            all.add(Integer.valueOf(n));
        }
        return all.stream().map(String::valueOf).collect(Collectors.joining(" "));
    }
}
