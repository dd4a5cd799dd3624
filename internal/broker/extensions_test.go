package broker

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/broker/envelope"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// releasedTags are the private tagged fields from before the envelope. The list is closed.
var releasedTags = []struct {
	api     string
	tag     int
	content string
}{
	{"ListOffsets", 10_000, "per partition: why records are unreadable, as text"},
	{"ListOffsets", 10_020, "per partition: a committed offset in the request, and the age in ms of the next batch in the response, as int64"},
	{"ListOffsets", 10_030, "per partition: the first offset and the age in ms of an overdue transaction, as two int64"},
	{"ListOffsets", 10_050, "share partitions that cannot write dead letters, as a JSON array"},
	{"DescribeShareGroupOffsets", wire.TagQueueWaits, "per partition: the records that are not due yet, and their first and last due time in ms, as three int64; then a byte that is 1 at their limit"},
	{"ListGroups", wire.TagOmittedGroups, "present if the response omits the groups of a partition that fails to load"},
	{"DescribeCluster", 10_001, "unclean elections, as lines of text"},
	{"DescribeCluster", 10_002, "slow or nearly full disks, as lines of text"},
	{"DescribeCluster", 10_010, "nodes that this node cannot reach, as int32 each"},
	{"DescribeCluster", 10_011, "addresses that two brokers advertise, as lines of text"},
	{"DescribeCluster", 10_032, "partitions that would not survive the loss of a rack, as lines of text"},
	{"DescribeCluster", 10_033, "cordoned and draining nodes, as int32 each"},
	{"DescribeQuorum", 10_040, "per partition: the pending voter change, as text; this tag also requests the next four"},
	{"DescribeQuorum", 10_041, "per partition: the rack that holds a majority of the voters, as text"},
	{"DescribeQuorum", 10_042, "per replica: process.roles, as text"},
	{"DescribeQuorum", 10_043, "per replica: broker.rack, as text"},
	{"DescribeQuorum", 10_044, "per replica: present if the node is unfenced"},
	{"AlterPartitionReassignments", 10_030, "a BalanceChange in the request, and a BalancePlan in the response (`proto/cluster/v1`)"},
	{"AlterPartitionReassignments", 10_034, "in the request: present if the moved partitions are not to be pinned"},
	{"ListPartitionReassignments", 10_031, "a BalanceStatus (`proto/cluster/v1`)"},
}

// extensionsSection is the part of docs/reference/protocol.md about Chronik's additions.
func extensionsSection() string {
	var b strings.Builder
	fmt.Fprintf(&b, `
## Extensions

Chronik's commands use private tagged fields. A response has one only if the request has the same tag, so other clients
never receive them.

Tag %d of DescribeCluster is the envelope for new status and operations. It holds a Request or Response of
[admin.proto](../../proto/admin/v1/admin.proto). Kafka, and Chronik up to 0.3.0, respond without it.

| operation | permissions |
|---|---|
`, wire.TagEnvelope)
	for _, name := range slices.Sorted(maps.Keys(envelope.Operations)) {
		resource := "cluster"
		if envelope.Operations[name].PerTopic {
			resource = "topic"
		}
		fmt.Fprintf(&b, "| %s | %s %s |\n", name, envelope.Operations[name].Needs, resource)
	}
	b.WriteString("\nThe other tags need the permissions of their API. Integers are big-endian.\n\n| API | tag | content |\n|---|---|---|\n")
	for _, t := range releasedTags {
		fmt.Fprintf(&b, "| %s | %d | %s |\n", t.api, t.tag, t.content)
	}
	return b.String()
}

func TestPrivateTagsAreListed(t *testing.T) {
	files, err := filepath.Glob("../wire/*.go")
	if err != nil {
		t.Fatal(err)
	}
	declaration := regexp.MustCompile(`\b[tT]ag[A-Z]\w+ += (1\d)_?(\d{3})\b`)
	var declared []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			declared = append(declared, m[1]+m[2])
		}
	}
	listed := []string{fmt.Sprint(wire.TagEnvelope)}
	for _, r := range releasedTags {
		listed = append(listed, fmt.Sprint(r.tag))
	}
	slices.Sort(declared)
	slices.Sort(listed)
	if !slices.Equal(declared, listed) {
		t.Errorf("package wire declares the tags %v, want %v; keep the released tags, and use the envelope for new ones", declared, listed)
	}
}

func TestEveryEnvelopeOperationHasAnACL(t *testing.T) {
	fields := (&adminv1.Request{}).ProtoReflect().Descriptor().Oneofs().ByName("operation").Fields()
	for i := range fields.Len() {
		if name := string(fields.Get(i).Name()); envelope.Operations[name].Needs == 0 {
			t.Errorf("%s has no ACL in envelope.Operations", name)
		}
	}
}
