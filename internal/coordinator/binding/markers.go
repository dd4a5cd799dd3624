package binding

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

const (
	// These bound the pause between attempts to write a marker.
	shortestPause, longestPause = 5 * time.Millisecond, time.Second
	// overdue is how long markers may fail before a warning is logged.
	overdue = 30 * time.Second
)

// markerTarget is a partition that needs a marker.
type markerTarget struct {
	txn.Partition
	overrides int32 // see overrideFence
}

// startMarkers is txn.Options.WriteMarkers.
func (t *Transactions) startMarkers(m *txn.Markers) (cancel func()) {
	ctx, cancel := context.WithCancel(context.Background())
	d := &markerDelivery{markers: m}
	if m.Imported != nil {
		t.resends.add(ctx, &t.writers, func() (time.Duration, bool) { return t.attempt(ctx, d) })
	} else {
		t.writers.Go(func() { t.deliver(ctx, d) })
	}
	return cancel
}

// markerDelivery is the progress of a transaction's markers.
type markerDelivery struct {
	markers   *txn.Markers
	delivered int             // the number of markers.Earlier that are written
	earlier   *markerDelivery // of the next of those, or nil
	began     time.Time       // zero until all of those are written
	left      []markerTarget
}

// deliver retries until the markers are written and the machine knows it, or until ctx is done.
func (t *Transactions) deliver(ctx context.Context, d *markerDelivery) {
	for {
		pause, done := t.attempt(ctx, d)
		if done || clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// attempt continues a delivery until it is complete or canceled. After a failure, it returns the pause before the next attempt.
func (t *Transactions) attempt(ctx context.Context, d *markerDelivery) (pause time.Duration, done bool) {
	m := d.markers
	for ; d.delivered < len(m.Earlier); d.delivered++ {
		if d.earlier == nil {
			d.earlier = &markerDelivery{markers: m.Earlier[d.delivered]}
		}
		if pause, done = t.attempt(ctx, d.earlier); !done {
			return pause, false
		}
		d.earlier = nil
	}
	if ctx.Err() != nil {
		return 0, true
	}
	if d.began.IsZero() {
		d.began, d.left = time.Now(), make([]markerTarget, len(m.Partitions))
		for i, p := range m.Partitions {
			d.left[i].Partition = p
		}
	}
	left, err := t.sendMarkers(ctx, m, d.left)
	d.left = left
	if len(left) == 0 {
		err = t.complete(ctx, m)
	}
	if err == nil || ctx.Err() != nil {
		return 0, true
	}
	failing := time.Since(d.began)
	if failing > overdue {
		const msg = "cannot write transaction markers, retrying"
		t.warnings.Warn(t.o.Logger, msg, msg, "transactional_id", m.ID, "partitions", len(left), "error", err)
	}
	return clock.Backoff(failing, shortestPause, longestPause), false
}

// complete tells the machine that the markers are written.
func (t *Transactions) complete(ctx context.Context, m *txn.Markers) error {
	_, err := Await(ctx, t.Submit, m.ID, func(machine *txn.Machine, now coordinator.Now, done func(struct{}, error)) coordinator.Result {
		done(struct{}{}, nil)
		return machine.MarkersWritten(now, m)
	})
	return err
}

// sendMarkers makes one attempt, with one request per leader. It returns the partitions that still need a marker, and
// the error of one of them.
func (t *Transactions) sendMarkers(ctx context.Context, m *txn.Markers, partitions []markerTarget) (left []markerTarget, cause error) {
	var mu sync.Mutex
	retry := func(p markerTarget, err error) {
		mu.Lock()
		defer mu.Unlock()
		left, cause = append(left, p), fmt.Errorf("%s-%d: %w", p.Topic, p.Index, err)
	}
	img := t.Image()
	byLeader := map[int32][]markerTarget{}
	for _, p := range partitions {
		switch topic := img.TopicByName(p.Topic); {
		case topic == nil || img.Partition(topic.ID, p.Index) == nil: // deleted
		case topic.Partitions[p.Index].Leader == metadata.NoLeader:
			retry(p, unavailable("the partition has no leader"))
		default:
			leader := topic.Partitions[p.Index].Leader
			byLeader[leader] = append(byLeader[leader], p)
		}
	}
	var wg sync.WaitGroup
	for leader, led := range byLeader {
		send := func() {
			for i, err := range t.call(ctx, leader, markerRequest(img, m, led)) {
				if fenced, ok := errors.AsType[producers.CoordinatorFencedError](err); ok {
					t.overrideFence(ctx, m, &led[i], fenced.Epoch)
				}
				if err != nil {
					retry(led[i], err)
				}
			}
		}
		if len(byLeader) == 1 {
			send()
		} else {
			wg.Go(send)
		}
	}
	wg.Wait()
	return left, cause
}

// overrideFence lets the next attempt ignore the coordinator epoch that has fenced a marker, if this broker is still
// the coordinator. That epoch then came from an admin client, and would block the transaction forever.
func (t *Transactions) overrideFence(ctx context.Context, m *txn.Markers, target *markerTarget, epoch int32) {
	if log := t.logFor(m.ID); log == nil || log.Confirm(ctx, m.CoordinatorEpoch) != nil {
		return
	}
	target.overrides = epoch
	const msg = "overriding a coordinator epoch that no coordinator has"
	t.warnings.Warn(t.o.Logger, msg, msg, "transactional_id", m.ID, "topic", target.Topic, "partition", target.Index,
		"stored_epoch", epoch, "coordinator_epoch", m.CoordinatorEpoch)
}

func markerRequest(img *metadata.Image, m *txn.Markers, partitions []markerTarget) *txnv1.Request {
	req := &txnv1.Request{
		ProducerId: m.Producer.ID, ProducerEpoch: int32(m.Producer.Epoch), Version2: m.Version2,
		Kind: &txnv1.Request_WriteMarkers{WriteMarkers: &txnv1.WriteMarkers{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}},
	}
	var aborted map[txn.Partition]int64
	if at := m.Imported; at != nil {
		aborted = at.AbortedMillis
		req.GetWriteMarkers().Imported = &txnv1.Period{StartMillis: at.StartMillis, EndMillis: at.EndMillis, HistoryMillis: at.HistoryMillis}
	}
	for _, p := range partitions {
		topic := img.TopicByName(p.Topic)
		req.Partitions = append(req.Partitions, &txnv1.Partition{
			TopicId: topic.ID[:], Index: p.Index, LeaderEpoch: topic.Partitions[p.Index].LeaderEpoch, Overrides: p.overrides,
			AbortedMillis: aborted[p.Partition],
		})
	}
	return req
}

// serveMarkers writes the markers of a request and sets the error of each partition.
func (t *Transactions) serveMarkers(ctx context.Context, req *txnv1.Request, errs []error) {
	marker := replica.Marker{
		ProducerID: req.GetProducerId(), ProducerEpoch: int16(req.GetProducerEpoch()), Version2: req.GetVersion2(),
		Commit: req.GetWriteMarkers().GetCommit(), CoordinatorEpoch: req.GetWriteMarkers().GetCoordinatorEpoch(),
	}
	var writes []replica.MarkerWrite
	var positions []int // of writes in errs
	for i, at := range req.GetPartitions() {
		p, err := t.o.Replicas.ByID(topicID(at), at.GetIndex())
		if err == nil {
			// A request that the network has delayed past an election may have been repeated at another leader. In
			// version 1 it would now end the producer's next transaction.
			err = p.CheckLeader(at.GetLeaderEpoch())
		}
		marker, needed := marker, true
		if period := req.GetWriteMarkers().GetImported(); period != nil && err == nil {
			marker, needed, err = t.missingMarker(p, at, marker, period)
		}
		errs[i] = err
		if err == nil && needed {
			marker.Overrides = at.GetOverrides()
			writes, positions = append(writes, replica.MarkerWrite{Partition: p, Marker: marker}), append(positions, i)
		}
	}
	t.WriteMarkers(ctx, writes)
	for i, w := range writes {
		if errors.Is(w.Err, producers.ErrLostMarker) {
			w.Err = t.abortOrphan(ctx, w.Partition, w.Marker)
		}
		// A partition that knows a later producer epoch has ended this transaction already. In one that a failback
		// has made a mirror, the source has ended it.
		if !errors.Is(w.Err, storage.ErrInvalidProducerEpoch) && !errors.Is(w.Err, replica.ErrMirrored) {
			errs[positions[i]] = w.Err
		}
	}
}

// abortOrphan writes an abort in place of a commit marker. The open records belong to an earlier transaction that has
// lost its marker, and the committed transaction has no records in this partition.
func (t *Transactions) abortOrphan(ctx context.Context, p *replica.Partition, m replica.Marker) error {
	const msg = "aborting an earlier transaction whose marker was lost"
	t.warnings.Warn(t.o.Logger, msg, msg, "topic", p.Topic, "partition", p.Index, "producer_id", m.ProducerID)
	m.Commit = false
	abort := []replica.MarkerWrite{{Partition: p, Marker: m}}
	t.WriteMarkers(ctx, abort)
	return abort[0].Err
}

// WriteMarkers writes markers to partitions that this broker leads, waits until they are committed, and sets their
// errors. The markers of __consumer_offsets go through the group coordinator, whose state depends on them.
func (t *Transactions) WriteMarkers(ctx context.Context, writes []replica.MarkerWrite) {
	var direct []replica.MarkerWrite
	offsets := make([]chan error, len(writes))
	for i, w := range writes {
		switch {
		case ctx.Err() != nil: // the coordinator may have repeated the request and moved on
			writes[i].Err = replica.ErrTimedOut
		case w.Partition.Topic == group.Topic:
			done := make(chan error, 1)
			offsets[i] = done
			t.groups.WriteMarker(w.Partition.Index, w.Marker, func(err error) { done <- err })
		default:
			direct = append(direct, w)
		}
	}
	replica.WriteMarkers(ctx, t.o.Clock.NowMillis(), direct)
	for i := range writes {
		switch w := &writes[i]; {
		case w.Err != nil:
		case offsets[i] == nil:
			w.Err, direct = direct[0].Err, direct[1:]
		default:
			select {
			case w.Err = <-offsets[i]:
			case <-ctx.Done():
				w.Err = replica.ErrTimedOut
			}
		}
	}
}
