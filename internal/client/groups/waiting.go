package groups

import (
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

func (d *Description) addWaiting(w *Waiting) {
	if w == nil {
		return
	}
	if d.Waiting == nil {
		d.Waiting = &Waiting{}
	}
	sum := d.Waiting
	if w.Records > 0 && (sum.Records == 0 || w.NextDue.Before(sum.NextDue)) {
		sum.NextDue = w.NextDue
	}
	if w.LastDue.After(sum.LastDue) {
		sum.LastDue = w.LastDue
	}
	sum.Records += w.Records
	sum.Full = sum.Full || w.Full
}

// Notes describes the records in sentences. w may be nil.
func (w *Waiting) Notes() (notes []string) {
	if w.Count() > 0 {
		notes = append(notes, fmt.Sprintf("%s not due yet; the next is due at %s, and the last at %s",
			client.Plural(int(w.Records), "record"), w.NextDue.Format(time.RFC3339), w.LastDue.Format(time.RFC3339)))
	}
	if w != nil && w.Full {
		notes = append(notes, "a partition has too many records in backoff, and delivers only retries; "+
			"fix the cause of the failures, or raise share.partition.max.waiting.records")
	}
	return notes
}
