package envelope

import (
	"context"
	"errors"
	"slices"
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// countingCall records the number of commands in each submission.
type countingCall struct {
	Call
	rounds []int
	err    error
}

func (c *countingCall) Submit(context.Context, *clusterv1.Command) (*clusterv1.Answer, error) {
	c.rounds = append(c.rounds, 1)
	return nil, c.err
}

func (c *countingCall) SubmitConcurrently(_ context.Context, commands []*clusterv1.Command) error {
	c.rounds = append(c.rounds, len(commands))
	return c.err
}

func TestTheTopicsOfAReversalFollowItsMirrorTogether(t *testing.T) {
	create := &clusterv1.Command{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{}}}
	topic := &clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{}}}
	adopt := &clusterv1.Command{Kind: &clusterv1.Command_AdoptMirrorEntries{AdoptMirrorEntries: &clusterv1.AdoptMirrorEntries{}}}
	for failure, want := range map[error][]int{nil: {1, 2, 3}, errors.New("rejected"): {1}} {
		counting := &countingCall{err: failure}
		err := (&call{Call: counting, ctx: t.Context()}).submitReversal([]*clusterv1.Command{create, adopt, adopt, topic, topic, topic})
		if !errors.Is(err, failure) || !slices.Equal(counting.rounds, want) {
			t.Errorf("submitted %v with the error %v, want %v and %v", counting.rounds, err, want, failure)
		}
	}
}
