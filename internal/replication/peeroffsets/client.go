// Package peeroffsets requests from other brokers the high watermarks of the partitions that they lead. Consumer lag
// is computed from them.
//
// Requests use the Raft port. Brokers of version 0.1.0 are queried with ListOffsets instead; a Client keeps one
// connection to each of them, which serves one call at a time.
package peeroffsets

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/wire"
)

const (
	// responseTimeout is how long the answers of all other brokers may take together.
	responseTimeout = 500 * time.Millisecond
	// dialTimeout is how long it may take to connect to another broker. It is longer than responseTimeout, because a name may be
	// slow to resolve. The connection is ready for a later call then.
	dialTimeout = 30 * time.Second
	// maxPartitions bounds the partitions of one request, maxResponse the bytes of one response.
	maxPartitions = 10_000
	maxResponse   = 4 << 20
	// listOffsetsVersion is a version of ListOffsets that every release serves.
	listOffsetsVersion = 6
	// warnEvery is the least time between two log lines about one broker.
	warnEvery = time.Minute
	// latest is the timestamp that stands for the high watermark in ListOffsets.
	latest = -1
)

// endsShape has the fields of the response. They are checked, because another program may answer at the address of a broker that
// has gone.
var endsShape = wire.ParseShape("i32 [{str [{i32 i16 i64 i64 i32}]}]")

// Partition names a partition.
type Partition struct {
	Topic string
	Index int32
}

// Dial connects to a listener of another broker.
type Dial func(ctx context.Context, at *metadata.Listener) (net.Conn, error)

// Ask asks another broker over the port that only nodes use. The answer is in the order of parts, -1 for what the broker does not lead.
// The error is errors.ErrUnsupported if the broker runs a version that cannot tell.
type Ask func(ctx context.Context, broker int32, parts []Partition) ([]int64, error)

// Client asks other brokers. A connection to each is kept between calls.
type Client struct {
	self     int32
	listener string
	dial     Dial
	over     Ask
	log      *slog.Logger
	warnings logging.Limiter // by broker

	mu    sync.Mutex
	peers map[int32]*peer
}

// New returns the client of the broker self. Where over is nil or does not help, it connects to the listener of the given name if a broker has it,
// else to its first. It dials nothing.
func New(self int32, listener string, over Ask, dial Dial, log *slog.Logger) *Client {
	return &Client{self: self, listener: listener, over: over, dial: dial, log: log, warnings: logging.Limiter{Every: warnEvery}}
}

// peer is another broker. The other fields belong to the goroutine that has put a token into turn.
type peer struct {
	turn    chan struct{}     // has a token while the broker is asked
	at      metadata.Listener // of conn, or of the connection that is being made
	conn    net.Conn          // nil if there is none
	dialled chan dialled      // not nil while a connection is being made
}

type dialled struct {
	conn net.Conn
	err  error
}

// bound is a connection that is closed when the context of this broker ends.
type bound struct {
	net.Conn
	release func() bool
}

// Close implements net.Conn.
func (b *bound) Close() error {
	b.release()
	return b.Conn.Close()
}

// HighWatermarks returns the high watermarks of the given partitions as far as their leaders answer in time, and how many are
// unknown. It asks each broker on a goroutine of its own, and waits for all of them. ctx is the context of this broker:
// connections end with it.
func (c *Client) HighWatermarks(ctx context.Context, img *metadata.Image, wanted map[Partition]struct{}) (all map[Partition]int64, unknown int) {
	byLeader := map[int32][]Partition{}
	for tp := range wanted {
		t := img.TopicByName(tp.Topic)
		if t == nil || tp.Index < 0 || int(tp.Index) >= len(t.Partitions) {
			continue
		}
		unknown++
		if leader := t.Partitions[tp.Index].Leader; leader >= 0 && leader != c.self {
			byLeader[leader] = append(byLeader[leader], tp)
		}
	}
	c.forget(img)
	var wg sync.WaitGroup
	var mu sync.Mutex
	all = map[Partition]int64{}
	for id, parts := range byLeader {
		b := img.Broker(id)
		if b == nil || b.Fenced {
			continue
		}
		at := b.Listener(c.listener)
		if at == nil {
			at = &b.Listeners[0]
		}
		wg.Go(func() {
			c.ask(ctx, id, at, parts, func(tp Partition, end int64) {
				if _, ok := wanted[tp]; ok {
					mu.Lock()
					all[tp] = end
					mu.Unlock()
				}
			})
		})
	}
	wg.Wait()
	return all, unknown - len(all)
}

// peer returns another broker, and adds it if it is new.
func (c *Client) peer(id int32) *peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.peers[id]
	if q == nil {
		q = &peer{turn: make(chan struct{}, 1)}
		if c.peers == nil {
			c.peers = map[int32]*peer{}
		}
		c.peers[id] = q
	}
	return q
}

// forget removes brokers that have left the cluster.
func (c *Client) forget(img *metadata.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, q := range c.peers {
		if img.Broker(id) != nil {
			continue
		}
		select {
		case q.turn <- struct{}{}:
			q.hangUp()
			delete(c.peers, id)
		default: // it is being asked; the next call removes it
		}
	}
}

// ask asks one broker, and calls found with each offset of its response. An error is logged at most every warnEvery.
func (c *Client) ask(broker context.Context, id int32, at *metadata.Listener, parts []Partition, found func(Partition, int64)) {
	ctx, cancel := context.WithTimeout(broker, responseTimeout)
	defer cancel()
	ends, err := []int64(nil), errors.ErrUnsupported
	if c.over != nil {
		ends, err = c.over(ctx, id, parts)
	}
	if !errors.Is(err, errors.ErrUnsupported) {
		for i, end := range ends {
			if end >= 0 && i < len(parts) {
				found(parts[i], end)
			}
		}
		c.warn(broker, id, at, err)
		return
	}
	q := c.peer(id)
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return // another call waits for the broker, and logs the error
	}
	if q.at != *at {
		q.hangUp()
		q.at = *at
	}
	c.warn(broker, id, at, c.askAt(ctx, broker, q, parts, found))
}

// warn logs why a broker has not answered, if it has not.
func (c *Client) warn(broker context.Context, id int32, at *metadata.Listener, err error) {
	if err == nil || broker.Err() != nil {
		return
	}
	c.warnings.Warn(c.log, fmt.Sprint(id), "cannot get high watermarks from a broker; consumer lag metrics are incomplete",
		"broker", id, "address", net.JoinHostPort(at.Host, fmt.Sprint(at.Port)), "error", err)
}

// askAt asks on the connection of the last call, or on a new one if that was closed meanwhile.
func (c *Client) askAt(ctx, broker context.Context, q *peer, parts []Partition, found func(Partition, int64)) error {
	for {
		kept := q.conn != nil
		if err := q.connect(ctx, broker, c.dial); err != nil {
			return err
		}
		err := c.exchange(ctx, q.conn, parts, found)
		if err == nil {
			return nil
		}
		q.hangUp()
		if !kept || ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
}

// connect makes a connection unless there is one. A goroutine dials, for dialTimeout at most. It goes on when ctx ends, so that
// the connection is ready for a later call.
func (q *peer) connect(ctx, broker context.Context, dial Dial) error {
	if q.conn != nil {
		return nil
	}
	if q.dialled == nil {
		made, at := make(chan dialled, 1), q.at
		q.dialled = made
		go func() {
			ctx, cancel := context.WithTimeout(broker, dialTimeout)
			defer cancel()
			conn, err := dial(ctx, &at)
			if plain := conn; err == nil {
				conn = &bound{plain, context.AfterFunc(broker, func() { plain.Close() })}
			}
			made <- dialled{conn, err}
		}()
	}
	select {
	case d := <-q.dialled:
		q.dialled, q.conn = nil, d.conn
		return d.err
	case <-ctx.Done():
		return errors.New("still resolving the host name or connecting")
	}
}

// hangUp closes the connection. If one is being made, a goroutine waits for it and closes it.
func (q *peer) hangUp() {
	if q.conn != nil {
		q.conn.Close()
		q.conn = nil
	}
	if made := q.dialled; made != nil {
		q.dialled = nil
		go func() {
			if d := <-made; d.err == nil {
				d.conn.Close()
			}
		}()
	}
}

// exchange sends requests for all partitions, one after another, and reads the responses.
func (c *Client) exchange(ctx context.Context, conn net.Conn, parts []Partition, found func(Partition, int64)) error {
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(fmt.Sprint("chronik-broker-", c.self)))
	for n := int32(0); len(parts) > 0; n++ {
		some := parts[:min(maxPartitions, len(parts))]
		parts = parts[len(some):]
		if _, err := conn.Write(format.AppendRequest(nil, endsRequest(some), n)); err != nil {
			return err
		}
		resp, err := readEnds(conn, n)
		if err != nil {
			return err
		}
		for i := range resp.Topics {
			t := &resp.Topics[i]
			for _, r := range t.Partitions {
				if r.ErrorCode == 0 && r.Offset >= 0 {
					found(Partition{t.Topic, r.Partition}, r.Offset)
				}
			}
		}
	}
	return nil
}

// endsRequest asks for the high watermarks of partitions.
func endsRequest(parts []Partition) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = listOffsetsVersion, -1
	place := map[string]int{}
	for _, tp := range parts {
		i, ok := place[tp.Topic]
		if !ok {
			i = len(req.Topics)
			place[tp.Topic] = i
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = tp.Topic
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp = tp.Index, latest
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
	}
	return req
}

// readEnds reads the response to the request with the given correlation id.
func readEnds(conn io.Reader, correlationID int32) (*kmsg.ListOffsetsResponse, error) {
	var size [wire.SizeBytes]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(size[:])
	if n > maxResponse {
		return nil, fmt.Errorf("the response of %d bytes exceeds the limit of %d", n, maxResponse)
	}
	frame := make([]byte, n)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil, err
	}
	r := wire.Reader{B: frame}
	id := r.Int32()
	r.Tags(nil)
	if r.Err() != nil || id != correlationID {
		return nil, fmt.Errorf("the response has correlation ID %d instead of %d: %w", id, correlationID, r.Err())
	}
	if _, err := endsShape.Check(r.B, listOffsetsVersion, true); err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.SetVersion(listOffsetsVersion)
	return resp, resp.ReadFrom(r.B)
}
