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
	// partitionBytes and messageBytes limit the records of one message if the follower sets no limits.
	partitionBytes = 1 << 20
	messageBytes   = 8 << 20
	// streamBuffer is the size of the read buffers at both ends. Large reads of records bypass them.
	streamBuffer = 16 << 10
	// streamUnsent is how many unsent bytes the kernel may buffer, so that the writer of a large message is not
	// woken for each part of it. That is affordable because there are few streams, and their records are pages
	// of files.
	streamUnsent = 8 << 20
	// watermarkEvery is how often followers receive the high watermarks that have risen without new records, or
	// an empty message if they got none in the last interval. watermarkSoon is the delay instead if a consumer
	// is waiting on the follower.
	watermarkEvery = 500 * time.Millisecond
	watermarkSoon  = 2 * time.Millisecond
	// startsEvery is the number of watermarkEvery intervals between checks of the log start offsets, which
	// retention raises.
	startsEvery = 10
	// silence is how long a follower waits for a message before it opens a new stream, because a connection can
	// break without any sign. It is longer than a busy leader takes, and shorter than the lag after which a
	// replica is out of sync.
	silence = 5 * time.Second
	// probeAfter is how long a follower waits before it probes the leader: the longest gap between two of a
	// leader's messages.
	probeAfter = 2 * watermarkEvery
	// writeTimeout is how long one write to a stream may block.
	writeTimeout = 10 * time.Second
	// sendPiece is the size of one write from a file. On a slow link, a large batch may take longer than
	// writeTimeout, but a piece does not.
	sendPiece = 256 << 10
)

// LeaderOptions configure a Leader. All fields are required.
type LeaderOptions struct {
	NodeID   int32
	Replicas *replica.Manager
	Relay    Relay
	// Throttle limits the rate sent to out-of-sync replicas, for the partitions whose topics list this leader
	// as throttled.
	Throttle   *quota.Throttle
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Leader serves the partitions that this broker leads to their followers.
type Leader struct {
	opts LeaderOptions
	sent prometheus.Counter
}

// NewLeader returns the leader of a node.
func NewLeader(o LeaderOptions) *Leader {
	l := &Leader{opts: o, sent: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "chronik_replication_sent_bytes_total", Help: "Bytes of batches sent to the followers of partitions that this broker leads.",
	})}
	o.Registerer.MustRegister(l.sent)
	return l
}

// Serve is an rpc.StreamHandler: it serves one follower.
func (l *Leader) Serve(ctx context.Context, c net.Conn, caller rpc.Caller) {
	s := &stream{
		leader: l, conn: c, out: listener.NewConn(c), broker: caller.NodeID, parts: map[uint32]*served{}, wake: make(chan struct{}, 1),
		writing: make(chan struct{}, 1), watermarks: stoppedTimer(), maxBytes: messageBytes, maxPartitionBytes: partitionBytes,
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
		l.opts.Logger.Debug("replication stream from follower closed", "follower", caller.NodeID, "error", err)
	}
}

func stoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}
