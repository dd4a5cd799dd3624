package metasync

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// TopicConfig is the configuration of a source topic.
type TopicConfig struct {
	Settings map[string]mirror.Setting
	// Values are what a mirror sets in an existing copy. A nil value removes the local one.
	Values map[string]*string
	// Initial are what it sets in a new copy.
	Initial map[string]*string
	// Notes describe what would differ in a copy.
	Notes []string
	Err   error
}

// ReadConfigs returns the configuration of each named topic of the source.
func ReadConfigs(ctx context.Context, client *source.Client, img *metadata.Image, names []string) (map[string]TopicConfig, error) {
	read, err := readConfigs(ctx, client, names)
	configs := make(map[string]TopicConfig, len(read))
	for name, c := range read {
		notes := slices.Concat(c.notes, mirror.AdaptValidation(c.values, img.ServesRegistry()), mirror.LocalSettings(c.settings))
		configs[name] = TopicConfig{Settings: c.settings, Values: c.values, Initial: c.initialValues(img), Notes: notes, Err: c.err}
	}
	return configs, err
}

// Leftovers has the sorted IDs of the local groups whose offsets a mirror does not replace.
type Leftovers struct {
	// Consumed have such an offset above 0, once the mirror copies the topics that its source has taken over.
	Consumed [][]byte
	// ByTopic have any such offset in a topic, once the mirror copies that topic.
	ByTopic map[string][][]byte
}

// ReadLeftovers finds the offsets that m would not replace: it does not copy the topic or select the group, or the source has no
// offset of the group in that partition, or hides it.
func ReadLeftovers(ctx context.Context, client *source.Client, img *metadata.Image, m *clusterv1.Mirror, takenOver map[string]bool,
	local []*mirrorv1.Group,
) (Leftovers, error) {
	result := Leftovers{ByTopic: map[string][][]byte{}}
	selection, err := mirror.NewSelection(m)
	if err != nil {
		return result, err
	}
	s := &sourceGroups{byID: map[string]*sourceGroup{}, topics: map[string]*metadata.Topic{}, topicErrs: map[string]error{}}
	for t := range img.Topics() {
		s.topics[t.Name] = t
	}
	for _, l := range local {
		if g := (&sourceGroup{id: string(l.GetId()), offsets: map[string][]sourceOffset{}}); selection.Group(g.id) {
			s.byID[g.id] = g
			if l.GetShare() {
				g.typ = typeShare
			}
		}
	}
	s.readOffsets(ctx, client, nil, false)
	if i := slices.IndexFunc(s.errs, func(err error) bool { return !errors.Is(err, kerr.GroupAuthorizationFailed) }); i >= 0 {
		return result, s.errs[i]
	}
	slices.SortFunc(local, func(a, b *mirrorv1.Group) int { return bytes.Compare(a.GetId(), b.GetId()) })
	for _, l := range local {
		committed, consumed, topics := s.byID[string(l.GetId())].committed(), false, map[string]bool{}
		for _, o := range l.GetOffsets() {
			t := img.TopicByID(metadata.ID(o.GetTopicId()))
			if t == nil {
				continue
			}
			atSource := committed[t.Name][o.GetPartition()]
			consumed = consumed || !o.GetUnconsumed() && isLeft(t, m, o, takenOver[t.Name], atSource)
			if !atSource && !topics[t.Name] {
				topics[t.Name], result.ByTopic[t.Name] = true, append(result.ByTopic[t.Name], l.GetId())
			}
		}
		if consumed {
			result.Consumed = append(result.Consumed, l.GetId())
		}
	}
	return result, nil
}

// committed returns the partitions in which a group has an offset, by topic. g may be nil.
func (g *sourceGroup) committed() map[string]map[int32]bool {
	committed := map[string]map[int32]bool{}
	if g != nil {
		for name, offsets := range g.offsets {
			committed[name] = partitionsOf(offsets)
		}
	}
	return committed
}

// isLeft reports whether m does not replace a local offset in t.
func isLeft(t *metadata.Topic, m *clusterv1.Mirror, o *mirrorv1.Offset, takenOver, atSource bool) bool {
	switch {
	case takenOver:
		return !atSource
	case !t.Mirroring() || o.GetLocal():
		return true
	}
	return t.Mirror.GetMirror() == m.GetName() && !atSource // the group of another mirror has not run here
}

// ReadUnselected returns the sorted IDs of the source's groups that m does not select, and that have offsets in the topics that
// m selects or the source has taken over.
func ReadUnselected(ctx context.Context, client *source.Client, m *clusterv1.Mirror, takenOver map[string]bool) (ids [][]byte, _ error) {
	if len(m.GetExcludeGroups()) == 0 && slices.Contains(m.GetGroups(), ".*") { // a listing needs every broker
		return nil, nil
	}
	selection, err := mirror.NewSelection(m)
	if err != nil {
		return nil, err
	}
	s := &sourceGroups{byID: map[string]*sourceGroup{}, topics: map[string]*metadata.Topic{}, topicErrs: map[string]error{}}
	listed, _, err := listTopics(ctx, client)
	if err != nil {
		return nil, err
	}
	for name := range listed {
		if takenOver[name] || selection.Topic(name) {
			s.topics[name] = &metadata.Topic{Name: name}
		}
	}
	s.list(ctx, client, func(id string) bool { return !selection.Group(id) })
	if len(s.errs) > 0 {
		return nil, s.errs[0]
	}
	s.readOffsets(ctx, client, listed, false)
	for _, g := range s.sorted() {
		// The mirror's user may lack access to a group that it does not copy, so an unread group counts too.
		if len(g.offsets) > 0 || !g.read || g.failed {
			ids = append(ids, []byte(g.id))
		}
	}
	return ids, nil
}

// ReadValues returns the source's values of some quotas and group properties, and possibly of others. It omits the groups
// that the source does not describe.
func ReadValues(ctx context.Context, client *source.Client, entries []metadata.MirrorEntry) (mirror.Entries, error) {
	values, _, err := ReadCopied(ctx, client, &clusterv1.Mirror{Quotas: slices.ContainsFunc(entries, metadata.MirrorEntry.IsQuota)}, entries)
	return values, err
}

// ReadCopied returns the source's ACLs and quotas if m copies them, and the properties of the groups of some entries.
// unread has the groups whose properties the source does not return.
func ReadCopied(ctx context.Context, client *source.Client, m *clusterv1.Mirror, entries []metadata.MirrorEntry,
) (values mirror.Entries, unread map[string]bool, _ error) {
	values, unread = mirror.Entries{}, map[string]bool{}
	if m.GetQuotas() {
		quotas, err := listQuotas(ctx, client)
		if err != nil {
			return nil, nil, err
		}
		values = quotaValues(quotas)
	}
	if m.GetAcls() {
		bindings, err := listACLs(ctx, client)
		if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
			return nil, nil, err
		}
		for b := range bindings {
			values[metadata.MirrorEntry{ACL: b}] = mirror.Value{}
		}
	}
	var groups []string
	for _, e := range entries {
		if e.Group != "" {
			groups = append(groups, e.Group)
		}
	}
	slices.Sort(groups)
	for batch := range slices.Chunk(slices.Compact(groups), batchSize) {
		resp, err := describeGroupConfigs(ctx, client, batch)
		if err != nil {
			return nil, nil, err
		}
		for _, r := range resp.Resources {
			unread[r.ResourceName] = addGroupConfig(values, r) != nil
		}
	}
	return values, unread, nil
}
