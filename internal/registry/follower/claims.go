package follower

import (
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// relation derives from the topics which cluster's applications use each subject. It treats the topics in reversed
// as if they had become copies of the source again.
func relation(img *metadata.Image, source string, reversed ...string) state.MergeOptions {
	o := state.MergeOptions{Pair: state.Pair{Cluster: img.ClusterID(), Source: source}, Failback: len(reversed) > 0}
	isReversed := map[string]bool{}
	for _, name := range reversed {
		isReversed[name] = true
	}
	others := state.Unclaimed
	for t := range img.Topics() {
		switch {
		case t.Mirror.GetSourceClusterId() != source || isReversed[t.Name]:
		case !t.Mirroring():
			others = state.SharedClaim // the applications that have moved here may use any subject
		case t.Partitions[0].Mirror().GetTruncatedEpoch() > 0:
			o.Failback = true
		}
	}
	if others == state.Unclaimed && len(reversed) == 0 && hasDeletedAfterCutover(img, source) {
		others = state.SharedClaim
	}
	o.Claim = func(subject string) state.Claim {
		switch t := topicOf(img, subject); {
		case t == nil:
			return others
		case isReversed[t.Name] || t.Mirroring() && t.Mirror.GetSourceClusterId() == source:
			return state.SourceClaim
		}
		return state.LocalClaim
	}
	return o
}

// hasDeletedAfterCutover reports whether a topic of a source was cut over, and deleted since the last reversal. Its
// applications may still run here.
func hasDeletedAfterCutover(img *metadata.Image, source string) bool {
	for _, m := range img.Mirrors() {
		if m.GetSourceClusterId() != source || !m.GetDeletedSinceReversal() {
			continue
		}
		for e := range img.MirrorEntries(m.GetName()) {
			if e.Topic != "" {
				return true
			}
		}
	}
	return false
}

// topicOf returns the topic whose keys or values use a subject under the default naming strategy, or nil.
func topicOf(img *metadata.Image, subject string) *metadata.Topic {
	for _, suffix := range []string{"-key", "-value"} {
		if name, found := strings.CutSuffix(subject, suffix); found {
			return img.TopicByName(name)
		}
	}
	return nil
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
		pair := state.Pair{Cluster: img.ClusterID(), Source: source}
		return pair.Spread(current.FloorBeside(pair, floor))
	}
	return floor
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
