package client

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// namedFetch is a fetch in the last version that identifies topics by name.
type namedFetch struct{ *kmsg.FetchRequest }

func (namedFetch) MaxVersion() int16 { return 12 }

// Fetch sends a fetch of one topic, by name if it has no ID. Kafka offers the later versions even while
// inter.broker.protocol.version is too low for topic IDs.
func Fetch(ctx context.Context, broker kmsg.Requestor, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	if req.Topics[0].TopicID != [16]byte{} {
		return req.RequestWith(ctx, broker)
	}
	resp, err := broker.Request(ctx, namedFetch{req})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.FetchResponse), nil
}
