import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/**
 * Copies "input" to "output" in a listener whose container runs each batch in a transaction. The system
 * property "bootstrap" lists the brokers.
 */
@Configuration(proxyBeanMethods = false)
@EnableKafka
public class SpringCopy {
    private static final String BOOTSTRAP = System.getProperty("bootstrap");

    public static void main(String[] args) {
        new AnnotationConfigApplicationContext(SpringCopy.class);
    }

    @Bean
    ProducerFactory<String, String> producers() {
        Map<String, Object> config = Map.of("bootstrap.servers", BOOTSTRAP, "enable.metrics.push", false);
        DefaultKafkaProducerFactory<String, String> factory =
            new DefaultKafkaProducerFactory<>(config, new StringSerializer(), new StringSerializer());
        factory.setTransactionIdPrefix("copy-");
        return factory;
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory(
            ProducerFactory<String, String> producers) {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", BOOTSTRAP,
            "isolation.level", "read_committed",
            "auto.offset.reset", "earliest",
            // A restarted static member does not wait for the session of the killed one to expire.
            "group.instance.id", "copy",
            "enable.metrics.push", false);
        ConcurrentKafkaListenerContainerFactory<String, String> factory = new ConcurrentKafkaListenerContainerFactory<>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer()));
        factory.setBatchListener(true);
        factory.getContainerProperties().setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        return factory;
    }

    @Bean
    Listener listener(ProducerFactory<String, String> producers) {
        // Fences the killed instance now. Otherwise its pending offsets stall the consumer until they time out.
        producers.createProducer().close();
        return new Listener(new KafkaTemplate<>(producers));
    }

    static class Listener {
        private final KafkaTemplate<String, String> template;

        Listener(KafkaTemplate<String, String> template) {
            this.template = template;
        }

        @KafkaListener(id = "copy", topics = "input")
        void copy(List<String> numbers) {
            for (String number : numbers) {
                template.send("output", number, number);
            }
        }
    }
}
