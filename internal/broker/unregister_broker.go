package broker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// unregisterMillis is the timeout of UnregisterBroker, whose request has none.
const unregisterMillis = 30_000

// UnregisterBroker (key 64), version 0, at any broker, which forwards it to the controller (KIP-500):
// permanently removes a broker. The broker must be dead and have no replicas.
func (b *Broker) unregisterBroker(c *call, req *kmsg.UnregisterBrokerRequest) kmsg.Response {
	ctx, cancel := c.withTimeout(unregisterMillis)
	defer cancel()
	resp := kmsg.NewPtrUnregisterBrokerResponse()
	if err := c.session.authorizeCluster(acl.Alter); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return resp
	}
	began := time.Now()
	response, tried, err := b.ctl.Unregister(ctx, req.BrokerID)
	c.awaited(began)
	if err == nil {
		err = metadata.AnswerError(response)
	}
	done := change{action: "unregister broker", name: fmt.Sprint(req.BrokerID), op: acl.Alter, on: acl.Cluster}
	switch {
	case response.GetVoteTaken():
		done.action = "take vote"
		c.session.changed(b.authorizer(), done)
	case err == nil:
		c.session.changed(b.authorizer(), done)
	case response == nil || tried:
		c.session.outstanding(b.authorizer(), done)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = submitCode(err), message(err)
	}
	return resp
}
