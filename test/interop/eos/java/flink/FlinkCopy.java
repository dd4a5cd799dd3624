import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Copies "input" to "output" with an exactly-once KafkaSink, in a Flink cluster inside this process.
 * Arguments: bootstrap servers, checkpoint directory, and optionally the checkpoint to restore.
 */
public final class FlinkCopy {
    private FlinkCopy() {}

    public static void main(String[] args) throws Exception {
        Map<String, String> config = new HashMap<>();
        config.put("execution.checkpointing.interval", "500 ms");
        config.put("execution.checkpointing.dir", Path.of(args[1]).toUri().toString());
        config.put("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        if (args.length > 2) {
            config.put("execution.state-recovery.path", Path.of(args[2]).toUri().toString());
        }
        for (String address : new String[] {"rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"}) {
            config.put(address, "127.0.0.1");
        }
        config.put("rest.bind-port", "0");

        // The source starts at the earliest offset, so a restart that ignores the checkpoint duplicates records.
        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(args[0])
            .setTopics("input")
            .setGroupId("copy")
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .setProperty("enable.metrics.push", "false")
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(args[0])
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic("output")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("copy")
            // Flink's default of one hour exceeds the default transaction.max.timeout.ms, as with Kafka.
            .setProperty("transaction.timeout.ms", "600000")
            .setProperty("enable.metrics.push", "false")
            .build();

        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, Configuration.fromMap(config));
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("source").sinkTo(sink).uid("sink");
        env.execute("copy");
    }
}
