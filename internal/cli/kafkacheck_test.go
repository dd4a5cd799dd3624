package cli

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// kafkaNode is a stopped node of a Kafka cluster with controller 1 and broker 2.
type kafkaNode struct {
	*secured
	config string
}

func newKafkaNode(t *testing.T, id int, settings ...string) kafkaNode {
	s := &secured{t: t, dir: t.TempDir()}
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	for _, data := range []any{
		kraft.FeatureLevel{Name: "metadata.version", FeatureLevel: 21},
		kraft.RegisterBroker{BrokerID: 2, BrokerEpoch: 1, EndPoints: []kraft.Listener{{Name: "IN", Host: "127.0.0.2", Port: 9092}}},
		kraft.Topic{Name: "orders", TopicID: kraft.UUID{7}},
		kraft.Partition{TopicID: kraft.UUID{7}, Replicas: []int32{2}, ISR: []int32{2}, Leader: 2},
		kraft.Topic{Name: "__consumer_offsets", TopicID: kraft.UUID{8}},
		kraft.Partition{TopicID: kraft.UUID{8}, Replicas: []int32{2}, ISR: []int32{2}, Leader: 2},
		kraft.RegisterBroker{BrokerID: 3, BrokerEpoch: 2, EndPoints: []kraft.Listener{{Name: "IN", Host: "127.0.0.4", Port: 9092}}},
	} {
		_, value, err := kraft.Record{Data: data}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		b.Add(0, nil, value)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(s.dir, "data", "__cluster_metadata-0"), 0o700); err != nil {
		t.Fatal(err)
	}
	s.write("data/__cluster_metadata-0/00000000000000000000.log", batch)
	s.write("data/meta.properties", fmt.Appendf(nil, "version=1\nnode.id=%d\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n", id))
	lines := []string{"process.roles=controller", "listeners=CTL://127.0.0.1:9093"}
	if id == 2 {
		lines = []string{
			"process.roles=broker", "listeners=IN://127.0.0.1:9092", "advertised.listeners=IN://127.0.0.2:9092",
			"inter.broker.listener.name=IN", "raft.addr=" + heldPort(t, false),
		}
	}
	lines = append(lines, fmt.Sprint("node.id=", id), "log.dirs="+filepath.ToSlash(filepath.Join(s.dir, "data")),
		"controller.quorum.voters=1@127.0.0.1:9093", "controller.listener.names=CTL", "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"listener.security.protocol.map=IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT")
	return kafkaNode{s, strings.Join(append(lines, settings...), "\n")}
}

// heldPort returns a loopback address that is in use, or that was free a moment ago.
func heldPort(t *testing.T, inUse bool) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	if !inUse {
		l.Close()
	}
	return l.Addr().String()
}

// want runs a subcommand of kafka, and returns its standard output.
func (n kafkaNode) want(code int, command []string, texts ...string) string {
	n.t.Helper()
	file := n.write("server.properties", []byte(n.config))
	got, out, errs := n.run("", nil, append([]string{"kafka", "--config", file}, command...)...)
	for _, text := range texts {
		if got != code || !strings.Contains(out+errs, text) {
			n.t.Fatalf("%v: exit code %d, want %d and %q:\n%s%s", command, got, code, text, out, errs)
		}
	}
	return out
}

func TestKafkaSecureReplacesSASLBetweenNodes(t *testing.T) {
	check := []string{"check"}
	controller, broker := newKafkaNode(t, 1), newKafkaNode(t, 2)
	controller.want(1, check, "kafka secure --dir")
	dir := filepath.Join(controller.dir, "tls")
	controller.config += controller.want(0, []string{"secure", "--dir", dir}, "node 1 for 127.0.0.1, localhost;", "node 2 for 127.0.0.2, localhost;")
	controller.want(0, check, "can be imported")

	for _, name := range []string{"ca.pem", "node-2.pem"} {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		broker.write(name, content)
		if name == "ca.pem" {
			broker.want(1, []string{"secure", "--dir", broker.dir}, "copy ca.pem and this node's node-N.pem")
		}
	}
	broker.config += broker.want(0, []string{"secure", "--dir", broker.dir}, "node-2.pem")
	broker.want(0, check, "can be imported")
	broker.config += "raft.advertised.host=127.0.0.3"
	broker.want(1, check, "would reject the certificate of the Raft port")
}

func TestKafkaSecurePrintsVariables(t *testing.T) {
	for _, prefix := range []string{"KAFKA_", "KAFKA_CFG_"} {
		n := newKafkaNode(t, 1)
		var environ []string
		for line := range strings.SplitSeq(n.config, "\n") {
			name, value, _ := strings.Cut(line, "=")
			environ = append(environ, prefix+strings.ToUpper(strings.ReplaceAll(name, ".", "_"))+"="+value)
		}
		code, out, errs := n.run("", environ, "kafka", "secure", "--kafka-env", "--dir", n.dir)
		got, dir := strings.Fields(out), filepath.ToSlash(n.dir)
		want := []string{
			prefix + "LISTENER_SECURITY_PROTOCOL_MAP=IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT,RAFT:SSL",
			prefix + "LISTENER_NAME_RAFT_SSL_KEYSTORE_LOCATION=" + dir + "/node-1.pem",
			prefix + "LISTENER_NAME_RAFT_SSL_TRUSTSTORE_LOCATION=" + dir + "/ca.pem",
			prefix + "LISTENER_NAME_RAFT_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=https",
		}
		if code != 0 || !slices.Equal(got, want) {
			t.Fatalf("exit code %d, want the variables %q:\n%s%s", code, want, out, errs)
		}
		environ = slices.DeleteFunc(environ, func(variable string) bool { return strings.Contains(variable, "PROTOCOL_MAP=") })
		code, out, errs = n.run("", append(environ, got...), "kafka", "check", "--kafka-env")
		if code != 0 {
			t.Errorf("the check fails with the variables %q:\n%s%s", got, out, errs)
		}
	}
}

func TestKafkaSecurePrintsVariablesWithoutAProtocolMap(t *testing.T) {
	for _, prefix := range []string{"KAFKA_", "KAFKA_CFG_"} {
		n := newKafkaNode(t, 1)
		var environ []string
		for line := range strings.SplitSeq(n.config, "\n") {
			name, value, _ := strings.Cut(line, "=")
			if name != "listener.security.protocol.map" {
				environ = append(environ, prefix+strings.ToUpper(strings.ReplaceAll(name, ".", "_"))+"="+value)
			}
		}
		code, out, errs := n.run("", environ, "kafka", "secure", "--kafka-env", "--dir", n.dir)
		for _, want := range []string{"LISTENER_SECURITY_PROTOCOL_MAP=", "LISTENER_NAME_RAFT_SSL_KEYSTORE_LOCATION="} {
			if code != 0 || !strings.Contains(out, "\n"+prefix+want) {
				t.Errorf("exit code %d, want the variable %s%s:\n%s%s", code, prefix, want, out, errs)
			}
		}
	}
}

func TestKafkaCheckKeepsTheRaftPortOfASoleVoterWithBrokers(t *testing.T) {
	voter := newKafkaNode(t, 1, "process.roles=broker,controller", "listeners=IN://127.0.0.1:9092,CTL://127.0.0.1:9093")
	voter.want(1, []string{"check"}, "broker 2 has replicas and could not join", "kafka secure --dir")
	voter.config += voter.want(0, []string{"secure", "--dir", voter.dir}, "node 1 for 127.0.0.1, localhost;")
	voter.want(0, []string{"check"}, "can be imported")
}

func TestKafkaCheckReportsEverythingInOneRun(t *testing.T) {
	missing := filepath.ToSlash(filepath.Join(t.TempDir(), "missing"))
	broker := newKafkaNode(t, 2,
		"listener.security.protocol.map=IN:SSL,CTL:SASL_PLAINTEXT", "ssl.keystore.location="+missing, "initial.users.file="+missing,
		"create.topic.policy.class.name=Own", "num.partitions=x", "log.retention.ms=0", "cluster.id=AAAAAAAAAAAAAAAAAAAAAQ",
		"raft.addr="+heldPort(t, true), "admin.addr="+heldPort(t, true))
	broker.want(1, []string{"check"}, "kafka secure", "safeguard", "num.partitions=x", "would retain no records", "belongs to cluster",
		"ssl.keystore.location", "initial.users.file", "cannot bind the Raft port", "cannot bind the admin port")
}

// A container that only runs the check does not have the address of Kafka's container.
func TestKafkaCheckAcceptsPortsOnTheHostOfAListener(t *testing.T) {
	on := func(host string) []string {
		return []string{
			"listener.security.protocol.map=IN:PLAINTEXT,CTL:PLAINTEXT", "listeners=IN://192.0.2.10:9092",
			"admin.addr=" + host + ":9644", "registry.listeners=http://" + host + ":8081",
		}
	}
	newKafkaNode(t, 2, on("192.0.2.10")...).want(0, []string{"check"}, "can be imported")
	newKafkaNode(t, 2, on("192.0.2.1")...).want(1, []string{"check"}, "cannot bind the admin port", "cannot bind the schema registry port")
}

func TestKafkaCheckNamesBrokerSettingsThatTheControllerNeeds(t *testing.T) {
	broker := newKafkaNode(t, 2, "listener.security.protocol.map=IN:PLAINTEXT,CTL:PLAINTEXT", "log.cleanup.policy=compact",
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=3")
	out := broker.want(0, []string{"check"}, "to keep 1, set it on the controllers", "stops their compaction")
	if strings.Contains(out, "to keep 3") || strings.Contains(out, "to keep 0") {
		t.Errorf("the check reports a replication factor that does not change:\n%s", out)
	}
}

func TestKafkaCheckNamesSettingsOfTheController(t *testing.T) {
	controller := newKafkaNode(t, 1, "listener.security.protocol.map=CTL:PLAINTEXT", "delete.topic.enable=false", "num.partitions=6",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS", "acl.audit=on")
	controller.want(0, []string{"check"}, "no topic can be deleted", "6 does not apply", `super.users (here "User:ANONYMOUS")`, "Kafka ignores it too")
}

func TestAControllerWithoutClientsNeedsNoAdministrator(t *testing.T) {
	controller := newKafkaNode(t, 1, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin")
	if out := controller.want(1, []string{"check"}, "kafka secure"); strings.Contains(out, "ANONYMOUS") {
		t.Errorf("the check advises an anonymous super user:\n%s", out)
	}
	controller.config += "\nlistener.security.protocol.map=CTL:SASL_PLAINTEXT,RAFT:PLAINTEXT"
	controller.want(0, []string{"check"}, "can be imported")
}

// withRaftTLS gives the node's controller listener a certificate and a trust store.
func (n kafkaNode) withRaftTLS(own certstest.Issued, trusted []byte, settings ...string) kafkaNode {
	n.config = strings.Join(append([]string{
		n.config, "listener.security.protocol.map=IN:SASL_PLAINTEXT,CTL:SSL",
		"ssl.keystore.location=" + filepath.ToSlash(n.write("own.pem", slices.Concat(own.Key, own.Cert))),
		"ssl.truststore.location=" + filepath.ToSlash(n.write("trusted.pem", trusted)),
	}, settings...), "\n")
	return n
}

func TestKafkaCheckBlocksCertificatesThatOtherNodesReject(t *testing.T) {
	check := []string{"check"}
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	controller, broker := newKafkaNode(t, 1), newKafkaNode(t, 2)

	broker.withRaftTLS(ca.Node(2, "127.0.0.2"), ca.PEM).want(0, check, "can be imported")
	broker.withRaftTLS(other.Node(2, "127.0.0.2"), ca.PEM).want(1, check, "brokers would reject each other", "kafka secure")
	controller.withRaftTLS(other.Node(1, "127.0.0.1"), ca.PEM).want(0, check, "can be imported")

	weak := ca.Issue(&x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, SignatureAlgorithm: x509.ECDSAWithSHA1})
	controller.withRaftTLS(weak, ca.PEM).want(1, check, "SHA-1 signature", "kafka secure")

	moved := broker.withRaftTLS(ca.Node(2, "127.0.0.3"), ca.PEM, "raft.advertised.host=127.0.0.3")
	moved.want(1, check, "add 2@127.0.0.3 to raft.new.nodes")
	moved.config += "\nraft.new.nodes=2@127.0.0.3"
	moved.want(0, check, "can be imported")
}

func TestKafkaCheckReportsCAsThatOnlyKafkaAccepts(t *testing.T) {
	const finding = "rejects clients that depend on"
	check, ca, n := []string{"check"}, certstest.New(t, "ca"), newKafkaNode(t, 1)
	for reason, template := range map[string]*x509.Certificate{
		"has expired": {NotAfter: time.Now().Add(-time.Minute)},
		"key usage":   {ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}},
	} {
		template.Subject.CommonName, template.IsCA, template.BasicConstraintsValid = "clients", true, true
		trusted := slices.Concat(ca.PEM, ca.Issue(template).Cert)
		out := n.withRaftTLS(ca.Node(1, "127.0.0.1"), trusted).want(0, check, finding, "CN=clients", reason)
		if strings.Contains(out, "CN=ca") {
			t.Errorf("the valid CA is reported:\n%s", out)
		}
	}
}

func TestKafkaCheckBlocksCAsThatKafkaIgnores(t *testing.T) {
	check, ca, retired, n := []string{"check"}, certstest.New(t, "ca"), certstest.New(t, "retired"), newKafkaNode(t, 1)
	own, first := ca.Node(1, "127.0.0.1"), strings.TrimSpace(string(ca.PEM))
	for _, separator := range []string{"", " ", "\ufeff"} {
		n.withRaftTLS(own, []byte(first+separator+string(retired.PEM))).want(1, check, "several certificates in one line")
	}
	for _, separator := range []string{"\n", "\r\n", "\n\ufeff"} {
		n.withRaftTLS(own, []byte(first+separator+string(retired.PEM))).want(0, check, "can be imported")
	}
}

func TestKafkaSecureReplacesCipherSuitesThatNeedRSA(t *testing.T) {
	const suites = "ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	ca := certstest.New(t, "ca")
	for _, line := range []string{suites, "listener.name.ctl." + suites} {
		n := newKafkaNode(t, 1).withRaftTLS(ca.Node(1, "127.0.0.1"), ca.PEM, line)
		n.want(1, []string{"check"}, "no suite fits the ECDSA key")
		n.config += n.want(0, []string{"secure", "--dir", filepath.Join(n.dir, "tls")}, "listener.name.raft.ssl.cipher.suites=")
		n.want(0, []string{"check"}, "can be imported")
	}
}

func TestKafkaCheckBlocksOffsetsAboveTheMemoryLimit(t *testing.T) {
	n := newKafkaNode(t, 2, "listener.security.protocol.map=IN:PLAINTEXT,CTL:PLAINTEXT", "memory.limit=134217728")
	b := record.NewBuilder()
	for i := range 300 { // 8.9 MiB in the account
		r := group.OffsetRecord(fmt.Sprint("g", i), group.Committed{Metadata: strings.Repeat("x", 30_000), ExpireMillis: -1})
		b.Add(0, r.Key, r.Value)
	}
	batch, err := b.Build()
	if err == nil {
		err = os.Mkdir(filepath.Join(n.dir, "data", "__consumer_offsets-0"), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	n.write("data/__consumer_offsets-0/00000000000000000000.log", batch)
	n.write("data/__consumer_offsets-0/partition.metadata", []byte("version: 0\ntopic_id: "+kraft.UUID{8}.String()))
	n.config += "\nqueued.max.request.bytes=16777216"
	n.want(1, []string{"check"}, "need 9 MiB, but may use only 8 MiB", "at least 150994944")
	n.config += "\nmemory.limit=150994944"
	n.want(0, []string{"check"}, "can be imported")
}

func TestAControllersCertificateNeedNotCoverItsLocalListener(t *testing.T) {
	ca, addr := certstest.New(t, "ca"), heldPort(t, false)
	n := newKafkaNode(t, 1).withRaftTLS(ca.Node(1, "127.0.0.1"), ca.PEM, "listeners=CTL://"+addr, "controller.quorum.voters=1@"+addr,
		"admin.addr=127.0.0.1:0", "kafka.import=true")
	code, log := withNode(t, nil, []string{"--config", n.write("server.properties", []byte(n.config))}, func(string) {})
	if code != 0 || strings.Contains(log, "clients will reject this node") {
		t.Errorf("exit code %d:\n%s", code, log)
	}
}

// A dedicated controller of Kafka 3.3 has no lock file.
func TestAnImportLeavesTheDirectoryOfARunningControllerUnchanged(t *testing.T) {
	addr := heldPort(t, true)
	n := newKafkaNode(t, 1, "listener.security.protocol.map=CTL:PLAINTEXT", "listeners=CTL://"+addr, "controller.quorum.voters=1@"+addr,
		"admin.addr=127.0.0.1:0", "kafka.import=true")
	code, log := withNode(t, nil, []string{"--config", n.write("server.properties", []byte(n.config))}, func(string) {})
	if code == 0 || !strings.Contains(log, "stop Kafka's controller") {
		t.Errorf("exit code %d:\n%s", code, log)
	}
	entries, err := os.ReadDir(filepath.Join(n.dir, "data"))
	if err != nil || len(entries) != 2 {
		t.Errorf("the directory has %v, error %v; want only Kafka's two entries", entries, err)
	}
}

func TestKafkaCheckAssumesTheSettingThatEnablesTheImport(t *testing.T) {
	const plaintext = "listener.security.protocol.map=IN:PLAINTEXT,CTL:PLAINTEXT"
	newKafkaNode(t, 1, plaintext, "restore.from=file:///backups").want(1, []string{"check"}, "cannot be combined with kafka.import=true")
	newKafkaNode(t, 1, plaintext, "kafka.import=true").want(0, []string{"check", "-o", "kafka.import=true"}, "can be imported")
}

func TestKafkaCheckNamesTheInitialUsersThatTheImportCreates(t *testing.T) {
	const plaintext = "listener.security.protocol.map=IN:PLAINTEXT,CTL:PLAINTEXT"
	const users = "initial.users=SCRAM-SHA-256=[name=admin,password=first],SCRAM-SHA-512=[name=admin,password=first]"
	newKafkaNode(t, 1, plaintext, users).want(0, []string{"check"}, `the import creates ["admin"]`)
	for _, node := range []kafkaNode{newKafkaNode(t, 1, plaintext), newKafkaNode(t, 2, plaintext, users)} {
		out := node.want(0, []string{"check"}, "can be imported")
		if strings.Contains(out, "the import creates") {
			t.Errorf("the check reports users that this node does not create:\n%s", out)
		}
	}
}

func TestKafkaCheckFetchesTheKeysOfTheIdentityProvider(t *testing.T) {
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`)
	}))
	provider.Config.ErrorLog = log.New(io.Discard, "", 0)
	provider.StartTLS()
	defer provider.Close()
	const keys, scoped = "\nsasl.oauthbearer.jwks.endpoint.url=", "\nlistener.name.ext."
	check := []string{"check"}
	n := newKafkaNode(t, 2, "listeners=IN://127.0.0.1:9092,EXT://127.0.0.1:9094",
		"listener.security.protocol.map=IN:PLAINTEXT,CTL:PLAINTEXT,EXT:SASL_PLAINTEXT",
		"sasl.oauthbearer.expected.issuer=i", "sasl.oauthbearer.expected.audience=a")
	n.config += keys + strings.Replace(provider.URL, "//", "//name:hidden@", 1)
	n.want(0, check, "can be imported") // no listener enables OAUTHBEARER

	n.config += scoped + "sasl.enabled.mechanisms=OAUTHBEARER"
	out := n.want(1, check, "cannot load the JWKS", "add ssl.truststore.location to listener.name.ext.oauthbearer.sasl.jaas.config")
	if strings.Contains(out, "hidden") {
		t.Errorf("the check prints the password:\n%s", out)
	}

	ca := n.write("provider.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}))
	n.config += scoped + "oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
		`ssl.truststore.location="` + filepath.ToSlash(ca) + `";`
	n.want(0, check, "can be imported")

	n.config += keys + "file:///" + strings.TrimPrefix(filepath.ToSlash(filepath.Join(n.dir, "missing.json")), "/")
	n.want(1, check, "cannot load the JWKS", "missing.json")
}
