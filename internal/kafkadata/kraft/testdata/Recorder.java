import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.PrintStream;
import java.lang.reflect.Proxy;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.CancellationException;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.metadata.MetadataRecordType;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/** Runs three Kafka nodes in the working directory, and writes the fixtures to "out". See record.sh. */
public class Recorder {
    static final Path LOG = Path.of("1", "__cluster_metadata-0"), OUT = Path.of("out");
    static final ObjectMapper JSON = new ObjectMapper().enable(JsonParser.Feature.ALLOW_COMMENTS);
    static String release;
    static int counter;

    public static void main(String[] args) {
        int code = 0;
        try {
            release = args[0];
            Files.createDirectories(OUT);
            samples();
            runCluster();
            for (Path file : files("*.{log,checkpoint,index,timeindex}")) {
                Files.copy(file, OUT.resolve(file.getFileName()));
            }
            for (Path file : files("*.{log,checkpoint}")) {
                dump(OUT.resolve(file.getFileName()));
            }
        } catch (Throwable e) {
            e.printStackTrace();
            code = 1;
        }
        Runtime.getRuntime().halt(code);
    }

    /** Kafka 3.3 has neither SCRAM nor dynamic quorums. */
    static boolean modern() {
        return !release.startsWith("3.3.");
    }

    static void runCluster() throws Exception {
        String controller = freeAddress(), broker = freeAddress();
        start(1, broker, controller);
        KafkaRaftServer second = start(2, freeAddress(), controller), third = start(3, freeAddress(), controller);
        Map<String, Object> client = Map.of("bootstrap.servers", broker, "enable.metrics.push", "false");
        Admin admin = Admin.create(client);

        admin.createTopics(List.of(
            new NewTopic("orders", Map.of(0, List.of(1, 2), 1, List.of(2, 1), 2, List.of(3, 1))),
            new NewTopic("offline", Map.of(0, List.of(2, 3))).configs(Map.of("min.insync.replicas", "2")),
            new NewTopic("moving", Map.of(0, List.of(1))),
            new NewTopic("again", Map.of(0, List.of(1))).configs(Map.of("retention.ms", "1000")))).all().get();
        try (var producer = new KafkaProducer<>(client, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("moving", "value")).get();
        }
        config(admin, ConfigResource.Type.BROKER, "", "log.retention.ms", "-1");
        config(admin, ConfigResource.Type.BROKER, "1", "listener.name.other.ssl.key.password", "key-secret");
        config(admin, ConfigResource.Type.TOPIC, "orders", "retention.bytes", "1000000");
        for (String user : List.of("alice", "bob")) {
            admin.createAcls(List.of(acl(user))).all().get();
            quota(admin, user, 1048576.0);
            if (modern()) {
                var info = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096);
                admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(user, info, "secret"))).all().get();
            }
        }
        awaitSnapshot(admin);

        admin.deleteTopics(List.of("again")).all().get();
        admin.createTopics(List.of(new NewTopic("again", Map.of(0, List.of(1))))).all().get();
        config(admin, ConfigResource.Type.TOPIC, "orders", "retention.bytes", null);
        admin.deleteAcls(List.of(acl("bob").toFilter())).all().get();
        quota(admin, "bob", null);
        if (modern()) {
            admin.alterUserScramCredentials(List.of(new UserScramCredentialDeletion("bob", ScramMechanism.SCRAM_SHA_256))).all().get();
        }
        config(admin, ConfigResource.Type.TOPIC, "orders", "min.insync.replicas", "2");
        admin.close();
        third.shutdown();
        second.shutdown();
        admin = Admin.create(client);
        config(admin, ConfigResource.Type.TOPIC, "orders", "min.insync.replicas", "1"); // clears the ELR
        admin.alterPartitionReassignments(Map.of(
            new TopicPartition("moving", 0), Optional.of(new NewPartitionReassignment(List.of(2))),
            new TopicPartition("orders", 0), Optional.of(new NewPartitionReassignment(List.of(1))))).all().get();
        admin.unregisterBroker(3).all().get();
        awaitSnapshot(admin);

        admin.createTopics(List.of(new NewTopic("last", Map.of(0, List.of(1))))).all().get();
    }

    static KafkaRaftServer start(int id, String broker, String controller) throws Exception {
        Properties p = new Properties();
        p.put("node.id", "" + id);
        p.put("log.dirs", "" + id);
        p.put("broker.rack", "rack-" + id);
        p.put("process.roles", id == 1 ? "broker,controller" : "broker");
        p.put("listeners", "PLAINTEXT://" + broker + (id == 1 ? ",CONTROLLER://" + controller : ""));
        p.put("controller.listener.names", "CONTROLLER");
        p.put(modern() ? "controller.quorum.bootstrap.servers" : "controller.quorum.voters", (modern() ? "" : "1@") + controller);
        p.put("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
        p.put("super.users", "User:ANONYMOUS");
        p.put("metadata.log.max.record.bytes.between.snapshots", "3000");
        p.put("metadata.max.idle.interval.ms", "0");
        p.put("broker.heartbeat.interval.ms", "1000");
        p.put("broker.session.timeout.ms", "60000");
        p.put("initial.broker.registration.timeout.ms", "600000");
        p.put("log.cleaner.dedupe.buffer.size", "2097152");
        try (var out = Files.newBufferedWriter(Path.of(id + ".properties"))) {
            p.store(out, null);
        }
        format("format -t MkU3OEVBNTcwNTJENDM2Qg -c " + id + ".properties" + (id == 1 && modern() ? " --standalone" : ""));
        var constructor = KafkaRaftServer.class.getConstructors()[0];
        Object[] args = {KafkaConfig.fromProps(p, false), Time.SYSTEM, scala.Option.empty()};
        var server = (KafkaRaftServer) constructor.newInstance(Arrays.copyOf(args, constructor.getParameterCount()));
        server.startup();
        return server;
    }

    /** Runs kafka-storage, and keeps it from exiting the JVM. */
    static void format(String args) throws Exception {
        Class<?> exit = Class.forName("org.apache.kafka.common.utils." + (release.startsWith("3.") ? "Exit" : "internals.Exit"));
        Class<?>[] procedure = {Class.forName(exit.getName() + "$Procedure")};
        exit.getMethod("setExitProcedure", procedure).invoke(null, Proxy.newProxyInstance(exit.getClassLoader(), procedure, (p, m, status) -> {
            throw status[0].equals(0) ? new CancellationException() : new IllegalStateException(Arrays.toString(status));
        }));
        try {
            kafka.tools.StorageTool.main(args.split(" "));
        } catch (CancellationException formatted) {
            exit.getMethod("resetExitProcedure").invoke(null);
        }
    }

    static String freeAddress() throws Exception {
        try (var socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return "127.0.0.1:" + socket.getLocalPort();
        }
    }

    static void config(Admin admin, ConfigResource.Type type, String name, String key, String value) throws Exception {
        var op = new AlterConfigOp(new ConfigEntry(key, value), value == null ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), List.of(op))).all().get();
    }

    static AclBinding acl(String user) {
        return new AclBinding(new ResourcePattern(ResourceType.TOPIC, "ord", PatternType.PREFIXED),
            new AccessControlEntry("User:" + user, "*", AclOperation.READ, AclPermissionType.ALLOW));
    }

    static void quota(Admin admin, String user, Double rate) throws Exception {
        var entity = new HashMap<>(Map.of("user", user));
        entity.put("client-id", null);
        var ops = List.of(new ClientQuotaAlteration.Op("producer_byte_rate", rate));
        admin.alterClientQuotas(List.of(new ClientQuotaAlteration(new ClientQuotaEntity(entity), ops))).all().get();
    }

    /** Grows the log until Kafka writes another snapshot. */
    static void awaitSnapshot(Admin admin) throws Exception {
        Thread.sleep(1000);
        for (int before = files("*.checkpoint").size(); files("*.checkpoint").size() == before; Thread.sleep(500)) {
            config(admin, ConfigResource.Type.TOPIC, "again", "leader.replication.throttled.replicas", "0:1,".repeat(100) + "0:" + ++counter);
        }
    }

    static List<Path> files(String glob) throws Exception {
        List<Path> list = new ArrayList<>();
        try (var files = Files.newDirectoryStream(LOG, glob)) {
            files.forEach(list::add);
        }
        return list;
    }

    static void dump(Path file) throws Exception {
        String tool = release.startsWith("3.") ? "kafka.tools.DumpLogSegments" : "org.apache.kafka.tools.DumpLogSegments";
        try (var out = new PrintStream(file + ".dump")) {
            System.setOut(out);
            scala.Console$.MODULE$.setOutDirect(out);
            Class.forName(tool).getMethod("main", String[].class)
                .invoke(null, (Object) new String[] {"--cluster-metadata-decoder", "--files", file.toString()});
        }
    }

    /** Writes every version of every record type twice: with its defaults, and with all fields set. */
    static void samples() throws Exception {
        try (var out = new PrintStream(OUT.resolve("samples.jsonl").toFile())) {
            for (MetadataRecordType type : MetadataRecordType.values()) {
                // Kafka 3.3 has drafts of these three types, but never writes them.
                if (modern() || !Set.of(6, 10, 11).contains((int) type.id())) {
                    samples(out, type.newMetadataRecord(), "metadata", type.name());
                }
            }
            var control = List.of("LeaderChangeMessage", "SnapshotHeaderRecord", "SnapshotFooterRecord", "KRaftVersionRecord", "VotersRecord");
            for (String name : control.subList(0, modern() ? 5 : 3)) {
                var empty = (ApiMessage) Class.forName("org.apache.kafka.common.message." + name).getConstructor().newInstance();
                samples(out, empty, "message", name);
            }
        }
    }

    static void samples(PrintStream out, ApiMessage empty, String folder, String type) throws Exception {
        Class<?> c = empty.getClass(), converter = Class.forName(c.getName() + "JsonConverter");
        JsonNode schema = JSON.readTree(c.getResource("/common/" + folder + "/" + c.getSimpleName().replace("MigrationState", "Migration") + ".json"));
        boolean control = folder.equals("message");
        for (short v = empty.lowestSupportedVersion(); v <= empty.highestSupportedVersion(); v++) {
            var full = (ApiMessage) converter.getMethod("read", JsonNode.class, short.class).invoke(null, sample(schema, schema, "", v), v);
            for (ApiMessage message : control ? List.of(full) : List.of(empty, full)) {
                var cache = new ObjectSerializationCache();
                var framed = new ApiMessageAndVersion(message, v);
                var buffer = ByteBuffer.allocate(control ? message.size(cache, v) : new MetadataRecordSerde().recordSize(framed, cache));
                if (control) {
                    message.write(new ByteBufferAccessor(buffer), cache, v);
                } else {
                    new MetadataRecordSerde().write(framed, cache, new ByteBufferAccessor(buffer));
                }
                ObjectNode line = JSON.createObjectNode().put("type", type).put("version", v).put("bytes", buffer.array());
                line.set("data", (JsonNode) converter.getMethod("write", c, short.class).invoke(null, message, v));
                out.println(line);
            }
        }
    }

    static JsonNode sample(JsonNode schema, JsonNode field, String type, short version) {
        var nodes = JSON.getNodeFactory();
        int n = ++counter % 100 + 1;
        if (type.startsWith("[]")) {
            String element = type.substring(2);
            return nodes.arrayNode().add(sample(schema, field, element, version)).add(sample(schema, field, element, version));
        }
        return switch (type) {
            case "bool" -> nodes.booleanNode(!field.path("default").asBoolean());
            case "int8", "int16", "int32", "int64" -> nodes.numberNode(field.get("name").asText().equals("Version") ? version : n);
            case "uint16" -> nodes.numberNode(60000 + n);
            case "float64" -> nodes.numberNode(n + 0.5);
            case "string" -> nodes.textNode("s" + n);
            case "bytes" -> nodes.binaryNode(new byte[] {(byte) n, -1});
            case "uuid" -> nodes.textNode(new Uuid(n, -n).toString());
            default -> {
                ObjectNode object = nodes.objectNode();
                for (JsonNode f : (field.has("fields") ? field : schema.get("commonStructs").get(0)).get("fields")) {
                    String name = f.get("name").asText();
                    if (Integer.parseInt(f.get("versions").asText().replace("+", "")) <= version) {
                        object.set(Character.toLowerCase(name.charAt(0)) + name.substring(1), sample(schema, f, f.get("type").asText(), version));
                    }
                }
                yield object;
            }
        };
    }
}
