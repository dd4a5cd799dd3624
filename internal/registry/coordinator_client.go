package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/registry/rpc"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// schemaTerm is the period in which one node serves the registry: the leader or, while the topic does not exist, this node.
type schemaTerm struct {
	node, epoch int32
	ctx         context.Context // ends with the term
	end         context.CancelFunc
}

func newSchemaTerm(node, epoch int32) *schemaTerm {
	ctx, end := context.WithCancel(context.Background())
	return &schemaTerm{node: node, epoch: epoch, ctx: ctx, end: end}
}

// follow starts a new term if the leader has changed.
func (s *Schemas) follow(img *metadata.Image) {
	node, epoch := s.options.NodeID, int32(-1)
	if t := img.TopicByName(state.Topic); t != nil {
		node, epoch = t.Partitions[0].Leader, t.Partitions[0].LeaderEpoch
	}
	if old := s.term.Load(); old.node != node || old.epoch != epoch {
		s.term.Store(newSchemaTerm(node, epoch))
		old.end()
	}
}

// Resolve returns the schema with an ID or a GUID, and waits out a failover. schemas.ErrNotFound is certain: the schema did
// not exist at some moment during the call. Any other error is temporary.
func (s *Schemas) Resolve(ctx context.Context, key schema.Key) (r *state.Resolved, _ error) {
	ctx, cancel := context.WithTimeout(ctx, s.options.Topic.WriteTimeout)
	defer cancel()
	err := retry(ctx, func() error {
		return s.attempt(ctx, func(ctx context.Context, leader rpc.Service) (err error) {
			if r, err = leader.Resolve(ctx, key); errors.Is(err, state.ErrNotFound) {
				return nil
			}
			return err
		})
	})
	if r == nil && err == nil {
		err = state.ErrNotFound
	}
	return r, err
}

// A Gate runs one attempt of a request when it has its turn, or returns why it cannot.
type Gate func(attempt func() error) error

// Call has the leader serve an API request, and waits out a failover until ctx ends. After an error, the outcome is unknown.
// Each attempt passes the gate, so a request that keeps failing does not block the others.
func (s *Schemas) Call(ctx context.Context, req *registryv1.Request, gate Gate) (resp *registryv1.Response, _ error) {
	call := func(ctx context.Context, leader rpc.Service) (err error) {
		resp, err = leader.Call(ctx, req)
		return err
	}
	attempt := func() error { return gate(func() error { return s.attempt(ctx, call) }) }
	if req.GetMethod() != http.MethodDelete {
		err := retry(ctx, attempt)
		return resp, err
	}
	// A repeated deletion of the latest version would delete another one, so only the wait for a leader is retried.
	if _, err := s.Resolve(ctx, schema.Key{}); err != nil && !errors.Is(err, state.ErrNotFound) {
		return nil, err
	}
	err := attempt()
	return resp, err
}

func retry(ctx context.Context, attempt func() error) (cause error) {
	for began := time.Now(); ; {
		err := attempt()
		if err == nil {
			return nil
		}
		if cause == nil || ctx.Err() == nil && !errors.Is(err, rpc.ErrNoResponse) { // the deadline explains less than the failure before it
			cause = err
		}
		select {
		case <-time.After(clock.Backoff(time.Since(began), 5*time.Millisecond, 100*time.Millisecond)):
		case <-ctx.Done():
			return cause
		}
	}
}

func (s *Schemas) attempt(ctx context.Context, call func(context.Context, rpc.Service) error) error {
	term := s.term.Load()
	switch term.node {
	case metadata.NoLeader:
		return fmt.Errorf("%s has no leader", state.Topic)
	case s.options.NodeID:
		return call(ctx, s.Local())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(term.ctx, cancel)() // a silent leader would hold the call until its deadline
	if err := call(ctx, s.settings.Peers.Node(term.node)); err != nil {
		return fmt.Errorf("node %d: %w", term.node, err)
	}
	return nil
}

// Local returns the service of this node, which forwards nothing.
func (s *Schemas) Local() rpc.Service { return localSchemas{s} }

type localSchemas struct{ s *Schemas }

// Call implements schemarpc.Service.
func (l localSchemas) Call(ctx context.Context, req *registryv1.Request) (*registryv1.Response, error) {
	return l.s.settings.Serve(ctx, req)
}

// Resolve implements schemarpc.Service.
func (l localSchemas) Resolve(ctx context.Context, key schema.Key) (*state.Resolved, error) {
	current, err := l.s.Read(ctx)
	if unsettled, ok := errors.AsType[*state.UnsettledError](err); ok {
		return unsettled.Resolve(key)
	}
	if err != nil {
		return nil, err
	}
	return current.Resolve(key)
}
