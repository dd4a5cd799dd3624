package follower

import (
	"context"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// topicCheck reports whether the source still has the topic of a copy.
type topicCheck func(context.Context, *metadata.Topic) (bool, error)

// sourceTopics keeps the source's responses for all attempts to merge one state of its registry.
type sourceTopics struct {
	reader Reader
	exists map[string]bool // by topic
}

func (s *sourceTopics) request(ctx context.Context, t *metadata.Topic) (bool, error) {
	if _, found := s.exists[t.Name]; !found {
		exists, err := s.reader.HasTopic(ctx, t.Name, t.Mirror.GetSourceTopicId())
		if err != nil {
			return false, err
		}
		s.exists[t.Name] = exists
	}
	return s.exists[t.Name], nil
}

// known sends no request, because registrations wait for an exclusive merge. Its error restarts the merge without that lock.
func (s *sourceTopics) known(_ context.Context, t *metadata.Topic) (bool, error) {
	exists, found := s.exists[t.Name]
	if !found {
		return false, state.ErrChanged
	}
	return exists, nil
}

// orphans finds the copies that no longer follow their source topics, during one merge. Their records stay readable, so they
// need their schemas even if the source deletes those permanently.
type orphans struct {
	img        *metadata.Image
	source     string
	sourceHas  func(*metadata.Topic) (bool, error)
	anyStopped func() bool
	err        error // of sourceHas; it invalidates the merge
}

func newOrphans(img *metadata.Image, source string, sourceHas func(*metadata.Topic) (bool, error)) *orphans {
	o := &orphans{img: img, source: source, sourceHas: sourceHas}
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
	var exists bool
	if o.err == nil {
		exists, o.err = o.sourceHas(t)
	}
	return !exists
}

func (o *orphans) isCopy(t *metadata.Topic) bool {
	return t.Mirroring() && t.Mirror.GetSourceClusterId() == o.source
}

func isStopped(t *metadata.Topic) bool {
	return t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_STOPPED
}
