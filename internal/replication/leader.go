package replication

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/rpc"
)

const (
	// partitionBytes and messageBytes bound the records of one message for a follower that names no bounds.
	partitionBytes = 1 << 20
	messageBytes   = 8 << 20
	// streamBuffer is the size of the buffers through which both ends read. Records go past them.
	streamBuffer = 16 << 10
	// streamUnsent is how many bytes the system may hold that it has not sent yet, so that the writer of a large message is not woken for each
	// part of it. There are few streams, and their records are pages of files.
	streamUnsent = 8 << 20
	// watermarkEvery is how often followers are told of high watermarks that have risen without new records, and get an empty message if there was
	// none since the last time. watermarkSoon is how long they wait for one where a consumer does.
	watermarkEvery = 500 * time.Millisecond
	watermarkSoon  = 2 * time.Millisecond
	// startsEvery is how many of these times pass before the starts of all logs are looked at, which retention raises.
	startsEvery = 10
	// silence is how long a follower waits for a message before it opens another stream: a connection may be broken without a sign of it. It is
	// longer than a busy leader takes, and shorter than the lag after which a replica is out of sync.
	silence = 5 * time.Second
	// greetAfter is how long it waits before it says something to find out: the most that a leader leaves between two messages.
	greetAfter = 2 * watermarkEvery
	// writeTimeout is how long a follower may take none of what is sent to it.
	writeTimeout = 10 * time.Second
	// sendPiece is how much is sent at once. A slow link may take longer than writeTimeout for a large batch, but not for this.
	sendPiece = 256 << 10
)

// LeaderOptions are what a Leader needs. All fields must be given.
type LeaderOptions struct {
	NodeID   int32
	Replicas *replica.Manager
	// Throttle is the quota of what is sent to replicas that are not in sync, where their topics name this leader as throttled.
	Throttle   *quota.Throttle
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Leader serves the partitions that this broker leads to their followers.
type Leader struct {
	o    LeaderOptions
	sent prometheus.Counter
}

// NewLeader returns the leader of a node.
func NewLeader(o LeaderOptions) *Leader {
	l := &Leader{o: o, sent: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "chronik_replication_sent_bytes_total", Help: "Bytes of batches sent to the followers of partitions that this broker leads.",
	})}
	o.Registerer.MustRegister(l.sent)
	return l
}

// Serve is an rpc.StreamHandler: it serves one follower.
func (l *Leader) Serve(ctx context.Context, c net.Conn, caller rpc.Caller) {
	s := &stream{
		leader: l, conn: c, out: listener.NewConn(c), broker: caller.NodeID, parts: map[uint32]*served{}, wake: make(chan struct{}, 1),
		watermarks: stoppedTimer(), maxBytes: messageBytes, maxPartitionBytes: partitionBytes,
	}
	s.out.AllowUnsent(streamUnsent)
	ctx, cancel := context.WithCancel(ctx)
	var writing sync.WaitGroup
	writing.Go(func() {
		if err := s.write(ctx); err != nil {
			_ = c.Close() // ends the reader
		}
	})
	err := s.read()
	cancel()
	_ = c.Close() // ends the writer
	writing.Wait()
	s.leave()
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		l.o.Logger.Debug("replication stream from follower closed", "follower", caller.NodeID, "error", err)
	}
}

func stoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}
