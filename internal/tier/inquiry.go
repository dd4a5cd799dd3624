package tier

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// After the promotion of a mirrored topic, the operator retires its source. The last periodic audit may be an hour old, or
// have run on another leader. So a promotion needs a new audit, which is repeated for as long as the promotion waits.

// inquiryLifetime is how long an inquiry and its evidence outlast the last call of CheckStored.
const inquiryLifetime = 2 * time.Minute

var errUnaudited = errors.New("its tiered records are being compared with the object store; if this persists, " +
	"'chronik-server cluster status' shows the cause")

// inquiry is a series of calls of CheckStored. The zero value is ready for concurrent use.
type inquiry struct {
	mu               sync.Mutex
	occasion         int64
	since, requested time.Time // the first and the last call
	audited          time.Time // the start of the last audit, or zero if it has failed
}

// request returns the start of the last audit, or the zero time if that precedes the inquiry.
func (q *inquiry) request(occasion int64) (audited time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if occasion != q.occasion || now.Sub(q.requested) > inquiryLifetime {
		q.occasion, q.since = occasion, now
	}
	q.requested = now
	if q.audited.Before(q.since) {
		return time.Time{}
	}
	return q.audited
}

// recordAudit stores the start of an audit. The leader may be nil.
func (l *leader) recordAudit(started time.Time) {
	if l == nil {
		return
	}
	l.inquiry.mu.Lock()
	defer l.inquiry.mu.Unlock()
	l.inquiry.audited = started
}

// CheckStored returns nil if this leader or the store has all uploaded records of a partition. It relies only on audits
// that have started after the first call for an occasion. It requests them, and does not block.
func (m *Manager) CheckStored(id manifest.Partition, occasion int64) error {
	img := m.o.Cluster.Image()
	if p := img.Partition(id.Topic, id.Index); p == nil || p.Tier().Empty() {
		return nil
	}
	l := (*m.leaders.Load())[id]
	if l == nil {
		return errUnaudited
	}
	v, err := l.view()
	switch {
	case err != nil:
		return errUnaudited
	case v.log.LocalStart() <= v.pointer.Start: // an eviction verifies the records first
		return nil
	case v.log.LocalStart() > v.pointer.End:
		_, err := v.checkGap(false)
		return err
	case v.pointer.Borrows(v.cluster):
		return errors.New("its tiered records are still being copied from the objects of the original cluster")
	case v.pointer.Adopting || !m.Owned():
		return errUnaudited
	}
	audited := l.inquiry.request(occasion)
	if time.Since(audited) >= m.checkInterval() {
		m.ledger.retry(id, nil)
		chans.Signal(m.auditNow)
	}
	loss, err := m.Loss(id)
	switch {
	case loss != "":
		return fmt.Errorf("%s; %s", loss, mirroredLossRemedy)
	case err == nil && audited.IsZero():
		return errUnaudited
	}
	return err
}
