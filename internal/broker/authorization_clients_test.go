package broker

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Clients work with the ACLs that kafka-acls makes for --producer and --consumer, and are told at once what they lack.
func TestClientsWithTheirRights(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		group := topicRight("user1", acl.Read, "readers")
		group.Resource = acl.Group
		w.grant([]holder{{acls: []acl.Binding{
			topicRight("user0", acl.Write, "made"), topicRight("user0", acl.Describe, "made"), topicRight("user0", acl.Create, "made"),
			topicRight("user1", acl.Read, "made"), topicRight("user1", acl.Describe, "made"), group,
		}}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		producer := b.client(kgo.SASL(as("user0", rightsPassword)["PLAIN"]), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(0))
		defer producer.Close()
		b.must(producer.ProduceSync(ctx, &kgo.Record{Topic: "made", Value: []byte("x")}).FirstErr())
		for _, topic := range []string{hidden, "nobody's"} {
			if err := producer.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Errorf("a record for %s: %v", topic, err)
			}
		}

		consumer := b.client(kgo.SASL(as("user1", rightsPassword)["PLAIN"]), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(".*"), kgo.ConsumeRegex())
		defer consumer.Close()
		fetches := consumer.PollFetches(ctx)
		b.must(fetches.Err())
		wantEqual(t, "records of all topics that it may see", len(fetches.Records()), 1)
		b.must(consumer.CommitUncommittedOffsets(ctx))

		stranger := b.client(kgo.SASL(as("user1", rightsPassword)["PLAIN"]), kgo.ConsumerGroup("others"), kgo.ConsumeTopics("made"))
		defer stranger.Close()
		if err := stranger.PollFetches(ctx).Err(); !errors.Is(err, kerr.GroupAuthorizationFailed) {
			t.Errorf("a member of a group that it may not read: %v", err)
		}
	}, withRights)
}

// Whatever a client without rights sends, nothing changes, and it learns no name that it has not named.
func TestWithoutRightsNothingHappens(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		const unheard = "unheard-of"
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		w.topic("t")
		w.topic(unheard)
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group, commit.Generation = unheard, -1
		w.nameTopics(commit, unheard)
		do[*kmsg.OffsetCommitResponse](w.as(rightsSuper), commit, 8)
		b.user(unheard, "x")
		b.settle()
		records := func() (n int64) {
			b.broker.opts.Replicas.Partitions(func(p *replica.Partition) bool {
				n += p.HighWatermark()
				return true
			})
			return n
		}
		image, asked, written := b.ctl.Image().Index(), len(b.ctl.asked), records()
		for seed := range uint64(5) {
			r := rand.New(rand.NewPCG(seed, 1))
			for _, row := range apis() {
				for version := row.min; version <= row.max; version++ {
					req := kmsg.RequestForKey(row.key)
					if seed > 0 {
						fill(reflect.ValueOf(req).Elem(), r, 0)
					}
					resp := w.response("user0", req, version)
					if resp != nil && bytes.Contains(resp.AppendTo(nil), []byte(unheard)) {
						t.Errorf("%s version %d tells %v", row.name, version, resp)
					}
				}
			}
		}
		b.settle()
		for _, cmd := range b.ctl.asked[asked:] {
			t.Log(cmd)
		}
		wantEqual(t, "changes, commands and records", []any{b.ctl.Image().Index(), len(b.ctl.asked), records()}, []any{image, asked, written})
	}, withRights)
}
