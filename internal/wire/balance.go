package wire

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"
)

// The tagged fields with which the command line reaches the balancer. Messages are those of proto/cluster/v1.
const (
	// TagBalanceChange holds a BalanceChange in an AlterPartitionReassignments request, which then reassigns nothing
	// else, and a BalancePlan in the response.
	TagBalanceChange = 10_030
	// TagBalanceStatus in a ListPartitionReassignments request makes the response hold only a BalanceStatus.
	TagBalanceStatus = 10_031
	// TagRackRisks in a DescribeCluster request makes the response list the partitions that would not survive the
	// loss of a rack, one per line.
	TagRackRisks = 10_032
	// TagClosedNodes in a DescribeCluster request makes the response list the cordoned and draining nodes, as
	// AppendNodeIDs writes them.
	TagClosedNodes = 10_033
	// TagPlaced in an AlterPartitionReassignments request means that the placement rules have chosen the replicas
	// and not an operator, so the partitions are not pinned.
	TagPlaced = 10_034
)

// Tag returns the value of a tagged field.
func Tag(tags *kmsg.Tags, tag uint32) (value []byte, found bool) {
	tags.Each(func(t uint32, v []byte) {
		if t == tag {
			value, found = v, true
		}
	})
	return value, found
}

// SetMessage stores a message in a tagged field.
func SetMessage(tags *kmsg.Tags, tag uint32, m proto.Message) error {
	value, err := proto.Marshal(m)
	if err == nil {
		tags.Set(tag, value)
	}
	return err
}

// Message decodes a tagged field into m, if the field is present.
func Message(tags *kmsg.Tags, tag uint32, m proto.Message) (found bool, err error) {
	value, found := Tag(tags, tag)
	return found, proto.Unmarshal(value, m)
}
