package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// aclSession is what is typed to Kafka's tool for ACLs, as a person might.
var aclSession = []typed{
	{line: "kafka-acls --bootstrap-server {b} --list"},
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:alice --operation Read --operation Write --topic orders"},
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:alice --operation Read --topic orders"}, // it is there already
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:bob --allow-host 10.1.2.3 --producer --topic orders"},
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:carol --consumer --topic orders --group billing"},
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:carol --producer --consumer --topic events --group billing --resource-pattern-type prefixed"},
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:dave --producer --idempotent --transactional-id payments --topic payments"},
	{line: "kafka-acls --bootstrap-server {b} --add --deny-principal User:* --deny-host 10.6.6.6 --operation All --topic *"},
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:ops --operation Alter --operation Describe --cluster"},
	{line: "kafka-acls --bootstrap-server {b} --add --allow-principal User:alice --operation Fly --topic orders"}, // there is no such operation
	{line: "kafka-acls --bootstrap-server {b} --list"},
	{line: "kafka-acls --bootstrap-server {b} --list --topic orders"},
	{line: "kafka-acls --bootstrap-server {b} --list --topic events-2026 --resource-pattern-type match"},
	{line: "kafka-acls --bootstrap-server {b} --list --principal User:carol"},
	{line: "kafka-acls --bootstrap-server {b} --list --group bill --resource-pattern-type prefixed"},
	{line: "kafka-acls --bootstrap-server {b} --remove --force --allow-principal User:alice --operation Write --topic orders"},
	{line: "kafka-acls --bootstrap-server {b} --remove --force --allow-principal User:carol --consumer --topic orders --group billing"},
	{line: "kafka-acls --bootstrap-server {b} --remove --force --topic events --resource-pattern-type prefixed"},
	{line: "kafka-acls --bootstrap-server {b} --remove --force --topic events-2026 --resource-pattern-type match"},
	{line: "kafka-acls --bootstrap-server {b} --remove --force --topic nothing"},
	{line: "kafka-acls --bootstrap-server {b} --list"},
}

// TestKafkaACLTool types the same to a cluster and to a real Kafka, and compares what is printed. The tool keeps ACLs in sets without an order.
func TestKafkaACLTool(t *testing.T) {
	t.Parallel()
	both := withAuthorizers(t, 3)
	type outcome struct {
		lines  []string
		stderr string
		failed bool
	}
	for _, s := range aclSession {
		ask := func(bootstrap []string) outcome {
			words := strings.Fields(strings.ReplaceAll(s.line, "{b}", strings.Join(bootstrap, ",")))
			stdout, stderr, err := tool(patient(t), t, "", words[0], words[1:]...)
			lines := strings.Split(stdout, "\n")
			for i := range lines {
				lines[i] = strings.TrimSpace(lines[i]) // the first of a set is indented otherwise
			}
			slices.Sort(lines)
			return outcome{lines, stderr, err != nil}
		}
		both.awaitMetadata(t)
		got, want := ask(both.ours.Bootstrap()), ask(both.theirs.bootstrap)
		t.Logf("%s\n%s", s.line, strings.Join(want.lines, "\n"))
		if !slices.Equal(got.lines, want.lines) || got.failed != want.failed {
			t.Errorf("%s\ngot, fails: %v\n%s%s\nwant, fails: %v\n%s%s", s.line, got.failed, strings.Join(got.lines, "\n"), got.stderr,
				want.failed, strings.Join(want.lines, "\n"), want.stderr)
		}
	}
}

// pair is a cluster and a real Kafka that receive the same requests.
type pair struct {
	ours   *proctest.Cluster
	theirs *realKafka
}

func (p pair) awaitMetadata(t *testing.T) {
	t.Helper()
	awaitMetadata(patient(t), t, p.ours.Nodes)
	awaitKafkaMetadata(patient(t), t, p.theirs.cluster)
}

// withAuthorizers starts a cluster and a real Kafka that have ACLs, which everybody may change.
func withAuthorizers(t *testing.T, nodes int) pair {
	t.Helper()
	const rights = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n"
	k := newKafka(t)
	k.configure(t, rights)
	k.start(t)
	var flags []string
	for property := range strings.Lines(rights) {
		flags = append(flags, "-o", strings.TrimSpace(property))
	}
	return pair{proctest.Run(t, proctest.Config{Nodes: nodes, Args: flags}), k}
}

// TestACLsThatCannotBe sends ACLs and filters that no tool would, and compares the error codes with those of a real Kafka.
func TestACLsThatCannotBe(t *testing.T) {
	t.Parallel()
	both := withAuthorizers(t, 1)
	ours, theirs := both.ours.Bootstrap(), both.theirs.bootstrap
	ask := func(bootstrap []string, req kmsg.Request) string {
		k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		resp, err := k.SeedBrokers()[0].Request(patient(t), req)
		if err != nil {
			return "closed"
		}
		switch resp := resp.(type) {
		case *kmsg.CreateACLsResponse:
			return fmt.Sprint(resp.Results[0].ErrorCode)
		case *kmsg.DeleteACLsResponse:
			return fmt.Sprint(resp.Results[0].ErrorCode, len(resp.Results[0].MatchingACLs))
		case *kmsg.DescribeACLsResponse:
			return fmt.Sprint(resp.ErrorCode, len(resp.Resources))
		}
		return "?"
	}
	for what, change := range map[string]func(*kmsg.CreateACLsRequestCreation){
		"nothing wrong":        func(*kmsg.CreateACLsRequestCreation) {},
		"any type":             func(c *kmsg.CreateACLsRequestCreation) { c.ResourceType = 1 },
		"type 9":               func(c *kmsg.CreateACLsRequestCreation) { c.ResourceType = 9 },
		"any pattern":          func(c *kmsg.CreateACLsRequestCreation) { c.ResourcePatternType = 1 },
		"match":                func(c *kmsg.CreateACLsRequestCreation) { c.ResourcePatternType = 2 },
		"any operation":        func(c *kmsg.CreateACLsRequestCreation) { c.Operation = 1 },
		"operation 99":         func(c *kmsg.CreateACLsRequestCreation) { c.Operation = 99 },
		"any permission":       func(c *kmsg.CreateACLsRequestCreation) { c.PermissionType = 1 },
		"no name":              func(c *kmsg.CreateACLsRequestCreation) { c.ResourceName = "" },
		"another cluster":      func(c *kmsg.CreateACLsRequestCreation) { c.ResourceType, c.ResourceName = 4, "cluster" },
		"no type of principal": func(c *kmsg.CreateACLsRequestCreation) { c.Principal = "alice" },
		"a role":               func(c *kmsg.CreateACLsRequestCreation) { c.Principal = "Role:admins" },
		"a host's name":        func(c *kmsg.CreateACLsRequestCreation) { c.Host = "localhost" },
		"an odd operation":     func(c *kmsg.CreateACLsRequestCreation) { c.ResourceType, c.Operation = 3, 4 },
	} {
		c := kmsg.NewCreateACLsRequestCreation()
		c.ResourceType, c.ResourcePatternType, c.ResourceName = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, "t"
		c.Principal, c.Host, c.Operation, c.PermissionType = "User:alice", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
		change(&c)
		req := kmsg.NewPtrCreateACLsRequest()
		req.Creations = append(req.Creations, c)
		got, want := ask(ours, req), ask(theirs, req)
		if want == "-1" { // it stumbles over what stands in filters alone
			want = fmt.Sprint(kerr.InvalidRequest.Code)
		}
		if got != want {
			t.Errorf("create, %s: %s, and Kafka says %s", what, got, want)
		}
	}
	for what, f := range map[string]kmsg.DeleteACLsRequestFilter{
		"type 9":       {ResourceType: 9, ResourcePatternType: 1, Operation: 1, PermissionType: 1},
		"pattern 9":    {ResourceType: 1, ResourcePatternType: 9, Operation: 1, PermissionType: 1},
		"operation 99": {ResourceType: 1, ResourcePatternType: 1, Operation: 99, PermissionType: 1},
		"permission 9": {ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 9},
		"everything":   {ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1},
	} {
		describe := kmsg.NewPtrDescribeACLsRequest()
		describe.ResourceType, describe.ResourcePatternType, describe.Operation, describe.PermissionType = f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType
		remove := kmsg.NewPtrDeleteACLsRequest()
		remove.Filters = append(remove.Filters, f)
		for _, req := range []kmsg.Request{describe, remove} {
			both.awaitMetadata(t)
			if got, want := ask(ours, req), ask(theirs, req); got != want {
				t.Errorf("%s, %s: %s, and Kafka says %s", kmsg.NameForKey(req.Key()), what, got, want)
			}
		}
	}
}
