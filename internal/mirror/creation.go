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
// Subscribe the zero value to the metadata.
type CreationDelays struct {
	mu        sync.Mutex
	img       *metadata.Image
	deletedAt map[string]time.Time
}

// OnImage implements metadata.Subscriber.
func (d *CreationDelays) OnImage(img *metadata.Image, delta *metadata.Delta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.img
	d.img = img
	if before == nil || len(img.Mirrors()) == 0 {
		return
	}
	maps.DeleteFunc(d.deletedAt, func(_ string, at time.Time) bool { return time.Since(at) >= creationDelay })
	for _, changed := range delta.Topics() {
		if t := before.TopicByID(changed.ID); t != nil && img.TopicByName(t.Name) == nil {
			if d.deletedAt == nil {
				d.deletedAt = map[string]time.Time{}
			}
			d.deletedAt[t.Name] = time.Now()
		}
	}
}

// Delays reports whether a broker must not yet create a topic that img lacks.
func (d *CreationDelays) Delays(img *metadata.Image, topic string) bool {
	copies := func(m *clusterv1.Mirror) bool {
		selection, err := NewSelection(m)
		return err == nil && !m.GetClosed() && selection.Topic(topic)
	}
	return d.wasJustDeleted(topic) && slices.ContainsFunc(img.Mirrors(), copies)
}

func (d *CreationDelays) wasJustDeleted(topic string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	at, deleted := d.deletedAt[topic]
	// A request can see the deletion before OnImage does.
	return deleted && time.Since(at) < creationDelay || d.img != nil && d.img.TopicByName(topic) != nil
}
