package broker

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

func TestStuckQueuesRequireDescribe(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		visible := wire.StuckQueue{Group: "app", Topic: seen}
		b.broker.opts.StuckQueues = func() []wire.StuckQueue {
			return []wire.StuckQueue{{Group: "other", Topic: seen}, visible, {Group: "app", Topic: hidden}}
		}
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		onGroup := topicRight("user0", acl.Describe, "app")
		onGroup.Resource = acl.Group
		w.grant([]holder{{acls: []acl.Binding{onGroup, topicRight("user0", acl.Describe, seen)}}})

		req := listOf(seen)
		req.UnknownTags.Set(wire.TagStuckQueues, []byte{})
		encoded, _ := wire.Tag(&do[*kmsg.ListOffsetsResponse](w.as("user0"), req, 11).UnknownTags, wire.TagStuckQueues)
		var got []wire.StuckQueue
		b.must(json.Unmarshal(encoded, &got))
		wantEqual(t, "stuck queues", got, []wire.StuckQueue{visible})
	}, withRights)
}
