package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

func advertisedKeys(c *rawConn, prefix string) (keys []int16) {
	for _, k := range do[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{}, 2).ApiKeys {
		if strings.HasPrefix(apiName(k.ApiKey), prefix) {
			keys = append(keys, k.ApiKey)
		}
	}
	return keys
}

func TestConsumerGroupsNeedTheirFeature(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		m := newGroupMember(b.dial(), "g", "a", "t")
		wantEqual(t, "a new cluster", advertisedKeys(m.rawConn, "ConsumerGroup"), "[68 69]")
		b.ctl.apply(metadata.FeatureRecord(metadata.GroupVersion, 0))
		wantEqual(t, "level 0", []any{advertisedKeys(m.rawConn, "ConsumerGroup"), m.beat(), m.describe(), m.listed()}, "[[] 35 35 unlisted]")
		wantEqual(t, "advice", strings.Contains(orNullText(m.last.ErrorMessage), "cluster upgrade"), true)
	})
}

func TestConsumerProtocolCanBeDisabled(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		m := newGroupMember(b.dial(), "g", "a", "t")
		wantEqual(t, "codes", []any{m.beat(), m.describe()}, "[35 35]")
	}, func(b *box) {
		b.flags = []config.Setting{{Name: "group.coordinator.rebalance.protocols", Value: "classic"}}
	})
}

func TestConsumerGroupFollowsTheCluster(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.export(1000)
		b.topic("t", 2)
		m := newGroupMember(b.dial(), "g", "", "t")
		m.req.MemberID = *do[*kmsg.ConsumerGroupHeartbeatResponse](m.rawConn, &m.req, 0).MemberID
		wantEqual(t, "the broker's interval", m.await(2).last.HeartbeatIntervalMillis, 6000)
		alterIn(m.rawConn, 1, ops(groupResource, "g", "consumer.heartbeat.interval.ms=7000"))
		wantEqual(t, "the group's interval", m.await(2).last.HeartbeatIntervalMillis, 7000)

		m.commit(9, m.req.MemberEpoch, 0)
		wantEqual(t, "metrics", b.scrape("kafka_consumergroup_members", "kafka_consumergroup_current_offset_sum"),
			`[kafka_consumergroup_current_offset_sum{consumergroup="g",topic="t"} 7 kafka_consumergroup_members{consumergroup="g"} 1]`)

		grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 3}}}
		do[*kmsg.CreatePartitionsResponse](m.rawConn, grow, 3)
		m.await(3)
		b.deleteTopic("t")
		id := b.topic("t", 3)
		wantEqual(t, "the new topic", []any{m.await(0).await(3).req.Topics[0].TopicID == id, m.fetch(nil, -1)}, "[true 0/0]")

		before := m.describe()
		huge := m.try(func(r *consumerBeat) { r.SubscribedTopicRegex = new(strings.Repeat("t", 30_000)) })
		wantEqual(t, "a huge pattern", []any{huge, m.describe()}, []any{codeInvalidRegularExpression, before})
	}, func(b *box) {
		b.flags = []config.Setting{{Name: "group.consumer.heartbeat.interval.ms", Value: "6000"}}
	})
}

func TestConsumerGroupsRevealNoTopic(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		allow := func(topics ...string) {
			read := topicRight("user0", acl.Read, "g")
			read.Resource = acl.Group
			h := holder{acls: []acl.Binding{read}}
			for _, topic := range topics {
				h.acls = append(h.acls, topicRight("user0", acl.Describe, topic))
			}
			w.grant([]holder{h})
			time.Sleep(2 * time.Second)
		}
		allow(seen)
		m, super := newGroupMember(w.as("user0"), "g", "a"), newGroupMember(w.as(rightsSuper), "g", "b")
		m.req.SubscribedTopicRegex, super.req.SubscribedTopicRegex = new("seen|hidden"), new("seen|hidden")
		wantEqual(t, "one topic", []any{m.beat(), m.partitions(), m.describe()}, "[0 [0] Stable/uniform/2/2[1@2:1>1]]")
		allow(seen, hidden)
		wantEqual(t, "granted", []any{m.beat(), m.partitions()}, "[0 [0 0]]")
		super.beat()
		allow()
		wantEqual(t, "revoked", []any{m.beat(), m.partitions(), m.beat()}, "[0 [] 0]")
		super.await(2)
		wantEqual(t, "the other member's topics", m.describe(), codeTopicAuthorizationFailed)
	}, withRights)
}
