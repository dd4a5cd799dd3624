package offline

import (
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
)

func TestDumpShareGroupRecords(t *testing.T) {
	partitions := ledger.Ledger{Epoch: 7, Topics: map[ledger.TopicID]*ledger.Topic{
		{1}: {Name: "t", Initialized: []int32{0}, Initializing: map[int32]int64{1: 42}},
		{2}: {Name: "u", Deleting: true},
	}}
	for _, c := range []struct {
		version int16
		value   []byte
		want    string
	}{
		{10, consumer.EncodeShareProfile(&consumer.Profile{ClientID: "c", ClientHost: "/h"}), "share-member[{member m} {clientId c} {host /h} {topics []}]"},
		{11, consumer.EncodeShareGroup(consumer.GroupValue{Epoch: 3}), "share-group[{epoch 3}]"},
		{12, nil, "share-target-epoch-deleted[]"},
		{13, consumer.EncodeTarget(consumer.Set{{}: {1}}), "share-target[{member m} {target [AAAAAAAAAAAAAAAAAAAAAA:1]}]"},
		{14, consumer.EncodeShareCurrent(&consumer.Current{Epoch: 3}), "share-assignment[{member m} {epoch 3} {previousEpoch 0} {state stable} {assigned []} {revoking []}]"},
		{15, partitions.Encode(), "share-partitions[{stateEpoch 7} {initialized [t:0]} {initializing [t:1@42]} {deleting [u]} {deletesGroup false}]"},
	} {
		record := modernGroupRecord(group.Key{Version: c.version, Group: "g", Name: "m"}, c.value)
		if got := fmt.Sprint(record.kind, record.fields[1:]); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
