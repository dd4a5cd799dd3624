import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

class OrdersTest {
    @Test
    void orders() throws Exception {
        var image = DockerImageName.parse("chronik:0").asCompatibleSubstituteFor("apache/kafka");
        try (var broker = new KafkaContainer(image)) {
            broker.start();
            produceAndConsume(broker.getBootstrapServers());
        }
    }

    @Test
    void ordersWithConfluentContainer() throws Exception {
        var image = DockerImageName.parse("chronik:0").asCompatibleSubstituteFor("confluentinc/cp-kafka");
        try (var broker = new ConfluentKafkaContainer(image)) {
            broker.start();
            produceAndConsume(broker.getBootstrapServers());
        }
    }

    @Test
    @SuppressWarnings("deprecation")
    void ordersWithZooKeeperContainer() throws Exception {
        var image = DockerImageName.parse("chronik:0").asCompatibleSubstituteFor("confluentinc/cp-kafka");
        try (var broker = new org.testcontainers.containers.KafkaContainer(image)) {
            broker.start();
            produceAndConsume(broker.getBootstrapServers());
        }
    }

    private static void produceAndConsume(String servers) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", "billing", "auto.offset.reset", "earliest");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            producer.send(new ProducerRecord<>("orders", "hello")).get();
            consumer.subscribe(List.of("orders"));
            assertEquals("hello", consumer.poll(Duration.ofMinutes(1)).iterator().next().value());
        }
    }
}
