// Package copier copies the records of mirrored partitions, and performs a broker's part of cutovers and failbacks.
//
// The leader of a partition fetches from the source as an ordinary consumer, and appends the batches unchanged. It
// stores nothing else: a later leader continues at its log end. Before the first fetch, and after every reconnect or
// error, it checks that the source's log still continues the copy.
//
// # Goroutines
//
// Run follows the metadata, and a reporter sends the partitions' requests to the controller. Each mirror has a link,
// which finds the source's leaders and runs a worker for each of them. A partition belongs to its link or to one worker
// at a time. After any error but a pause for disk space, it returns to the link, so that it delays no other partition.
// An auditor checks the first copies of compacted partitions, one at a time, while their workers continue.
package copier

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/replica"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// scanPause separates the scans of the image, which changes with every report.
const scanPause = 20 * time.Millisecond

// Cluster provides the metadata and the controller.
type Cluster interface {
	Image() *metadata.Image
	Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
}

// Options configure a Manager. All fields are required.
type Options struct {
	NodeID   int32
	Cluster  Cluster
	Replicas *replica.Manager
	Sources  *source.Sources
	// Memory is charged for the responses.
	Memory *memory.Account
	// RewindOffsets lowers the offsets of all groups to the points of the partitions that are truncating.
	RewindOffsets func(context.Context) error
	// CheckStored returns nil if no tiered records of a partition are lost, according to a check during the promotion that
	// has started at a time. It does not block.
	CheckStored func(topic metadata.ID, index int32, sinceMs int64) error
	// StoreLoss describes the tiered records of a partition that are known to be lost, or returns "". It does no I/O.
	StoreLoss func(topic metadata.ID, index int32) string

	Registerer prometheus.Registerer
	Clock      clock.Clock
	Logger     *slog.Logger
}

// Manager mirrors the partitions of one broker.
type Manager struct {
	o      Options
	copied *prometheus.CounterVec
	busy   atomic.Int64 // the number of workers that are in a pass

	partitions atomic.Pointer[map[partitionID]*partition] // replaced by Run
	links      map[string]*link                           // Run's alone
	announced  atomic.Uint64                              // the index of the last image that has woken Run
	wake       chan struct{}                              // capacity 1
	reportWake chan struct{}                              // capacity 1
	auditWake  chan struct{}                              // capacity 1
}

// New returns a Manager. It sends no request before Run.
func New(o Options) *Manager {
	m := &Manager{
		o: o, links: map[string]*link{},
		wake: make(chan struct{}, 1), reportWake: make(chan struct{}, 1), auditWake: make(chan struct{}, 1),
	}
	m.partitions.Store(&map[partitionID]*partition{})
	m.copied = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_mirror_copied_bytes_total", Help: "Bytes of record batches that this broker has appended from a mirror's source.",
	}, []string{"mirror"})
	o.Registerer.MustRegister(m.copied)
	return m
}

// OnImage implements metadata.Subscriber.
func (m *Manager) OnImage(img *metadata.Image, d *metadata.Delta) {
	changed := d.Mirrors
	if len(img.Mirrors()) > 0 && !changed {
		for _, td := range d.Topics() {
			t := img.TopicByID(td.ID)
			changed = changed || t == nil || t.Mirror != nil
		}
	}
	if changed {
		m.announced.Store(img.Index())
		chans.Signal(m.wake)
	}
}

// Run works until ctx is done. The broker must be registered.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.report(ctx) })
	wg.Go(func() { m.audit(ctx) })
	for {
		img := m.o.Cluster.Image()
		m.updateLinks(ctx, img, &wg)
		m.updatePartitions(img)
		if clock.Sleep(ctx, scanPause) != nil {
			return nil
		}
		if img.Index() < m.announced.Load() { // the cluster publishes an image only after all subscribers have seen it
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-m.wake:
		}
	}
}

func (m *Manager) updateLinks(ctx context.Context, img *metadata.Image, wg *sync.WaitGroup) {
	for name, l := range m.links {
		if img.Mirror(name) == nil {
			l.cancel()
			delete(m.links, name)
			m.copied.DeleteLabelValues(name)
		}
	}
	for _, mirror := range img.Mirrors() {
		l := m.links[mirror.GetName()]
		if l == nil {
			l = newLink(ctx, m, mirror.GetName())
			m.links[mirror.GetName()] = l
			wg.Go(l.run)
		}
		l.rate.Store(mirror.GetMaxBytesPerSecond())
	}
}

// updatePartitions makes m.partitions match an image. Each leader epoch gets a new partition.
func (m *Manager) updatePartitions(img *metadata.Image) {
	old, next := *m.partitions.Load(), map[partitionID]*partition{}
	if len(old)+len(m.links) == 0 {
		return
	}
	added := map[*link][]*partition{}
	for t, state := range img.BrokerPartitions(m.o.NodeID, metadata.RoleReplica) {
		l, phase := m.links[t.Mirror.GetMirror()], state.Mirror().GetPhase()
		if l == nil || !state.ReadOnly() || state.Restoring || state.Leader != m.o.NodeID && phase != truncating {
			continue
		}
		id := partitionID{t.ID, state.Index}
		p := old[id]
		if p == nil || p.epoch != state.LeaderEpoch {
			p = newPartition(m, t, state, p)
			p.link = l
			if phase == copying {
				added[l] = append(added[l], p)
			}
		}
		p.update(t, state, img)
		next[id] = p
	}
	for id, p := range old {
		if next[id] != p {
			p.ended.Store(true)
		}
	}
	m.partitions.Store(&next)
	for _, l := range m.links {
		l.add(added[l]...) // also wakes it for resumed partitions
	}
	chans.Signal(m.reportWake)
}

// Problems names the replicas here that are outside the ISR and paused for disk space. Their leaders do not know the cause.
func (m *Manager) Problems() (problems []problem.Problem) {
	for t, state := range m.o.Cluster.Image().BrokerPartitions(m.o.NodeID, metadata.RoleReplica) {
		if t.Mirror == nil || state.Access() != metadata.AccessReadOnly || slices.Contains(state.ISR, m.o.NodeID) {
			continue
		}
		r, err := m.o.Replicas.ByID(t.ID, state.Index)
		if err != nil { // the replica is not open yet
			continue
		}
		log := r.LocalLog()
		if log == nil {
			continue
		}
		if err := log.Directory().CheckCopyRoom(); err != nil {
			problems = append(problems, problem.Problem{
				Kind: problem.Mirror, Warning: true, Topic: t.Name, Partition: state.Index,
				Message: fmt.Sprintf("of mirror %s cannot be replicated (%v)", t.Mirror.GetMirror(), err),
			})
		}
	}
	return problems
}

// Status describes the partitions of a mirror that this broker leads, before they are open.
func (m *Manager) Status(mirror string) (list []*mirrorv1.PartitionStatus) {
	for _, p := range *m.partitions.Load() {
		if p.mirror == mirror {
			if s := p.status(); s != nil {
				list = append(list, s)
			}
		}
	}
	return list
}
