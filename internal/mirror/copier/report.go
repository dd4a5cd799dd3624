package copier

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// progressInterval is how often the progress is stored for later leaders.
	progressInterval = 30 * time.Second
	reportPause      = 20 * time.Millisecond
	reportTimeout    = 10 * time.Second
	// reportedTogether keeps a command well below the size of a metadata entry, even with listedTransactions each.
	reportedTogether   = 500
	listedTransactions = 100
)

type report = clusterv1.ReportMirror_Partition

// report sends the partitions' requests to the controller until the metadata shows their effects.
func (m *Manager) report(ctx context.Context) {
	var busySince time.Time
	for stored := time.Now(); ; {
		periodic := time.Since(stored) >= progressInterval
		if periodic {
			stored = time.Now()
		}
		var again <-chan time.Time
		switch busy := m.reportOnce(ctx, periodic); {
		case busy && busySince.IsZero():
			busySince = time.Now()
			fallthrough
		case busy:
			again = time.After(clock.Backoff(time.Since(busySince), reportPause, time.Second))
		default:
			if busySince = (time.Time{}); len(*m.partitions.Load()) > 0 {
				again = time.After(progressInterval - time.Since(stored))
			}
		}
		if clock.Sleep(ctx, reportPause) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-m.reportWake:
		case <-again:
		}
	}
}

// reportOnce reports whether it should be repeated soon.
func (m *Manager) reportOnce(ctx context.Context, periodic bool) (busy bool) {
	defer m.rewindOffsets(ctx) // last, so that an unavailable coordinator does not hold back these reports
	var reports []*report
	for _, p := range *m.partitions.Load() {
		var r *report
		switch p.phase {
		case copying:
			r = p.copyReport(periodic)
		case sealing:
			r = p.seal()
		case truncating:
			r = p.truncationReport()
		}
		if busy = busy || r != nil || p.phase != copying; r != nil {
			r.TopicId, r.Index, r.LeaderEpoch = p.topic[:], p.index, p.epoch
			reports = append(reports, r)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for some := range slices.Chunk(reports, reportedTogether) {
		answer, err := m.o.Cluster.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_ReportMirror{
			ReportMirror: &clusterv1.ReportMirror{BrokerId: m.o.NodeID, Partitions: some, NowMs: m.o.Clock.NowMillis()},
		}})
		if err == nil {
			err = metadata.AnswerError(answer)
		}
		if err != nil {
			m.o.Logger.Debug("cannot report mirrored partitions; retrying", "error", err)
			break
		}
	}
	return busy
}

// rewindOffsets takes groups back from the records that a failback discards. The source's records get the same offsets,
// so a group whose offsets the mirror does not overwrite would skip them.
func (m *Manager) rewindOffsets(ctx context.Context) {
	var due []*partition
	for _, p := range *m.partitions.Load() {
		if p.phase == truncating && !p.rewound {
			due = append(due, p)
		}
	}
	if len(due) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	err := m.o.RewindOffsets(ctx)
	overdue := 0
	for _, p := range due {
		p.rewound = err == nil
		if err != nil {
			p.fail(err)
			if p.overdue() != nil {
				overdue++
			}
		}
	}
	if overdue > 0 { // a truncating partition has no status that could show the error
		m.o.Logger.Warn("cannot rewind consumer group offsets for a failback; retrying", "partitions", overdue, "error", err)
	}
}

func (p *partition) copyReport(periodic bool) *report {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.copy != nil {
		p.progress.Commit(p.copy.State().HighWatermark)
	}
	r, stored := &report{Progress: p.progress.Message()}, p.stored.GetProgress()
	changed := r.GetProgress().GetSyncedMs() != stored.GetSyncedMs() || r.GetProgress().GetSourceEnd() != stored.GetSourceEnd()
	switch {
	case p.stop != "":
		r.Request = &clusterv1.ReportMirror_Partition_Stop{Stop: metadata.Clip(p.stop)}
	case p.raise >= 0:
		r.Request = &clusterv1.ReportMirror_Partition_RaiseEpoch{RaiseEpoch: p.raise}
	case r.GetProgress() == nil || !p.urgentProgressLocked() && !(periodic && changed):
		return nil
	}
	return r
}

// urgentProgressLocked reports whether the progress must be stored before the next periodic report. A later leader must
// know that the first copy has ended, or it would skip expired records. It must also know that an audit is due again.
func (p *partition) urgentProgressLocked() bool {
	stored := p.stored.GetProgress()
	return stored == nil || (stored.GetSyncedMs() == 0) != p.progress.FirstCopy()
}

// seal takes the next step of a cutover: it has the open transactions recorded, aborts them, and waits for the ISR.
func (p *partition) seal() *report {
	if p.open() != nil {
		return nil
	}
	p.mu.Lock()
	r, stored := &report{Progress: p.progress.Message()}, p.stored
	p.mu.Unlock()
	open := &clusterv1.ReportMirror_Aborting{}
	var markers []replica.Marker
	all := p.copy.Producers() // an undo needs the oldest transaction, also if not all are listed
	slices.SortStableFunc(all, func(a, b producers.Producer) int { return cmp.Compare(a.TxnStartOffset, b.TxnStartOffset) })
	for _, producer := range all {
		if producer.TxnStartOffset < 0 {
			continue
		}
		markers = append(markers, replica.Marker{
			ProducerID: producer.ProducerID, ProducerEpoch: producer.Epoch, CoordinatorEpoch: max(producer.CoordinatorEpoch, 0),
		})
		open.Count++
		if open.GetCount() <= listedTransactions {
			open.Transactions = append(open.Transactions, &clusterv1.MirrorTransaction{
				ProducerId: producer.ProducerID, ProducerEpoch: int32(producer.Epoch), FirstOffset: producer.TxnStartOffset,
			})
		}
	}
	if open.GetCount() > stored.GetAbortedCount() {
		r.Request = &clusterv1.ReportMirror_Partition_Aborting{Aborting: open}
		return r
	}
	for _, marker := range markers {
		if err := p.copy.WriteMarker(marker, p.m.o.Clock.NowMillis()); err != nil {
			p.fail(err)
			return nil
		}
	}
	if !p.copy.Replicated() {
		return nil
	}
	r.Request = &clusterv1.ReportMirror_Partition_Sealed{Sealed: p.copy.MirroredEnd(stored.GetOwnEpoch())}
	return r
}

// truncationReport confirms that the replica has truncated its log. The leader repeats that, so that the controller
// notices when the last unconfirmed replica has been removed.
func (p *partition) truncationReport() *report {
	p.mu.Lock()
	due := p.leads || slices.Contains(p.stored.GetUnconfirmed(), p.m.o.NodeID)
	p.mu.Unlock()
	if !due || !p.rewound {
		return nil
	}
	r, err := p.m.o.Replicas.ByID(p.topic, p.index)
	if err != nil {
		return nil
	}
	outcome := r.Truncated(p.epoch)
	if outcome == replica.NotTruncated {
		return nil
	}
	return &report{Request: &clusterv1.ReportMirror_Partition_Truncated{Truncated: true}, Emptied: outcome == replica.Emptied}
}
