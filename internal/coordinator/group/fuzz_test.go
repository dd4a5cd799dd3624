package group

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// FuzzMembers has two consumers of a group send arbitrary bytes as their subscriptions, and the leader as the assignments. Each gets its
// bytes, also from a coordinator that takes over. The account has at least the size of these bytes. The offsets of a topic can be deleted
// unless a subscription names it, as kmsg reads it, or cannot be read.
func FuzzMembers(f *testing.F) {
	subscription := func(version int16, topics ...string) []byte {
		m := kmsg.ConsumerMemberMetadata{Version: version, Topics: topics, UserData: []byte("data")}
		return m.AppendTo(nil)
	}
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0, 1}}}}
	f.Add(subscription(0, "t", "u"), subscription(3, "t"), assignment.AppendTo(nil), []byte{}, "t")
	f.Add(subscription(1, "t"), subscription(1), []byte{0}, assignment.AppendTo(nil), "u")
	f.Add(subscription(0), []byte{0, 0, 0xff, 0xff, 0xff, 0xff}, []byte{}, []byte{1}, "t")
	f.Add(subscription(0), []byte{0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 1, 't'}, []byte{}, []byte{1}, "t")
	f.Fuzz(func(t *testing.T, first, second, toFirst, toSecond []byte, topic string) {
		if len(topic) > 1<<15 || len(first)+len(second)+len(toFirst)+len(toSecond) > 64<<10 {
			return
		}
		b := newBench(t)
		b.o.Account = NewAccount(10, 1<<30, nil)
		b.reload(nil)
		sent := map[string][]byte{}
		for _, metadata := range [][]byte{first, second} {
			b.take(b.m.Join(b.when(), JoinRequest{
				Group: "g", ProtocolType: consumerProtocol, SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute,
				Protocols: []Protocol{{Name: "range", Metadata: bytes.Clone(metadata)}},
			}, func(a JoinAnswer) {
				if a.Err != nil {
					t.Fatal(a.Err)
				}
				for _, m := range a.Members {
					sent[m.ID] = m.Metadata
				}
			}))
		}
		b.advance(7 * time.Second)
		if len(sent) != 2 || !bytes.Equal(sent["-1"], first) || !bytes.Equal(sent["-2"], second) {
			t.Fatalf("the leader is told %q", sent)
		}
		assigned := map[string][]byte{"-1": toFirst, "-2": toSecond}
		for _, id := range []string{"-2", "-1"} {
			b.take(b.m.Sync(b.when(), SyncRequest{Group: "g", MemberID: id, Generation: 1, Assignments: assigned}, func(a SyncAnswer) {
				if a.Err != nil || !bytes.Equal(a.Assignment, assigned[id]) {
					t.Fatalf("%s is given %x, want %x: %v", id, a.Assignment, assigned[id], a.Err)
				}
			}))
		}
		for _, again := range []bool{false, true} {
			if again {
				b.reload(coordinator.ErrNotCoordinator)
			}
			checkMembers(t, b, sent, assigned)
			checkSubscribed(t, b, topic, first, second)
		}
	})
}

func checkMembers(t *testing.T, b *bench, sent, assigned map[string][]byte) {
	t.Helper()
	brought := int64(0)
	b.take(b.m.Describe(b.when(), "g", func(d Description) {
		if d.Err != nil || d.State != Stable || len(d.Members) != 2 {
			t.Fatalf("%+v", d)
		}
		for _, m := range d.Members {
			brought += int64(len(m.Metadata) + len(m.Assignment))
			if !bytes.Equal(m.Metadata, sent[m.ID]) || !bytes.Equal(m.Assignment, assigned[m.ID]) {
				t.Fatalf("%s is described as %x and %x, want %x and %x", m.ID, m.Metadata, m.Assignment, sent[m.ID], assigned[m.ID])
			}
		}
	}))
	if held := b.o.Account.bytes.Load(); held < 2*brought { // their record has it again
		t.Fatalf("the account holds %d bytes, the members have brought %d", held, brought)
	}
}

func checkSubscribed(t *testing.T, b *bench, topic string, subscriptions ...[]byte) {
	t.Helper()
	named := false
	for _, p := range subscriptions {
		m := kmsg.ConsumerMemberMetadata{}
		if len(p) >= 2 {
			p = append([]byte{0, 0}, p[2:]...) // later versions only add to the end
		}
		// It has no user data in the end where they are missing, which no reader of the topics minds.
		if m.ReadFrom(p) != nil && m.ReadFrom(append(bytes.Clone(p), 0xff, 0xff, 0xff, 0xff)) != nil {
			return
		}
		named = named || slices.Contains(m.Topics, topic)
	}
	b.take(b.m.DeleteOffsets(b.when(), "g", []TopicPartition{{topic, 0}}, func(a CommitAnswer) {
		if a.Err != nil || (a.Errs[0] != nil) != named {
			t.Fatalf("the deletion of %q's offsets: %v %v, subscribed: %t", topic, a.Err, a.Errs, named)
		}
	}))
}
