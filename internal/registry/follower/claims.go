package follower

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// relation derives from the topics which cluster's applications use each subject.
func relation(img *metadata.Image, source string) state.MergeOptions {
	return relationAfterResync(img, source)
}

// relationAfterResync treats some topics that do not exist as copies of the source.
func relationAfterResync(img *metadata.Image, source string, revived ...string) state.MergeOptions {
	if img.HasOnlyDeletedCutovers(source, revived...) {
		return relationWith(img, source, state.SharedClaim, revived)
	}
	return relationWith(img, source, state.Unclaimed, revived)
}

// relationAfterReversal treats some topics as copies of the source, even if they do not exist yet.
func relationAfterReversal(img *metadata.Image, source string, reversed ...string) state.MergeOptions {
	o := relationWith(img, source, state.Unclaimed, reversed)
	o.Failback = o.Failback || len(reversed) > 0
	return o
}

// relationWith gives the subjects without a topic the claim others, unless a topic of the source is writable.
func relationWith(img *metadata.Image, source string, others state.Claim, reversed []string) state.MergeOptions {
	o := state.MergeOptions{Pair: state.Pair{Cluster: img.ClusterID(), Source: source}}
	isReversed := map[string]bool{}
	for _, name := range reversed {
		isReversed[name] = true
	}
	hasLocalTopic := false
	for t := range img.Topics() {
		hasLocalTopic = hasLocalTopic || !isReversed[t.Name] && !t.Mirroring() && !img.IsInternalTopic(t.Name)
		switch {
		case isReversed[t.Name]:
		case t.CutOverFrom(source):
			others = state.SharedClaim // the applications that have moved here may use any subject
		case t.Mirror.GetSourceClusterId() == source && t.Partitions[0].Mirror().GetTruncatedEpoch() > 0:
			o.Failback = true
		}
	}
	if hasLocalTopic && (o.Failback || len(reversed) > 0) { // its applications have run here, and may use a record name strategy
		o.KeepsIDs = func(subject string) bool { return topicOf(state.Undisplaced(subject)) == "" }
	}
	o.Claim = func(subject string) state.Claim {
		name := topicOf(subject)
		switch t := img.TopicByName(name); {
		case isReversed[name] || t != nil && t.Mirroring() && t.Mirror.GetSourceClusterId() == source:
			return state.SourceClaim
		case t == nil:
			return others
		}
		return state.LocalClaim
	}
	o.OfOtherTopic = func(subject string) bool {
		t := img.TopicByName(topicOf(subject))
		return t != nil && t.Mirror.GetSourceClusterId() != source && !t.CutOverFrom(source)
	}
	inUse := sync.OnceValue(func() map[string]bool { return sourcesInUse(img) })
	o.Replaced = func(cluster string) bool { return !inUse()[cluster] }
	return o
}

// sourcesInUse includes the sources of deleted mirrors while their topics remain, because their applications may run here.
func sourcesInUse(img *metadata.Image) map[string]bool {
	sources := map[string]bool{}
	for _, m := range img.Mirrors() {
		sources[m.GetSourceClusterId()] = true
	}
	for t := range img.Topics() {
		sources[t.Mirror.GetSourceClusterId()] = true
	}
	return sources
}

// deletionNotes explains why subjects stay writable although no topic of a source is.
func deletionNotes(img *metadata.Image, source string) []string {
	if !img.HasOnlyDeletedCutovers(source) {
		return nil
	}
	return []string{"a topic was deleted after its cutover, so the global settings and the subjects without a topic keep their local changes; " +
		"if no application has moved here, run 'chronik-server mirror undo', so that they follow the source again"}
}

// topicOf returns the topic whose keys or values use a subject under the default naming strategy, or "".
func topicOf(subject string) string {
	for _, suffix := range []string{"-key", "-value"} {
		if name, found := strings.CutSuffix(subject, suffix); found {
			return name
		}
	}
	return ""
}

// Writable returns an error if a subject accepts no changes, because a mirror would revert them.
func (f *Follower) Writable(current *state.State, subject string) error {
	source, img := current.CopiedFrom(subject), f.image.Load()
	if source == "" {
		return nil
	}
	i := slices.IndexFunc(img.Mirrors(), func(m *clusterv1.Mirror) bool { return m.GetSourceClusterId() == source && f.copies(img, m) })
	if i < 0 || !relation(img, source).Claim(subject).Follows() {
		return nil
	}
	what := "Subject '" + subject + "' is"
	if subject == state.Global {
		what = "The global settings are"
	}
	return state.Errorf(state.CodeNotPermitted, "%s read-only, because mirror %s copies the schemas of another cluster; "+
		"make the change there, or after the cutover.", what, img.Mirrors()[i].GetName())
}

// IDFloor raises the floor for the ID of a new schema, so that it differs from the IDs that a source may have assigned. That
// includes a source whose schemas were never copied, and the source of a deleted mirror.
func (f *Follower) IDFloor(current *state.State, floor int32) int32 {
	img := f.image.Load()
	if source := anySource(img); source != "" {
		pair := state.Pair{Cluster: img.ClusterID(), Source: cmp.Or(current.LatestSource(), source)}
		return pair.Spread(img.Fingerprint(), current.FloorBeside(pair, floor))
	}
	return floor
}

// FailedOver implements state.Submission.FailedOver.
func (f *Follower) FailedOver(source string) (state.Pair, bool) {
	img := f.image.Load()
	for t := range img.Topics() {
		if t.StateFrom(source) == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER {
			return state.Pair{Cluster: img.ClusterID(), Source: source}, true
		}
	}
	return state.Pair{}, false
}

func anySource(img *metadata.Image) string {
	if mirrors := img.Mirrors(); len(mirrors) > 0 {
		return mirrors[0].GetSourceClusterId()
	}
	for t := range img.Topics() {
		if t.Mirror != nil {
			return t.Mirror.GetSourceClusterId()
		}
	}
	return ""
}
