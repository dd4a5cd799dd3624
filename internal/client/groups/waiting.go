package groups

import (
	"cmp"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Waiting is the part of a share group's lag that is not due yet, because of a backoff or a delay.
type Waiting struct {
	Records int64     `json:"records"`
	NextDue time.Time `json:"nextDue,omitzero"`
	LastDue time.Time `json:"lastDue,omitzero"`
	Full    bool      `json:"full,omitempty"` // share.partition.max.waiting.records holds back new records
}

func newWaiting(q wire.QueueWaits) *Waiting {
	w := &Waiting{Records: q.Records, Full: q.Full}
	if q.Records > 0 {
		w.NextDue, w.LastDue = time.UnixMilli(q.NextDue).UTC(), time.UnixMilli(q.LastDue).UTC()
	}
	return w
}

// Count returns the number of records. w may be nil.
func (w *Waiting) Count() int64 {
	if w == nil {
		return 0
	}
	return w.Records
}

// plus returns the sum of two values, either of which may be nil.
func (w *Waiting) plus(other *Waiting) *Waiting {
	if w == nil || other == nil {
		return cmp.Or(w, other)
	}
	sum := *w
	if other.Records > 0 && (sum.Records == 0 || other.NextDue.Before(sum.NextDue)) {
		sum.NextDue = other.NextDue
	}
	if other.LastDue.After(sum.LastDue) {
		sum.LastDue = other.LastDue
	}
	sum.Records += other.Records
	sum.Full = sum.Full || other.Full
	return &sum
}

// Notes describes the records in sentences. w may be nil.
func (w *Waiting) Notes() (notes []string) {
	if w.Count() > 0 {
		notes = append(notes, fmt.Sprintf("%s not due yet; the next is due at %s, and the last at %s",
			client.Plural(int(w.Records), "record"), w.NextDue.Format(time.RFC3339), w.LastDue.Format(time.RFC3339)))
	}
	if w != nil && w.Full {
		notes = append(notes, "a partition has too many records in backoff, and delivers only retries; "+
			"fix the cause of the failures, or raise the limit that 'chronik-server cluster status' names")
	}
	return notes
}
