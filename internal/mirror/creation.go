package mirror

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// creationDelay covers three passes of a mirror with the default interval.
const creationDelay = 15 * time.Second

// CreationDelays holds back the automatic creation of a deleted topic, so that a mirror can copy it first. Operators delete
// a topic to have it copied again, and any client that still requests it would otherwise create an empty, writable one.
// The zero value is ready for use.
type CreationDelays struct {
	mu    sync.Mutex
	began map[metadata.RetiredTopic]time.Time // the first request after a deletion
}

// Delays reports whether a broker must not create a topic yet.
func (d *CreationDelays) Delays(img *metadata.Image, topic string) bool {
	copies := func(m *clusterv1.Mirror) bool {
		selection, err := NewSelection(m)
		return err == nil && !m.GetClosed() && selection.Topic(topic)
	}
	if !slices.ContainsFunc(img.Mirrors(), copies) {
		return false
	}
	deleted := img.RetiredByName(topic)
	if deleted == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	began, known := d.began[*deleted]
	if known {
		return time.Since(began) < creationDelay
	}
	if d.began == nil {
		d.began = map[metadata.RetiredTopic]time.Time{}
	}
	maps.DeleteFunc(d.began, func(_ metadata.RetiredTopic, began time.Time) bool { return time.Since(began) > time.Hour })
	d.began[*deleted] = time.Now()
	return true
}
