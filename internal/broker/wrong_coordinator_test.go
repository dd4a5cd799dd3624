package broker

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupsAt returns two groups that a broker coordinates.
func (b *box) groupsAt(broker int32) []string {
	var ids []string
	for i := 0; len(ids) < 2; i++ {
		id := fmt.Sprint("g", i)
		if _, leader := groupLeader(b.ctl.Image(), id); leader == broker {
			ids = append(ids, id)
		}
	}
	return ids
}

func TestAConnectionThatStaysAtTheWrongCoordinatorIsClosed(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.ctl.addBroker(2)
		b.groupTopic()
		id := b.groupsAt(2)[0]
		for _, test := range []struct {
			req     kmsg.Request
			version int16
		}{
			{&kmsg.ConsumerGroupHeartbeatRequest{Group: id}, 1},
			{&kmsg.ShareGroupHeartbeatRequest{GroupID: id}, 1},
			{&kmsg.StreamsGroupHeartbeatRequest{Group: id}, 0},
			{commitOf(id, 1, ""), 9},
			{&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: id}}}, 9},
		} {
			c := b.dial()
			for range 16 { // four seconds of retries
				c.send(test.req, test.version)()
				time.Sleep(250 * time.Millisecond)
			}
			c.send(test.req, test.version)
			if _, err := c.read(test.req, test.version, c.next); !errors.Is(err, io.EOF) {
				t.Errorf("%s: got error %v, want a closed connection", kmsg.NameForKey(test.req.Key()), err)
			}
		}
	})
}

func TestOrdinaryRequestsAtTheWrongCoordinatorKeepTheConnection(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 1)
		b.ctl.addBroker(2)
		b.groupTopic()
		here, elsewhere := b.groupsAt(1), b.groupsAt(2)
		c := b.dial()
		commit := func(what, id string, want int16) {
			t.Helper()
			wantEqual(t, what, do[*kmsg.OffsetCommitResponse](c, commitOf(id, 1, ""), 9).Topics[0].Partitions[0].ErrorCode, want)
		}
		for range 2 {
			for range 20 {
				commit("a burst", elsewhere[0], codeNotCoordinator)
			}
			time.Sleep(time.Minute)
		}
		for i := range 20 {
			commit("alternating groups", elsewhere[i%2], codeNotCoordinator)
			time.Sleep(time.Second)
		}
		for range 20 {
			commit("another broker's group on a shared connection", elsewhere[0], codeNotCoordinator)
			commit("this broker's group on a shared connection", here[0], codeNone)
			time.Sleep(time.Second)
		}
		b.ctl.fence(2)
		for range 20 {
			commit("a group without a coordinator", elsewhere[0], codeNotCoordinator)
			time.Sleep(time.Second)
		}
	})
}
