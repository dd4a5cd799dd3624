import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyQueryMetadata;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.InvalidStateStoreException;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Repartitions the numbers in "input" by their last digit, joins them with the table "weights", and sums the
 * weights of each digit. For every input it writes "NUMBER SUM" to "output". It prints the hosts that serve
 * interactive queries for one key. The arguments are settings as name=value.
 */
public final class StreamsJoin {
    private StreamsJoin() {}

    public static void main(String[] args) throws InterruptedException {
        Properties config = new Properties();
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.ENABLE_METRICS_PUSH_CONFIG, false);
        // The cache would merge the updates of a key.
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        for (String setting : args) {
            String[] pair = setting.split("=", 2);
            config.put(pair[0], pair[1]);
        }

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("input")
            .selectKey((key, number) -> number.substring(number.length() - 1))
            .join(builder.<String, String>table("weights"), (number, weight) -> number + " " + weight)
            .groupByKey()
            .reduce((last, next) -> next.split(" ")[0] + " " + (weight(last) + weight(next)), Materialized.as("sums"))
            .toStream()
            .to("output");

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
        for (String printed = ""; ; Thread.sleep(200)) {
            String hosts = hosts(streams);
            if (!hosts.equals(printed)) {
                System.out.println(hosts);
                printed = hosts;
            }
        }
    }

    private static String hosts(KafkaStreams streams) {
        try {
            KeyQueryMetadata key = streams.queryMetadataForKey("sums", "0", Serdes.String().serializer());
            return key == null ? "" : "active=" + key.activeHost().host() + " standbys=" + key.standbyHosts().size();
        } catch (IllegalStateException | InvalidStateStoreException notRunning) {
            return "";
        }
    }

    private static long weight(String value) {
        return Long.parseLong(value.split(" ")[1]);
    }
}
