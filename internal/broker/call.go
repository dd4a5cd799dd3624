package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// call is one request that is being served. Immediate and deferred handlers may keep copies of its fields, not the call
// itself.
type call struct {
	row           *row
	version       int16
	correlationID int32
	clientID      string // "" if it was null
	size          int    // bytes in the request body; set only if kmsg decodes the body
	elements      int    // total number of array elements in the request body; set together with size
	session       *session
	start         time.Time       // when the request was read
	queue         time.Duration   // time from start until the handler ran
	remote        time.Duration   // time that the handler has spent waiting so far; see awaited
	ctx           context.Context // for blocking handlers; canceled by Broker.Close or after blockingTimeout
	quota         *quota.Client   // nil if there are no quotas
	throttle      time.Duration   // throttle time that the controller has imposed
	repeats       bool            // clients retry this command automatically until it gets a response
}

// host returns the client's address without the port, as group descriptions show it.
func (c *call) host() string { return c.session.host }

// listener returns the name of the listener that the client uses.
func (c *call) listener() string { return c.session.client.Endpoint().Name }

// detach returns a new call that keeps only the request's version and the client's identity. Any goroutine can
// authorize and submit commands with it, also after the request has ended.
func (c *call) detach() *call {
	s := c.session
	identity := &session{broker: s.broker, client: s.client, host: s.host, user: s.user, subject: s.subject}
	return &call{version: c.version, clientID: c.clientID, session: identity}
}

// withTimeout returns c.ctx, limited by the request's own timeout if that is positive.
func (c *call) withTimeout(timeoutMillis int32) (context.Context, context.CancelFunc) {
	if timeoutMillis <= 0 {
		return c.ctx, func() {}
	}
	return context.WithTimeout(c.ctx, time.Duration(timeoutMillis)*time.Millisecond)
}

// maxCommand is the size of the largest request that is forwarded to the controller. The changes of a larger
// one would not fit into an entry of the metadata log, and messages between nodes have a size limit.
const maxCommand = 8 << 20

// submit sends a command to the controller on the client's behalf, and audits it. A rejection of the whole
// command is returned as an error.
func (c *call) submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	if c.size > maxCommand {
		return nil, metadata.Errorf(codePolicyViolation, "the request has %d bytes, but the controller accepts at most %d; split it into smaller requests", c.size, maxCommand)
	}
	cmd.Client = &clusterv1.Client{User: c.session.user, ClientId: text(c.clientID)}
	allowedBy := c.session.broker.authorizer() // captured first, because the command may change the ACLs
	began := time.Now()
	response, err := c.session.broker.ctl.Submit(ctx, cmd)
	c.awaited(began)
	c.session.audit(allowedBy, cmd, response, c.repeats)
	if err != nil {
		return nil, err
	}
	c.throttle = max(c.throttle, time.Duration(response.GetThrottleMs())*time.Millisecond)
	return response, metadata.AnswerError(response)
}

// awaited records the time since began as waiting time, mostly for other nodes, so that it is not charged as
// processing time.
func (c *call) awaited(began time.Time) { c.remote += time.Since(began) }

// reply sends the response of a deferred handler. The response keeps its position among the connection's
// responses.
type reply struct {
	broker        *Broker
	slot          *listener.Slot
	row           *row
	version       int16
	correlationID int32
	start         time.Time
	queue         time.Duration
	local         atomic.Int64 // nanoseconds that the handler ran; negative until the handler has returned
	quota         *quota.Client
}

// send completes the request with resp, which is written after all earlier responses of the connection. It sets
// the version of resp. It must be called exactly once, from any goroutine, and never blocks.
func (r *reply) send(resp kmsg.Response) {
	timing := r.timing()
	if r.quota != nil {
		r.broker.charge(r.slot.Client(), r.quota, timing.Local, 0, resp)
	}
	resp.SetVersion(r.version)
	r.slot.Buf = encode(r.slot.Buf, r.row.key, r.version, r.correlationID, resp)
	r.finish(timing, len(r.slot.Buf)).Flush()
}

// timing returns how the request has spent its time so far.
func (r *reply) timing() listener.Timing {
	served := time.Since(r.start) - r.queue
	local := served
	if l := r.local.Load(); l >= 0 {
		local = min(time.Duration(l), served)
	}
	return listener.Timing{Key: r.row.key, Requests: 1, Read: r.start, Queue: r.queue, Local: local, Remote: served - local}
}

// finish completes the slot, which holds a response of the given size. The caller flushes the connection.
func (r *reply) finish(timing listener.Timing, bytes int) *listener.Client {
	timing.Bytes = bytes
	r.slot.Time(timing)
	c := r.slot.Client()
	r.slot.Done()
	return c
}

// encode appends a response with its header.
func encode(dst []byte, key, version int16, correlationID int32, resp kmsg.Response) []byte {
	start := len(dst)
	dst = wire.BeginResponse(dst, key, version, correlationID)
	whole := resp.AppendTo(dst)
	invariant.Check(whole != nil, "responses-fit", "a response of key %d has a string or an array that is too long for its length", key)
	if whole != nil { // if encoding failed, send only the header, so that the client fails instead of waiting
		dst = whole
	}
	wire.EndResponse(dst, start, 0)
	return dst
}
