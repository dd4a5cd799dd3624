package relay

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sort"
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
	errRanges   = errors.New("the leader sent invalid ranges")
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

// staged is the ranges of one object.
type staged struct {
	ranges []stagedRange // in ascending order
	bytes  int64
	left   int64 // bytes that no ticket has claimed yet
	since  time.Time
	stale  time.Time // from when the object can be evicted
}

type stagedRange struct {
	position int64
	data     []byte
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
	size, err := rangeBytes(q.GetRanges())
	if err != nil {
		return nil, err
	}
	if !r.take(size) {
		return nil, errNoMemory
	}
	caller, _ := rpc.CallerFrom(ctx)
	key := objectKey{caller.NodeID, q.GetObject()}
	ranges, err := r.download(ctx, key.name(r.opts.Image().ClusterID()), q.GetRanges())
	if err != nil || q.GetProbe() {
		r.memory.give(size)
		return &relayv1.StageResponse{}, err
	}
	r.staging.mu.Lock()
	defer r.staging.mu.Unlock()
	r.unstageLocked(key)
	r.staging.objects[key] = &staged{ranges: ranges, bytes: size, left: size, since: time.Now(), stale: time.Now().Add(firstClaimWait)}
	chans.Signal(r.expiring)
	return &relayv1.StageResponse{}, nil
}

// rangeBytes validates the ranges of a request, and returns their total size.
func rangeBytes(ranges []*relayv1.StageRequest_Range) (size int64, err error) {
	var end int64
	for _, r := range ranges {
		if r.GetPosition() < end || r.GetPosition()+r.GetSize() < r.GetPosition() {
			return 0, errRanges
		}
		end, size = r.GetPosition()+r.GetSize(), size+r.GetSize()
	}
	if len(ranges) == 0 {
		return 0, errRanges
	}
	return size, nil
}

// download reads ranges with one request, because stores charge for requests, but not for the bytes between the ranges.
func (r *Relay) download(ctx context.Context, name string, wanted []*relayv1.StageRequest_Range) ([]stagedRange, error) {
	at, last := wanted[0].GetPosition(), wanted[len(wanted)-1]
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	r.metrics.requests.WithLabelValues("get").Inc()
	body, err := r.opts.Store.Get(ctx, name, at, last.GetPosition()+last.GetSize()-at)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	ranges := make([]stagedRange, len(wanted))
	for i, w := range wanted {
		if _, err := io.CopyN(io.Discard, body, w.GetPosition()-at); err != nil {
			return nil, err
		}
		data := make([]byte, w.GetSize())
		if _, err := io.ReadFull(body, data); err != nil {
			return nil, err
		}
		if crc32.Checksum(data, castagnoli) != w.GetCrc() {
			return nil, fmt.Errorf("the store returned corrupt data for %s", name)
		}
		ranges[i], at = stagedRange{w.GetPosition(), data}, w.GetPosition()+w.GetSize()
	}
	return ranges, nil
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
	i := sort.Search(len(s.ranges), func(i int) bool { return s.ranges[i].position > position }) - 1
	if i < 0 {
		return nil
	}
	data, from := s.ranges[i].data, position-s.ranges[i].position
	if from > int64(len(data))-size {
		return nil
	}
	s.left, s.stale = s.left-size, time.Now().Add(nextClaimWait)
	if s.left <= 0 {
		r.unstageLocked(key)
	}
	return data[from : from+size]
}

func (r *Relay) unstageLocked(key objectKey) {
	if s := r.staging.objects[key]; s != nil {
		delete(r.staging.objects, key)
		r.memory.give(s.bytes)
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
