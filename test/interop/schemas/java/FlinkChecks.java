import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.List;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.SchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroDeserializationSchema;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroSerializationSchema;

/**
 * FlinkChecks URL RECORD: reads a base64 trip with Flink's format, writes it to the subject flink-value, and prints the
 * new record. It then checks the rest of Confluent's Java client.
 */
public class FlinkChecks {
    public static void main(String[] args) throws Exception {
        String url = args[0];
        Schema.Parser parser = new Schema.Parser();
        parser.parse(Files.readString(Path.of("testdata/city.avsc")));
        Schema trip = parser.parse(Files.readString(Path.of("testdata/trip.avsc")));

        GenericRecord record = ConfluentRegistryAvroDeserializationSchema.forGeneric(trip, url).deserialize(Base64.getDecoder().decode(args[1]));
        byte[] written = ConfluentRegistryAvroSerializationSchema.forGeneric("flink-value", trip, url).serialize(record);
        System.out.println(Base64.getEncoder().encodeToString(written));
        checkClient(new CachedSchemaRegistryClient(url, 10), new AvroSchema(trip), ByteBuffer.wrap(written).getInt(1));
    }

    static void checkClient(SchemaRegistryClient client, AvroSchema trip, int id) throws Exception {
        String subject = "flink-value";
        AvroSchema other = new AvroSchema("\"string\"");
        expect(id, client.getId(subject, trip));
        expect(trip, client.getSchemaById(id));
        expect(1, client.getLatestSchemaMetadata(subject).getVersion());
        expect(true, client.getAllSubjects().contains(subject));
        expect(false, client.testCompatibility(subject, other));
        try {
            throw new AssertionError("an incompatible schema got ID " + client.register(subject, other));
        } catch (RestClientException e) {
            expect(409, e.getStatus());
        }
        expect("NONE", client.updateCompatibility(subject, "NONE"));
        expect("NONE", client.getCompatibility(subject));
        client.register(subject, other);
        expect(List.of(1, 2), client.getAllVersions(subject));
        expect(2, client.deleteSchemaVersion(subject, "2"));
        expect("READWRITE", client.getMode());
    }

    static void expect(Object want, Object got) {
        if (!want.equals(got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }
}
