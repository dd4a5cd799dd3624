// Package repair replaces corrupt ranges of this node's logs with intact copies from other replicas, and serves
// such copies to them.
//
// Package storage finds the ranges and installs the copies. A replica keeps its role and its place in the ISR
// meanwhile. If a range cannot be repaired separately, package replica copies the whole log.
//
// Run is the only goroutine. It repairs one log at a time.
package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/patch"
)

const (
	// The pause between attempts for one log doubles from firstPause to lastPause.
	firstPause = 250 * time.Millisecond
	lastPause  = 30 * time.Second
	// patience is how long repairs must fail before the whole log is copied.
	patience = 3 * time.Second
	// listedRanges limits the ranges of one log in a report.
	listedRanges = 20
)

// Options are the dependencies of a Repairer. All are required.
type Options struct {
	NodeID   int32
	Replicas *replica.Manager
	Image    func() *metadata.Image
	Conn     func(node int32) grpc.ClientConnInterface
	// SchemaTopics are the topics that a schema registry replays into its memory.
	SchemaTopics []string
	// Origin returns the source of a mirrored partition, or nil.
	Origin     func(topic metadata.ID, partition int32) patch.Source
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Repairer repairs the logs of one node.
type Repairer struct {
	opts     Options
	wake     chan struct{}
	received prometheus.Counter
	running  atomic.Bool // the logs have been recovered

	mu   sync.Mutex
	jobs map[*storage.Log]job // replaced as a whole
}

// job is the state of a log that needs repair.
type job struct {
	began, due time.Time
	pause      time.Duration
	ranges     string // the corrupt ranges that remained after the last attempt
	err        error  // of the last attempt
}

// New returns a Repairer. It does nothing until Run is called.
func New(o Options) *Repairer {
	r := &Repairer{opts: o, wake: make(chan struct{}, 1), received: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "chronik_repair_received_bytes_total", Help: "Bytes of batches received from other replicas in place of corrupt or missing ones.",
	})}
	o.Registerer.MustRegister(r.received)
	return r
}

// Wake is the callback for storage.DirectoryOptions.OnCorruption.
func (r *Repairer) Wake() {
	chans.Signal(r.wake)
}

// Run repairs logs until ctx ends. The replica manager must be open.
func (r *Repairer) Run(ctx context.Context) error {
	r.running.Store(true)
	for {
		var again <-chan time.Time
		if r.pass(ctx) {
			again = time.After(firstPause)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		case <-again:
		}
	}
}

// pass attempts the repairs that are due, and reports whether any remain.
func (r *Repairer) pass(ctx context.Context) bool {
	jobs := map[*storage.Log]job{}
	for _, log := range r.opts.Replicas.Directories().Logs() {
		if !log.NeedsRepair() {
			continue
		}
		j := r.jobs[log]
		if !time.Now().Before(j.due) || j.ranges != describe(log.Corruptions()) {
			r.attempt(ctx, log, &j)
		}
		if log.NeedsRepair() {
			jobs[log] = j
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.jobs = jobs
	return len(jobs) > 0
}

func (r *Repairer) attempt(ctx context.Context, log *storage.Log, j *job) {
	id := log.ID()
	state := r.opts.Image().Partition(id.TopicID, id.Partition)
	p, err := r.opts.Replicas.ByID(id.TopicID, id.Partition)
	if err != nil || state == nil {
		return // the metadata has not arrived, or the log is about to be deleted
	}
	if j.began.IsZero() {
		j.began = time.Now()
	}
	err = log.Repair(ctx, r.sources(id, state))
	if ctx.Err() != nil {
		return
	}
	left := log.Corruptions()
	ranges := describe(left)
	if err != nil && (j.err == nil || ranges != j.ranges || err.Error() != j.err.Error()) {
		r.opts.Logger.Error("cannot repair corrupt records; retrying", "log", id.String(), "ranges", ranges, "error", err)
	}
	j.pause = min(max(2*j.pause, firstPause), lastPause)
	j.due, j.ranges, j.err = time.Now().Add(j.pause), ranges, err

	// Uncommitted records that only this replica had block its followers, and another leader can do without them.
	uncommitted := len(left) > 0 && left[0].Lost && left[0].From >= p.HighWatermark()
	switch {
	case log.Restored():
		p.Reopen()
	case err == nil, time.Since(j.began) < patience:
	case errors.Is(err, patch.ErrIncompatible), uncommitted, log.Err() != nil:
		p.Recopy(err)
	}
}

// sources returns the other replicas, those in the ISR first, and then the source of a mirrored partition.
func (r *Repairer) sources(id storage.LogID, state *metadata.Partition) []patch.Source {
	var inSync, others []patch.Source
	for _, node := range state.Replicas {
		switch {
		case node == r.opts.NodeID:
		case slices.Contains(state.ISR, node):
			inSync = append(inSync, r.source(node, id))
		default:
			others = append(others, r.source(node, id))
		}
	}
	if origin := r.opts.Origin(id.TopicID, id.Partition); origin != nil {
		others = append(others, origin)
	}
	return append(inSync, others...)
}

// saveSchemas precedes the remedies that stop a node, because a registry's memory can have the last copy of the records.
const saveSchemas = `if the schema registry still responds, restart nothing, and follow "Save a running registry" in ` +
	"docs/operations/schema-recovery.md; otherwise, "

// Problems implements problem.Source.
func (r *Repairer) Problems() (list []problem.Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for log, j := range r.jobs {
		var lost, unreadable, uploaded, pending []storage.Corruption
		for _, c := range log.Corruptions() {
			switch {
			case !c.Lost:
				pending = append(pending, c)
			case c.To <= log.TieredEnd() && log.Err() == nil:
				uploaded = append(uploaded, c)
			case c.ReadFailed():
				unreadable = append(unreadable, c)
			default:
				lost = append(lost, c)
			}
		}
		p := problem.Problem{Kind: problem.Records, Topic: log.ID().Topic, Partition: log.ID().Partition}
		precaution := ""
		if slices.Contains(r.opts.SchemaTopics, p.Topic) {
			precaution = saveSchemas
		}
		if len(lost) > 0 {
			p.Message = "with lost records of which no replica has an intact copy; " + precaution +
				"restore a backup, or stop the leader and accept the loss with 'chronik-server repair-log DATA-DIR TOPIC-PARTITION'"
			p.Detail = describe(lost)
			list = append(list, p)
		}
		if len(unreadable) > 0 {
			p.Message = "with records that the disk fails to read and no other replica supplies; " + precaution +
				"they may be intact, so fix the disk or copy its files to another one before you accept a loss with 'chronik-server repair-log'"
			p.Detail = fmt.Sprintf("%s on node %d", describe(unreadable), r.opts.NodeID)
			list = append(list, p)
		}
		if len(uploaded) > 0 {
			p.Message = "with corrupt records that were uploaded; the node serves them from the object store after it has " +
				"verified that copy, so fix any problem of the store before you accept a loss"
			p.Detail = fmt.Sprintf("%s on node %d", describe(uploaded), r.opts.NodeID)
			list = append(list, p)
		}
		if len(pending) > 0 && j.err != nil {
			p.Message = "with corrupt records that cannot be repaired yet; make all replicas available, and see the node's log"
			p.Detail = fmt.Sprintf("%s on node %d", describe(pending), r.opts.NodeID)
			list = append(list, p)
		}
	}
	return list
}

func describe(ranges []storage.Corruption) string {
	var names []string
	for i := range min(len(ranges), listedRanges) {
		names = append(names, ranges[i].Offsets())
	}
	if more := len(ranges) - listedRanges; more > 0 {
		names = append(names, fmt.Sprintf("%d more ranges", more))
	}
	return strings.Join(names, " and ")
}
