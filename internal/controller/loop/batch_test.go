package loop

import (
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// A broker's epoch is the index of the entry that registers it, which is not known while the entry
// is made. Registrations of different brokers can share an entry; other commands after them wait
// for the next one.
func TestRegistrationsShareAnEntryWithNobodyElse(t *testing.T) {
	register := func(id int32) *clusterv1.Command {
		return &clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{RegisterBroker: &clusterv1.RegisterBroker{
			Request: &clusterv1.RegisterRequest{NodeId: id},
		}}}
	}
	b := &batch{}
	add := func(cmd *clusterv1.Command) bool {
		if !b.admits(cmd) {
			return false
		}
		b.add(&job{cmd: cmd}, []*metadatav1.Record{{}}, 1, &clusterv1.Answer{})
		return true
	}
	for _, tc := range []struct {
		cmd  *clusterv1.Command
		want bool
	}{
		{fence(1), true}, {register(2), true}, {register(3), true}, {register(2), false}, {fence(2), false}, {createTopic("t"), false},
	} {
		if got := add(tc.cmd); got != tc.want {
			t.Errorf("%v: admitted %v, want %v", tc.cmd, got, tc.want)
		}
	}
}
