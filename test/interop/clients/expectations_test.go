package clients

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// These tests run no code of Chronik. They confirm the expectations of the tests in internal/broker on Kafka itself,
// which only a change of those tables or of Kafka's version can affect.

var update = flag.Bool("update", false, "have TestKafkaGivesTheseRights store Kafka's responses as the expected ones")

// TestKafkaGivesTheseAnswers sends the requests of the TestAnswers tables to Kafka.
func TestKafkaGivesTheseAnswers(t *testing.T) {
	t.Parallel()
	k := newKafka(t)
	k.start(t)
	runBrokerTests(t, "TestAnswers", "TEST_ANSWERS_OF="+k.Addr, "-run", "^TestAnswers")
}

// TestKafkaGivesTheseRights sends the requests of the table of permissions to Kafka.
func TestKafkaGivesTheseRights(t *testing.T) {
	t.Parallel()
	var users strings.Builder
	for i := range 16 {
		fmt.Fprintf(&users, ` user_user%d="secret"`, i)
	}
	login := `org.apache.kafka.common.security.plain.PlainLoginModule required username="super" password="secret" user_super="secret"` + users.String() + ";"
	k := newKafka(t)
	k.configure(t, fmt.Sprintf(`listeners=OPEN://%s,CONTROLLER://%s,LOGIN://%s
listener.security.protocol.map=OPEN:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,LOGIN:SASL_PLAINTEXT
inter.broker.listener.name=LOGIN
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
listener.name.login.plain.sasl.jaas.config=%s
listener.name.controller.plain.sasl.jaas.config=%s
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:super
group.streams.topology.description.plugin.class=org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin
offsets.topic.num.partitions=5
transaction.state.log.num.partitions=5
share.coordinator.state.topic.num.partitions=5
`, k.Addr, k.ControllerAddr, k.SpareAddr, login, login))
	k.start(t)
	runBrokerTests(t, "TestRights", "TEST_RIGHTS_OF="+k.SpareAddr+" "+k.Addr, "-run", "^TestRights$", fmt.Sprint("-update=", *update))
}

// runBrokerTests runs tests of internal/broker with a variable, and checks that a test with the given prefix
// passed. It builds them as "make test" does, to use its build cache.
func runBrokerTests(t *testing.T, prefix, variable string, flags ...string) {
	t.Helper()
	top, err := proctest.Top()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", append([]string{"test", "./internal/broker", "-count=1", "-v", "-tags", "invariant,synctests"}, flags...)...)
	cmd.Dir, cmd.Env = top, append(os.Environ(), "CGO_ENABLED=0", variable)
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+prefix)) {
		t.Errorf("go test: %v\n%s", err, out)
	}
}
