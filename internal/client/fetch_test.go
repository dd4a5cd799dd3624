package client

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// newestVersion is a broker that responds in the highest version that a request permits.
type newestVersion struct{}

func (newestVersion) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(req.MaxVersion())
	return req.ResponseKind(), nil
}

func TestATopicWithoutAnIDIsFetchedByName(t *testing.T) {
	req := kmsg.NewPtrFetchRequest()
	for id, want := range map[[16]byte]int16{{}: 12, {1}: req.MaxVersion()} {
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: id}}
		resp, err := Fetch(t.Context(), newestVersion{}, req)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Version != want {
			t.Errorf("topic ID %x: got version %d, want %d", id, resp.Version, want)
		}
	}
}
