package clients

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// The commands look after a Kafka as they do after our nodes: users, ACLs, and what goes wrong with logins and rights.
func TestCommandsWithKafka(t *testing.T) {
	t.Parallel()
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	ctx := patient(t)
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	k := newKafka(t)
	closed := k.SpareAddr
	k.configure(t, fmt.Sprintf(`listeners=PLAINTEXT://%s,CONTROLLER://%s,CLOSED://%s
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLOSED:SASL_PLAINTEXT
listener.name.closed.sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
listener.name.closed.scram-sha-256.sasl.jaas.config=%s
listener.name.closed.scram-sha-512.sasl.jaas.config=%s
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
`, k.Addr, k.ControllerAddr, closed, module, module))
	k.start(t)
	for _, tt := range []struct {
		line  string
		input string
		as    string // who logs in; "": ANONYMOUS, who may do everything
		code  int
		want  string // in the output or the error
	}{
		{line: "topic create orders -r 1 -p 1", want: "created orders"},
		{line: "user create alice", input: "secret\n", want: "created alice, for SCRAM-SHA-256, SCRAM-SHA-512"},
		{line: "user list --format name", want: "alice\n"},
		{line: "user passwd bob", input: "secret\n", code: 3, want: "user bob has no SCRAM credential"},
		{line: "topic list", as: "alice", want: "no topics"},
		{line: "topic list -X sasl.mechanism=SCRAM-SHA-512", as: "alice", want: "no topics"},
		{line: "topic list", as: "bob", code: 1, want: closed + " rejected the authentication of bob with SCRAM-SHA-256"},
		{line: "topic list -X sasl.mechanism=PLAIN -X security.protocol=SASL_PLAINTEXT", as: "alice", code: 1, want: closed + " does not enable the SASL mechanism PLAIN; set -X sasl.mechanism=SCRAM-SHA-256 or SCRAM-SHA-512"},
		{line: "topic list -X security.protocol=SSL", code: 1, want: " does not use TLS"},
		{line: "topic list -X user=alice -X pass=secret", code: 1, want: " does not use SASL"},
		{line: "topic list -b " + closed, code: 1, want: closed + " requires authentication"},
		{line: "topic describe orders", as: "alice", code: 1, want: "acl create --allow alice --operation describe --topic NAME"},
		{line: "produce orders a", as: "alice", code: 1, want: "acl create --allow alice --producer --topic orders"},
		{line: "acl create --allow alice --producer --topic ord --prefix", want: "created 3 ACLs"},
		{line: "produce orders a", as: "alice", want: "wrote 1 record to orders"},
		{line: "consume orders", as: "alice", code: 1, want: "acl create --allow alice --operation read --topic orders"},
		{line: "acl list --topic orders --format name", want: "--allow alice --operation write --topic ord --prefix\n"},
		{line: "acl test alice write --topic orders", want: `yes: ALLOW WRITE on PREFIXED TOPIC "ord"`},
		{line: "acl test ANONYMOUS write --topic orders", code: 3, want: "ignoring super.users"},
		{line: "acl delete --allow alice --yes", want: "deleted 3 ACLs"},
		{line: "user delete alice --yes", want: "deleted alice"},
	} {
		awaitKafkaMetadata(ctx, t, k.cluster)
		args := strings.Fields(tt.line)
		if tt.as != "" {
			args = append(args, "-b", closed, "-X", "sasl.username="+tt.as)
		} else if !strings.Contains(tt.line, "-b ") {
			args = append(args, "-b", k.bootstrap[0])
		}
		cmd := exec.CommandContext(ctx, bin, args...)
		var out bytes.Buffer
		cmd.Env = append(os.Environ(), "CHRONIK_CLIENT_SASL_PASSWORD=secret")
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(tt.input), &out, &out
		if err := cmd.Run(); cmd.ProcessState == nil || cmd.ProcessState.ExitCode() != tt.code || !strings.Contains(out.String(), tt.want) {
			t.Errorf("%s: %v: %s, want exit code %d and %s", tt.line, err, &out, tt.code, tt.want)
		}
	}
}
