import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** Runs the commands of txnProgram in txn_test.go. Its argument is the bootstrap servers. */
public class Transactions extends Checks {
    private final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();

    private Transactions(String bootstrap) {
        super(bootstrap);
    }

    public static void main(String[] args) throws Exception {
        Transactions client = new Transactions(args[0]);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                List<String> response = new ArrayList<>(List.of("ok"));
                response.addAll(client.run(line.split("\t")));
                System.out.println(String.join("\t", response));
            } catch (Exception e) {
                System.out.println("error\t" + (e + ", caused by " + e.getCause()).replaceAll("\\s+", " "));
            }
        }
    }

    private List<String> run(String[] words) throws Exception {
        switch (words[0]) {
            case "start" -> {
                producers.put(words[1], new KafkaProducer<>(properties("transactional.id", words[2], "transaction.timeout.ms", words[3])));
                producers.get(words[1]).initTransactions();
            }
            case "write" -> write(producers.get(words[1]), words[2], Integer.parseInt(words[3]), words[4], Long.parseLong(words[5]));
            case "commit" -> producers.get(words[1]).commitTransaction();
            case "abort" -> producers.get(words[1]).abortTransaction();
            case "read" -> {
                return read(words[1], Integer.parseInt(words[2]), words[3]);
            }
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
        return List.of();
    }

    private void write(KafkaProducer<String, String> producer, String topic, int partitions, String value, long offset) throws Exception {
        producer.beginTransaction();
        for (int partition = 0; partition < partitions; partition++) {
            producer.send(new ProducerRecord<>(topic, partition, null, value)).get();
        }
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties("group.id", topic))) {
            producer.sendOffsetsToTransaction(Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(offset)), consumer.groupMetadata());
        }
    }

    private List<String> read(String topic, int count, String isolation) {
        List<String> values = new ArrayList<>();
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(
                properties("group.id", topic + "-" + isolation, "isolation.level", isolation, "auto.offset.reset", "earliest"))) {
            consumer.subscribe(List.of(topic));
            while (values.size() < count) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
            }
        }
        return values;
    }
}
