package relay

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/rpc"
	relayv1 "github.com/chronik-stream/chronik/proto/relay/v1"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

var (
	errNoStore  = errors.New("it has no object store")
	errNoMemory = errors.New("its memory for relayed records is full; raise memory.limit")
	errRange    = errors.New("the leader sent an invalid range")
)

// Tickets never claim the batches that the leader rejects, or recognizes as duplicates, but those occupy the memory of
// their whole object. An object can be evicted if no ticket has claimed any of it for this long.
const (
	firstClaimWait = 2 * requestTimeout // the leader may still wait for other followers
	nextClaimWait  = 200 * time.Millisecond
)

// downloadTimeout ends a download shortly before its leader stops waiting, so that the leader learns the cause.
const downloadTimeout = requestTimeout - 50*time.Millisecond

// staging holds the payloads that this broker has downloaded as a follower.
type staging struct {
	mu      sync.Mutex
	objects map[objectKey]*staged
}

// staged is this broker's range of one object.
type staged struct {
	position int64
	data     []byte
	left     int64 // bytes that no ticket has claimed yet
	since    time.Time
	stale    time.Time // from when the object can be evicted
}

// Register serves the Stage calls of other brokers.
func (r *Relay) Register(s grpc.ServiceRegistrar) { relayv1.RegisterRelayServer(s, server{relay: r}) }

type server struct {
	relayv1.UnimplementedRelayServer
	relay *Relay
}

// Stage implements relayv1.RelayServer.
func (s server) Stage(ctx context.Context, q *relayv1.StageRequest) (*relayv1.StageResponse, error) {
	r := s.relay
	if r.opts.Store == nil {
		return nil, errNoStore
	}
	position, size := q.GetRange().GetPosition(), q.GetRange().GetSize()
	if position < 0 || size <= 0 {
		return nil, errRange
	}
	if !r.take(size) {
		return nil, errNoMemory
	}
	caller, _ := rpc.CallerFrom(ctx)
	key := objectKey{caller.NodeID, q.GetObject()}
	data, err := r.download(ctx, key.name(r.opts.Image().ClusterID()), q.GetRange())
	if err != nil || q.GetProbe() {
		r.memory.give(size)
		return &relayv1.StageResponse{}, err
	}
	r.staging.mu.Lock()
	defer r.staging.mu.Unlock()
	r.unstageLocked(key)
	r.staging.objects[key] = &staged{position: position, data: data, left: size, since: time.Now(), stale: time.Now().Add(firstClaimWait)}
	chans.Signal(r.expiring)
	return &relayv1.StageResponse{}, nil
}

// download reads and verifies a range of an object.
func (r *Relay) download(ctx context.Context, name string, wanted *relayv1.StageRequest_Range) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	r.metrics.requests.WithLabelValues("get").Inc()
	body, err := r.opts.Store.Get(ctx, name, wanted.GetPosition(), wanted.GetSize())
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data := make([]byte, wanted.GetSize())
	if _, err := io.ReadFull(body, data); err != nil {
		return nil, err
	}
	if crc32.Checksum(data, castagnoli) != wanted.GetCrc() {
		return nil, fmt.Errorf("the store returned corrupt data for %s", name)
	}
	return data, nil
}

// Redeem fills payload with the bytes that a leader's ticket names. It reports false if they are not staged.
func (r *Relay) Redeem(leader int32, t *replicav1.Ticket, payload []byte) bool {
	data := r.claim(objectKey{leader, t.GetObject()}, t.GetPosition(), int64(len(payload)))
	if data == nil {
		r.metrics.failures.WithLabelValues(stepRedeem).Inc()
		return false
	}
	copy(payload, data)
	return true
}

// claim returns staged bytes, or nil. It frees their object once all its bytes are claimed.
func (r *Relay) claim(key objectKey, position, size int64) []byte {
	r.staging.mu.Lock()
	defer r.staging.mu.Unlock()
	s := r.staging.objects[key]
	if s == nil {
		return nil
	}
	from := position - s.position
	if position < s.position || from > int64(len(s.data))-size {
		return nil
	}
	s.left, s.stale = s.left-size, time.Now().Add(nextClaimWait)
	if s.left <= 0 {
		r.unstageLocked(key)
	}
	return s.data[from : from+size]
}

func (r *Relay) unstageLocked(key objectKey) {
	if s := r.staging.objects[key]; s != nil {
		delete(r.staging.objects, key)
		r.memory.give(int64(len(s.data)))
	}
}

// evictStaged frees the objects whose remaining tickets are overdue.
func (r *Relay) evictStaged() {
	r.staging.mu.Lock()
	defer r.staging.mu.Unlock()
	now := time.Now()
	for key, s := range r.staging.objects {
		if now.After(s.stale) {
			r.unstageLocked(key)
		}
	}
}

// expireStaged frees the objects that were staged before a time, and returns the number of the others.
func (r *Relay) expireStaged(before time.Time) (left int) {
	r.staging.mu.Lock()
	defer r.staging.mu.Unlock()
	for key, s := range r.staging.objects {
		if s.since.Before(before) {
			r.unstageLocked(key)
		}
	}
	return len(r.staging.objects)
}
