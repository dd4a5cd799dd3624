package mirror

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// topicNames is a set of topics.
type topicNames map[string]bool

// hasACL reports whether e is an ACL that names exactly one of the topics.
func (names topicNames) hasACL(e metadata.MirrorEntry) bool {
	return names[e.LiteralTopic()]
}

// releasedTopics returns the topics of a mirror that are cut over, including those that were deleted since. A reversal
// ends that for a deleted topic, unless applications here use its name again.
func releasedTopics(img *metadata.Image, mirror string) topicNames {
	released := topicNames{}
	for _, e := range img.DeletedTopics(mirror) {
		released[e.Topic] = img.TopicByName(e.Topic) != nil
	}
	for _, e := range img.DeletedSinceReversal(mirror) {
		released[e.Topic] = true
	}
	for t := range img.CutOverTopics(mirror) {
		released[t.Name] = true
	}
	for t := range img.Topics() {
		if t.Mirror.GetMirror() == mirror {
			released[t.Name] = !t.Mirroring()
		}
	}
	return released
}

// LeftBehind has the topics that a cutover of all topics has left read-only, such as stopped ones. The applications have moved
// nevertheless, so only the ACLs of those topics still follow the source. It is nil unless such a cutover has ended.
type LeftBehind map[string]bool

// FindLeftBehind returns nil while a topic is being promoted.
func FindLeftBehind(img *metadata.Image, m *clusterv1.Mirror) LeftBehind {
	if !m.GetClosed() || !img.HasCutover(m.GetName()) && len(img.DeletedSinceReversal(m.GetName())) == 0 {
		return nil
	}
	left := LeftBehind{}
	for t := range img.MirrorTopics(m.GetName()) {
		if t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_PROMOTING {
			return nil
		}
		if t.Mirroring() {
			left[t.Name] = true
		}
	}
	return left
}

// Releases reports whether an entry no longer follows the source.
func (l LeftBehind) Releases(e metadata.MirrorEntry) bool {
	return l != nil && !topicNames(l).hasACL(e)
}

// ReleasedEntries returns the entries of its source that a mirror has seen, and no longer keeps up to date. What this
// cluster has done with them since is what a failback takes back to the source. It omits the topics that were deleted before
// the last reversal, because the source's applications may have used them since.
func ReleasedEntries(img *metadata.Image, m *clusterv1.Mirror) []metadata.MirrorEntry {
	former := slices.DeleteFunc(img.FormerEntries(m.GetName()), func(e metadata.MirrorEntry) bool { return e.Topic != "" })
	return filterReleased(img, m, slices.AppendSeq(former, img.MirrorEntries(m.GetName())))
}

func filterReleased(img *metadata.Image, m *clusterv1.Mirror, seen []metadata.MirrorEntry) (entries []metadata.MirrorEntry) {
	complete, topics, left := img.MirrorIsComplete(m), releasedTopics(img, m.GetName()), FindLeftBehind(img, m)
	for _, e := range seen {
		if complete || left.Releases(e) || !img.CopiesEntry(m, e) || topics.hasACL(e) {
			entries = append(entries, e)
		}
	}
	slices.SortFunc(entries, metadata.MirrorEntry.Compare)
	return entries
}

// Creatable returns a test for the entries that this cluster lacks, and that m creates if its source has them, once it copies
// some topics again.
func Creatable(img *metadata.Image, m *clusterv1.Mirror, selection Selection, reversed []string) func(metadata.MirrorEntry) bool {
	released := releasedAfterReversal(img, m.GetName(), reversed)
	return func(e metadata.MirrorEntry) bool {
		_, exists := img.Entry(e)
		return !exists && img.CopiesEntry(m, e) && selection.Entry(img, m.GetName(), e) && !released.hasACL(e)
	}
}

// Removable returns the sorted entries that m removes if its source lacks them, once it copies some topics again.
func Removable(img *metadata.Image, m *clusterv1.Mirror, selection Selection, reversed []string) (entries []metadata.MirrorEntry) {
	released := releasedAfterReversal(img, m.GetName(), reversed)
	staysCutOver := false
	for t := range img.CutOverTopics(m.GetName()) {
		staysCutOver = staysCutOver || released[t.Name]
	}
	for e := range img.MirrorEntries(m.GetName()) {
		exempt := released.hasACL(e) || e.Group != "" && (staysCutOver || !selection.Group(e.Group))
		if !exempt && img.EntryOwner(e) == m.GetName() && img.CopiesEntry(m, e) {
			entries = append(entries, e)
		}
	}
	slices.SortFunc(entries, metadata.MirrorEntry.Compare)
	return entries
}

func releasedAfterReversal(img *metadata.Image, mirror string, reversed []string) topicNames {
	released := releasedTopics(img, mirror)
	for _, name := range reversed {
		delete(released, name)
	}
	maps.DeleteFunc(released, func(name string, _ bool) bool { return img.TopicByName(name) == nil })
	return released
}

// OriginalEntries returns the entries of this cluster that none of the mirrors keeps up to date.
func OriginalEntries(img *metadata.Image, mirrors []*clusterv1.Mirror) []metadata.MirrorEntry {
	copies := map[metadata.MirrorEntry]bool{}
	for _, m := range mirrors {
		for e := range img.MirrorEntries(m.GetName()) {
			copies[e] = img.EntryOwner(e) == m.GetName()
		}
		for _, e := range filterReleased(img, m, slices.Collect(img.MirrorEntries(m.GetName()))) {
			delete(copies, e)
		}
	}
	return slices.DeleteFunc(localEntries(img), func(e metadata.MirrorEntry) bool { return copies[e] })
}

// Reversed reports whether a failback has given the mirror one of its topics.
func Reversed(img *metadata.Image, mirror string) bool {
	for t := range img.MirrorTopics(mirror) {
		if len(t.Partitions) > 0 && t.Partitions[0].Mirror().GetTruncatedEpoch() > 0 {
			return true
		}
	}
	return false
}
