package history

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// coordinatorClient follows the coordinator of a group. kgo.Client.Request would keep sending heartbeats to a former one.
type coordinatorClient struct {
	k           *kgo.Client
	groupID     string
	coordinator *kgo.Broker // nil: unknown
}

// Request implements kmsg.Requestor. It sends a request to the coordinator once, so a rejection is final.
func (c *coordinatorClient) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	if c.coordinator == nil {
		node, err := findCoordinator(ctx, c.k, c.groupID)
		if err != nil {
			return nil, err
		}
		c.coordinator = c.k.Broker(int(node))
	}
	resp, err := c.coordinator.Request(ctx, req)
	if err != nil {
		c.coordinator = nil
	}
	return resp, err
}

// errorFor returns the error of a code, and forgets a coordinator that may have moved.
func (c *coordinatorClient) errorFor(code int16) error {
	err := kerr.ErrorForCode(code)
	if kerr.IsRetriable(err) {
		c.coordinator = nil
	}
	return err
}
