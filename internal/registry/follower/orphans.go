package follower

import (
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// orphans finds the copies that no longer follow their source topics, during one merge. Their records stay readable, so they
// need their schemas even if the source deletes those permanently.
type orphans struct {
	img        *metadata.Image
	source     string
	sourceHas  func(*metadata.Topic) (bool, error)
	anyStopped func() bool
	deleted    map[string]bool // by topic
	err        error           // of sourceHas; it invalidates the merge
}

func newOrphans(img *metadata.Image, source string, sourceHas func(*metadata.Topic) (bool, error)) *orphans {
	o := &orphans{img: img, source: source, sourceHas: sourceHas, deleted: map[string]bool{}}
	o.anyStopped = sync.OnceValue(func() bool {
		for t := range img.Topics() {
			if o.isCopy(t) && isStopped(t) {
				return true
			}
		}
		return false
	})
	return o
}

// mayUse reports whether the records of such a copy may have the IDs of a subject. It asks the source, because a script deletes a
// topic and its subjects faster than the copy stops.
func (o *orphans) mayUse(subject string) bool {
	name := topicOf(state.Undisplaced(subject))
	if name == "" { // any topic may use a record name strategy
		return o.anyStopped()
	}
	t := o.img.TopicByName(name)
	if t == nil || !o.isCopy(t) {
		return false
	}
	if isStopped(t) {
		return true
	}
	if _, known := o.deleted[name]; !known && o.err == nil {
		var exists bool
		exists, o.err = o.sourceHas(t)
		o.deleted[name] = !exists
	}
	return o.deleted[name]
}

func (o *orphans) isCopy(t *metadata.Topic) bool {
	return t.Mirroring() && t.Mirror.GetSourceClusterId() == o.source
}

func isStopped(t *metadata.Topic) bool {
	return t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_STOPPED
}
