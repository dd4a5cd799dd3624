// Package groups lists, describes, resets and deletes groups of every type as a Kafka client.
package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
)

// The types of group.
const (
	Classic  = "classic"
	Consumer = "consumer"
	Streams  = "streams"
	Share    = "share"
)

const offsetsTopic = "__consumer_offsets"

// Client operates on the groups of a cluster.
type Client struct {
	Kafka        *kgo.Client
	Admin        *kadm.Client
	AllowPartial client.Partial
}

// Summary is a group in a list.
type Summary struct {
	Name         string `json:"name"`
	State        string `json:"state"`
	ProtocolType string `json:"protocolType"`
	Coordinator  int32  `json:"coordinator"`
	Type         string `json:"type"`
}

// Filter selects groups. An empty field matches every group.
type Filter struct {
	States, Types []string
}

// List returns the groups that match f, sorted by name.
func (c Client) List(ctx context.Context, f Filter) ([]Summary, error) {
	listed, err := client.ListGroups(ctx, c.Kafka, f.States...)
	if err = c.AllowPartial(err, "list the groups"); err != nil {
		return nil, err
	}
	list := []Summary{}
	for _, g := range listed.Sorted() {
		// Brokers that predate group types neither report them nor filter by them.
		kind := cmp.Or(strings.ToLower(g.GroupType), Classic)
		if len(f.Types) == 0 || slices.Contains(f.Types, kind) {
			list = append(list, Summary{Name: g.Group, State: g.State, ProtocolType: g.ProtocolType, Coordinator: g.Coordinator, Type: kind})
		}
	}
	return list, nil
}

// Leaderless counts the partitions of the offsets topic that have no leader. List omits their groups without an
// error, because metadata names only live nodes. Both counts are 0 for a user who may not describe the topic.
func (c Client) Leaderless(ctx context.Context) (leaderless, total int, err error) {
	topics, err := c.Admin.ListTopicsWithInternal(ctx, offsetsTopic)
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return 0, 0, err
	}
	partitions := topics[offsetsTopic].Partitions
	return withoutLeader(partitions), len(partitions), nil
}

func withoutLeader(partitions kadm.PartitionDetails) (n int) {
	for _, p := range partitions {
		if p.Leader < 0 {
			n++
		}
	}
	return n
}

// unreached maps the groups of the failed requests in err to their errors.
func unreached(err error) map[string]error {
	failed := map[string]error{}
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	if !ok {
		return failed
	}
	for _, s := range shards.Errs {
		var names []string
		switch r := s.Req.(type) {
		case *kmsg.DeleteGroupsRequest:
			names = r.Groups
		case *kmsg.DescribeGroupsRequest:
			names = r.Groups
		}
		for _, name := range names {
			failed[name] = s.Err
		}
	}
	return failed
}
