import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Regroups the numbers in "input" by their last digit and counts each group in RocksDB. For every input it
 * writes "NUMBER COUNT" to "output". Arguments: bootstrap servers, state directory.
 */
public final class StreamsCount {
    private StreamsCount() {}

    public static void main(String[] args) {
        Properties config = new Properties();
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
        config.put(StreamsConfig.STATE_DIR_CONFIG, args[1]);
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, "count");
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.ENABLE_METRICS_PUSH_CONFIG, false);
        // The cache would merge the updates of a key.
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        // Without lingering, records reach the broker before the commit, so a kill leaves some to abort.
        config.put("linger.ms", 0);
        // A restarted static member does not wait for the session of the killed one to expire.
        config.put("group.instance.id", "count");

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("input")
            .groupBy((key, number) -> number.substring(number.length() - 1))
            .aggregate(() -> "- 0", (digit, number, last) -> number + " " + (count(last) + 1), Materialized.as("counts"))
            .toStream()
            .to("output");

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        streams.start();
    }

    private static long count(String aggregate) {
        return Long.parseLong(aggregate.split(" ")[1]);
    }
}
